/**
 * The leader's side of a *grant*: the lock that a transaction holds on a slot while it runs
 * (docs/internals/transactions.md). A grant exists only in the leader's memory.
 *
 * It is given once the whole log is applied, and no change is proposed while it is held. The transaction therefore
 * reads a state that cannot change, not even by expiry, and its part directly follows that state in the log. Reads
 * continue. Writes wait in the lock queue from the time that a grant is wanted, and take turns with the grants.
 *
 * Invariants:
 * - Any change of role revokes the grant, and so does any entry but that of a resolution which the state has already.
 * - A part is logged only under the grant of its transaction.
 * - A transaction that holds other grants waits only for younger ones (wait-die), so there is no deadlock.
 */
import type { Timer } from '../../runtime/env.js';
import type { GrantCommand } from '../model/internal-commands.js';
import type { Interval } from '../model/position.js';
import type { GrantIds } from '../model/txn.js';
import { isExpectedRange } from './range-check.js';
import type { BusyReason, RejectionReason } from './request.js';
import type { ServedSlot } from './served-slot.js';

export interface GrantRequest extends Pick<GrantCommand, 'txnId' | 'startedAtMs' | 'isAlone' | 'countsKeys'> {
  readonly expectedRange: Interval | undefined;
  /** The transaction's node, or undefined for this one. */
  readonly from: number | undefined;
  /** Set if the transaction calls `release` itself. A request to release a grant can be lost, or overtake the one for the grant. */
  readonly isDirect?: true;
  readonly deadlineMs: number;
  /** `busy` means that an older transaction is ahead. */
  done(rejection: RejectionReason | undefined): void;
}

/** A grant that is not direct is revoked if its transaction sends nothing for this long. */
export const GRANT_IDLE_MS_MAX = 1000;
/** A part is normally resolved when its round ends. After this time, grants no longer wait for it, and only its keys stay locked. */
const RESOLUTION_WAIT_MS = 200;
const CHECK_MS = 20;

export interface GrantListener {
  /** Called when the waiting writes may proceed. */
  checkAll(): void;
  readonly isClosed: boolean;
}

export class Grants<R> {
  /** True while a grant is held or about to be given. */
  blocksWrites = false;
  /** Set if the holder is a script that has run for so long that nothing waits for it any more. */
  busyReason: BusyReason | undefined;
  /** Incremented whenever a request becomes the next in line. */
  turnCount = 0;
  private holder: GrantRequest | undefined;
  private usedAtMs = 0;
  private waiting: GrantRequest[] = [];
  /** When the first waiting request became the next in line, and the log's last index at that time. */
  private turn = { startMs: 0, index: 0 };
  /** The ordinal of the newest lock that grants do not wait for. */
  private toleratedLock = 0;
  /** The latest grant, and the log position up to which only its transaction has changed the state. */
  private latest: { readonly id: string; readonly term: number; index: number } | undefined;
  private timer: Timer | undefined;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly lockQueue: GrantListener,
    private readonly writes: { readonly queuedCount: number },
  ) {}

  /** The outcome may be reported before this returns. */
  request(request: GrantRequest): void {
    if (!this.slot.isLeader || this.slot.isClosed) return request.done('notLeader');
    if (this.busyReason !== undefined) return request.done(this.busyReason);
    const mustDie = (other: GrantRequest | undefined): boolean =>
      other !== undefined && !request.isAlone && !isOlder(request, other);
    if (mustDie(this.holder) || this.waiting.some(mustDie)) return request.done('busy');
    this.waiting.push(request);
    if (!this.blocksWrites) this.startTurn();
    this.scheduleCheck();
  }

  /** Returns true if a request would be granted at once. */
  get isFree(): boolean {
    return !this.blocksWrites && this.isDrained && !this.slot.serving.proposals.hasWork;
  }

  /**
   * Returns true if a write that arrived when `turnCount` had this value must wait. One that is older than the current
   * turn goes first, because each transaction could otherwise lock its keys again.
   */
  blocksWriteSince(turnCount: number): boolean {
    return this.holder !== undefined || (this.blocksWrites && turnCount === this.turnCount);
  }

  /** Postpones the expiry of the grant. */
  renew(): void {
    this.usedAtMs = Math.max(this.usedAtMs, this.slot.env.cachedMonotonicMs());
  }

  /** A node cannot renew its grant during a stall that it has announced. */
  onNodeBusy(nodeId: number, untilMs: number): void {
    if (this.holder?.from === nodeId) this.usedAtMs = Math.max(this.usedAtMs, untilMs);
  }

  markBusy(txnId: string, reason: BusyReason): void {
    if (this.holder?.txnId !== txnId || this.busyReason === reason) return;
    this.busyReason = reason;
    this.reject(() => true, reason);
    this.lockQueue.checkAll();
  }

  /** Ends the transaction's grant, or its wait for one. */
  release(txnId: string): void {
    if (this.holder?.txnId === txnId) this.revoke();
    else this.reject((request) => request.txnId === txnId, 'timeout');
  }

  revoke(): void {
    if (this.holder === undefined) return;
    this.holder = undefined;
    this.busyReason = undefined;
    this.slot.state.locks.grantee = undefined;
    this.slot.wakeToPropose();
    this.endTurn();
  }

  onNodeDown(nodeId: number): void {
    this.reject(({ from }) => from === nodeId, 'timeout');
    if (this.holder?.from === nodeId) this.revoke();
  }

  rejectAll(reason: RejectionReason): void {
    if (!this.blocksWrites) return;
    this.reject(() => true, reason);
    this.revoke();
  }

  /** Gives the grant to the next transaction if the slot is ready. */
  advance(): void {
    const next = this.waiting[0];
    if (next === undefined || this.holder !== undefined || !this.isDrained) return;
    const { state, raft, serving } = this.slot;
    // An entry that removes expired keys gets one turn, even if more are due.
    if (serving.proposals.hasWork && raft.lastIndex === this.turn.index) return;
    const isMoved =
      state.ownership.mergeTarget !== undefined || !isExpectedRange(state.ownership, next.expectedRange);
    if (isMoved) return this.reject((request) => request === next, 'moved');
    this.holder = this.waiting.shift();
    state.locks.grantee = next.txnId;
    state.locks.grantIds = this.nextIds();
    this.usedAtMs = this.slot.env.cachedMonotonicMs();
    next.done(undefined);
  }

  /** Called when the part of the latest grant has got an entry without other writes. */
  onPartLoggedAlone(): void {
    this.latest!.index = this.slot.raft.lastIndex;
  }

  private nextIds(): GrantIds {
    const { raft, state, earlyResolution } = this.slot;
    const { latest } = this;
    const index = earlyResolution.lastChangeAt(raft.lastIndex);
    // Without a lock or a further entry, the part has been resolved early, and so is committed.
    const follows = latest?.term === raft.term && latest.index === index && state.locks.hasNoLockHolders;
    this.latest = { id: `${raft.term}.${this.turnCount}`, term: raft.term, index };
    return { current: this.latest.id, previous: follows ? latest.id : undefined };
  }

  private get isDrained(): boolean {
    const { slot } = this;
    const { locks } = slot.state;
    return (
      slot.applier.index >= slot.earlyResolution.lastChangeAt(slot.raft.lastIndex) &&
      this.writes.queuedCount === 0 &&
      slot.isLeaderUpToDate &&
      (locks.hasNoLockHolders || !locks.hasLockAfter(this.toleratedLock)) &&
      slot.mayRead() &&
      !slot.splitMerge.blocksWrites &&
      !this.lockQueue.isClosed &&
      !slot.clock.isAhead
    );
  }

  private startTurn(): void {
    const { env, raft, state, clock, serving } = this.slot;
    this.blocksWrites = true;
    this.turnCount++;
    this.turn = { startMs: env.cachedMonotonicMs(), index: raft.lastIndex };
    if (this.waiting[0]!.countsKeys && state.expiry.nextMs <= clock.nowMs())
      serving.activeExpiry.requestClockEntry();
    this.advance();
  }

  private endTurn(): void {
    this.blocksWrites = false;
    this.lockQueue.checkAll();
    if (this.waiting.length > 0 && !this.blocksWrites) this.startTurn();
  }

  private reject(predicate: (request: GrantRequest) => boolean, reason: RejectionReason): void {
    const rejected = this.waiting.filter(predicate);
    if (rejected.length === 0) return;
    const hadTurn = this.holder === undefined && rejected[0] === this.waiting[0];
    this.waiting = this.waiting.filter((request) => !rejected.includes(request));
    if (hadTurn) this.endTurn();
    for (const request of rejected) request.done(reason);
  }

  private get canExpire(): boolean {
    return this.holder !== undefined && this.holder.isDirect !== true;
  }

  private scheduleCheck(): void {
    if (this.waiting.length === 0 && !this.canExpire) return;
    this.timer ??= this.slot.env.after(CHECK_MS, () => {
      this.timer = undefined;
      const nowMs = this.slot.env.monotonicMs();
      if (this.canExpire && nowMs - this.usedAtMs > GRANT_IDLE_MS_MAX) this.revoke();
      this.reject(({ deadlineMs }) => deadlineMs <= nowMs, 'timeout');
      if (this.waiting.length > 0 && nowMs - this.turn.startMs > RESOLUTION_WAIT_MS)
        this.toleratedLock = this.slot.state.locks.newestOrdinal;
      this.advance();
      this.scheduleCheck();
    });
  }
}

function isOlder(a: GrantRequest, b: GrantRequest): boolean {
  return a.startedAtMs === b.startedAtMs ? a.txnId < b.txnId : a.startedAtMs < b.startedAtMs;
}
