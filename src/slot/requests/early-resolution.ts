/**
 * Lets a leader resolve a committed part before the resolution is in its log (docs/internals/transactions.md). The next
 * transaction can then start at once, and the entry of its part carries the resolution. A majority has the changes
 * already, and no recovery can abort them, so clients may see them.
 *
 * The state is then *ahead* of the log, as if the next entry were partly applied.
 *
 * Invariants:
 * - In this term, the next entry has the resolution, and nothing else that changes a key.
 * - Until that entry is applied, the state is not checkpointed, and other slots are told that the part is unresolved.
 * - If another leader's entry takes its place, the state is rolled back.
 */
import type { Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import type { LogPosition } from '../apply/applier.js';
import { EntryExecution } from '../apply/entry-execution.js';
import type { ResolveCommand } from '../model/internal-commands.js';
import { type CommandEntry, encodeEntry } from '../model/log-entry.js';
import { internalBatch, type RequestBody } from '../model/request-body.js';
import { decodePartRecord, UNRESOLVED_PREFIX } from '../txn/part.js';
import type { ServedSlot } from './served-slot.js';

/** A resolution that no other entry has carried for this long gets its own. */
export const RESOLUTION_DELAY_MS = 100;
/** A larger part is applied only while the iteration of the event loop has time left. */
const SMALL_PART_BYTES = 16 * 1024;

/** `index` and `term` are those of the entry that must have the resolution. */
interface Resolution extends LogPosition {
  readonly body: RequestBody;
  readonly dueMs: number;
  isLogged: boolean;
}

export interface ResolvingSlot<R> extends Omit<ServedSlot<R>, 'earlyResolution'> {
  /** Returns true if the state has the whole log, and may change now. */
  mayApplyAhead(): boolean;
  onAppliedAhead(position: LogPosition, execution: EntryExecution<R>): void;
}

export class EarlyResolution<R> {
  private ahead: Resolution | undefined;
  /** The latest entry that has nothing but such a resolution. */
  private ownEntry: LogPosition | undefined;
  private forget: RequestBody | undefined;
  /** True if a part has carried a resolution since the last call of `tryForget`. */
  private isInUse = false;
  private timer: Timer | undefined;

  constructor(private readonly slot: ResolvingSlot<R>) {}

  get isAhead(): boolean {
    return this.ahead !== undefined;
  }

  /** The resolution that the next entry must have. */
  get unlogged(): RequestBody | undefined {
    const { ahead } = this;
    return ahead?.isLogged === false && ahead.term === this.slot.raft.term ? ahead.body : undefined;
  }

  /** Returns true for the latest entry of this term that `logAlone` has appended. No request belongs to it. */
  isOwnEntry(index: number): boolean {
    return index === this.ownEntry?.index && this.ownEntry.term === this.slot.raft.term;
  }

  /** Returns the last index up to this one that a transaction could tell from its predecessor. */
  lastChangeAt(index: number): number {
    return this.isOwnEntry(index) ? index - 1 : index;
  }

  /** Returns the replies, or undefined if the resolution must be logged first. */
  tryApply(body: RequestBody, { txnId, commits }: ResolveCommand): readonly R[] | undefined {
    const { slot } = this;
    const { state, loader, raft } = slot;
    const record = state.internal.get(UNRESOLVED_PREFIX + txnId);
    if (!commits || record === undefined || this.isAhead || !slot.mayApplyAhead()) return undefined;
    if (record.length > SMALL_PART_BYTES && slot.shouldYield()) return undefined;
    // The resolution of a transaction that spans tables may be what decides it.
    if (decodePartRecord(record).tableIds !== undefined) return undefined;
    const [index, { term }] = [raft.lastIndex + 1, raft];
    const execution = new EntryExecution(state, slot.stateMachine, this.entryOf(body), index, slot);
    // An internal command that has to wait for data has changed nothing yet.
    const isDone = execution.resume(loader) === undefined;
    loader.release(execution);
    if (!isDone) return undefined;
    const dueMs = slot.env.cachedMonotonicMs() + RESOLUTION_DELAY_MS;
    this.ahead = { body, index, term, dueMs, isLogged: false };
    this.timer ??= slot.env.after(RESOLUTION_DELAY_MS, this.checkDelay);
    state.locks.onResolvedEarly(txnId);
    slot.onAppliedAhead(this.ahead, execution);
    return execution.replies[0];
  }

  /**
   * Lets the next part that carries a resolution also delete these records. Returns false if none is to be expected. It may
   * still never come, so the caller must ask again while the records exist.
   */
  tryForget(txnIds: readonly string[]): boolean {
    const { isInUse } = this;
    this.isInUse = false;
    this.forget = isInUse ? internalBatch({ kind: 'forgetParts', txnIds }) : undefined;
    return isInUse;
  }

  private readonly checkDelay = (): void => {
    const { env } = this.slot;
    const leftMs = this.unlogged === undefined ? 0 : this.ahead!.dueMs - env.monotonicMs();
    this.timer = leftMs > 0 ? env.after(leftMs, this.checkDelay) : undefined;
    if (leftMs <= 0) this.logAlone();
  };

  /**
   * Gives an unlogged resolution its own entry. Must be called before any entry that does not carry it. Slot time stays
   * as it is, so the entry does not disturb a running transaction, and nothing needs to hold it back.
   */
  logAlone(): void {
    const { unlogged, slot } = this;
    if (unlogged === undefined || slot.isClosed) return;
    const result = slot.raft.propose(encodeEntry(this.entryOf(unlogged)), slot.env.monotonicMs());
    if (result.kind !== 'accepted') return;
    this.onLogged(result.index);
    this.ownEntry = result;
    slot.wake();
  }

  private entryOf(body: RequestBody): CommandEntry {
    const { peers, clock } = this.slot;
    return {
      featureLevel: peers.featureLevel(),
      timeMs: clock.lastStampMs,
      seedHigh: 0,
      seedLow: 0,
      bodies: [body],
    };
  }

  /** The bodies that may follow a part in its entry. If they do, `onCarried` must be called. */
  get passengers(): readonly RequestBody[] | undefined {
    const { unlogged, forget } = this;
    return unlogged && (forget === undefined ? [unlogged] : [unlogged, forget]);
  }

  onCarried(index: number): void {
    this.onLogged(index);
    this.forget = undefined;
    this.isInUse = true;
  }

  private onLogged(index: number): void {
    const expected = this.ahead!.index;
    invariant(index === expected, 'an entry has come between a state and its resolution', {
      index,
      expected,
    });
    this.ahead!.isLogged = true;
  }

  /** True if the log has continued without the resolution. */
  get isOverruled(): boolean {
    const { ahead } = this;
    const { raft } = this.slot;
    if (ahead === undefined || raft.lastIndex < ahead.index) return false;
    if (ahead.isLogged && raft.containsEntry(ahead.index, ahead.term)) return false;
    // A leader that replays its own term would accept writes without knowing all locks.
    invariant(raft.term > ahead.term, 'a leader has left its resolution out of the log', {
      term: ahead.term,
    });
    return true;
  }

  /** Called when the next entry is applied, or the state is replaced. */
  clear(): void {
    this.ahead = undefined;
    this.slot.state.locks.resolvedEarly = undefined;
  }

  close(): void {
    this.timer?.cancel();
  }
}
