/**
 * Holds requests back, before the slot admits them (admission.ts), while units over several slots have their keys locked.
 *
 * - A write waits until the lock's release is logged, and so follows it in the log.
 * - A read waits until the release is applied. A read of one key ignores locks that came after it, and sees the old value. A read of
 *   several keys waits for those, too, since it must see all its keys at one moment.
 * - A read of the whole slot (KEYS, DBSIZE) waits for the locks that existed when it arrived. A write of the whole slot (FLUSHDB) waits
 *   for all locks, and no further lock is granted meanwhile.
 *
 * A session's later requests wait behind its earlier ones. A lock doesn't overtake an earlier request that waits for the same keys. A
 * request is refused at its deadline: the unit that has its keys may be waiting for a slot without a majority.
 */

import type { Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';
import {
  type InternalCommand,
  type LockCommand,
  lockSetOf,
  releasedTxnId,
} from '../model/internal-commands.js';
import { toKeyName } from '../model/key-encoding.js';
import { type KeyLockSet, LockTable } from '../model/lock-table.js';
import { hasKeylessCommand, keysIncludingWatched, type RequestBody } from '../model/request-body.js';
import type { StateMachine } from '../model/state-machine.js';
import type { KeyLocks } from '../txn/key-locks.js';
import type { PendingRequest, PendingWrite } from './pending-request.js';
import type { RejectionReason, SlotRequest } from './request.js';
import type { ServedSlot } from './served-slot.js';

/** What a unit wants to lock. */
interface LockRequest {
  readonly command: LockCommand;
  readonly lock: KeyLockSet;
}

interface QueueEntry<R> {
  readonly pending: PendingRequest<R>;
  readonly lockRequest: LockRequest | undefined;
  /**
   * Ordinal of the newest lock when the request arrived. undefined until a new leader has applied the entries of earlier terms: any lock in
   * them may belong to a unit that committed before the request arrived.
   */
  newestLock: number | undefined;
}

/** Time between two checks for requests past their deadline. */
const TIMEOUT_CHECK_MS = 10;

export interface LockQueueListener<R> {
  /** No lock is in the request's way any more. */
  onLocksCleared(pending: PendingRequest<R>): void;
}

export class LockQueue<R> {
  /** Number of requests in `waiting` and `unchecked`. */
  size = 0;
  /** True while the slot is about to be split or merged: no unit gets its first lock here. */
  isClosed = false;
  /** Set while other writes are paused for a unit that reads the whole slot, and would otherwise never find it unchanged. */
  pause: { readonly txnId: string | undefined } | undefined;
  private waiting: QueueEntry<R>[] = [];
  /** The requests that the running `checkAll` has not come to yet. They come after those in `waiting`. */
  private unchecked = new Queue<QueueEntry<R>>();
  /** Number of requests in `waiting`, by session. */
  private readonly sessions = new Map<string, number>();
  /** The keys that waiting requests need: no later lock may take them first. */
  private readonly reservations = new LockTable<QueueEntry<R>>();
  /** Number of writes in `waiting` that need the whole slot: no later lock may take any key first. */
  private wholeSlotWrites = 0;
  /** The conditions at the last `recheck`: while they stay the same, checking the requests again is useless. */
  private lastChecked = { releaseCount: 0, isUpToDate: false };
  private timer: Timer | undefined;
  private readonly locks: KeyLocks;
  private readonly stateMachine: StateMachine<R>;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly admission: LockQueueListener<R>,
  ) {
    this.locks = slot.state.locks;
    this.stateMachine = slot.stateMachine;
  }

  /** Passes the request on to the admission, now or later, or refuses it. */
  add(pending: PendingRequest<R>): void {
    const { body, allowFollowerRead } = pending.request;
    this.pauseWritesIfRequested(body);
    const newestLock = allowFollowerRead || this.slot.isLeaderUpToDate ? this.locks.newestOrdinal : undefined;
    const entry = { pending, lockRequest: lockRequestOf(body), newestLock };
    if (this.unchecked.length === 0) return this.check(entry);
    // A reply given during `checkAll` has brought the session's next request: it must stay behind those not checked yet.
    pending.transitionTo('locked');
    this.unchecked.push(entry);
    this.size++;
  }

  private check(entry: QueueEntry<R>): void {
    const { pending, lockRequest } = entry;
    if (this.mayPass(entry)) return this.pass(entry);
    // The unit has keys elsewhere, so waiting could deadlock (node/txn/lock-set.ts). It may wait for a unit that is already releasing its locks.
    if (lockRequest?.command.waits === false && !this.mayPass(entry, true)) return reject(entry, 'busy');
    pending.transitionTo('locked');
    this.waiting.push(entry);
    this.size++;
    this.adjustCounts(entry, 1);
    this.reservations.set(entry, lockRequest?.lock ?? this.keysToReserve(pending.request));
    this.scheduleTimeoutCheck();
  }

  /** Whether the request may go on now; those in `waiting` came before it. `ignoreReleasing`: ignore locks whose release is under way. */
  private mayPass(entry: QueueEntry<R>, ignoreReleasing = false): boolean {
    const { lockRequest } = entry;
    const { body, kind, session, allowFollowerRead } = entry.pending.request;
    if (!allowFollowerRead && !this.slot.isLeaderUpToDate) return false;
    entry.newestLock ??= this.locks.newestOrdinal;
    if (lockRequest === undefined && ignoresLocks(body)) return true;
    if (this.sessions.has(session)) return false;
    const isClosed = this.isClosed || this.slot.clock.isAhead;
    if (lockRequest !== undefined && isClosed && !this.locks.hasLockHolder(lockRequest.command.txnId))
      return false;
    if (kind === 'read') return !this.isReadBlocked(body, entry.newestLock);
    if (this.pause !== undefined && this.pause.txnId !== lockRequest?.command.txnId) return false;
    if (lockRequest !== undefined && this.conflictsWithReservation(lockRequest)) return false;
    return !this.isWriteBlocked(body, lockRequest, ignoreReleasing);
  }

  /** Passes a request on. A lock or a release counts from now until it is answered. */
  private pass({ pending, lockRequest }: QueueEntry<R>): void {
    const { request } = pending;
    const txnId = this.txnReleasedBy(request.body);
    if (lockRequest !== undefined) {
      this.locks.addPending(lockRequest.command, lockRequest.lock);
      pending.request = withCompletionHook(request, (isRejected) => {
        this.locks.removePending(lockRequest.command);
        if (isRejected) this.recheck();
      });
    } else if (txnId !== undefined) {
      this.locks.releasing.add(txnId);
      pending.request = withCompletionHook(request, (isRejected) => {
        this.locks.releasing.delete(txnId);
        // Lock requests that were allowed to wait for this release are refused now.
        if (isRejected) this.checkAll();
      });
    }
    this.admission.onLocksCleared(pending);
  }

  /** Whether a read that arrives now may bypass this queue. */
  canBypass(session: string, body: RequestBody): boolean {
    this.pauseWritesIfRequested(body);
    if (this.size === 0 && this.locks.isEmpty && !this.isClosed) return this.slot.isLeaderUpToDate;
    if (this.sessions.has(session)) return false;
    for (const { pending } of this.unchecked) if (pending.request.session === session) return false;
    return !this.isReadBlocked(body, this.locks.newestOrdinal);
  }

  /**
   * Whether a read that was taken earlier must not run now, because of a lock. At the leader a read of one key may still see the old value,
   * but a read of several must not mix old values with new ones. A follower can't tell whether the read or the lock came first.
   */
  blocksAdmittedRead({ allowFollowerRead, body }: SlotRequest<R>): boolean {
    if (this.locks.isEmpty) return false;
    const mayBeStale = allowFollowerRead || keysIncludingWatched(body, this.stateMachine).length > 1;
    return mayBeStale && this.isReadBlocked(body, allowFollowerRead ? this.locks.newestOrdinal : 0);
  }

  /** Whether a request that its lane held back (pending-request.ts) is blocked by a lock that was granted meanwhile. */
  blocksHeldRequest({ body, kind }: SlotRequest<R>): boolean {
    if (kind === 'read') return this.isReadBlocked(body, this.locks.newestOrdinal);
    return body.kind !== 'step' && this.isWriteBlocked(body, undefined);
  }

  /** Called when the leader has appended these writes to its log, in this order. Every request taken from now on follows them. */
  onLogged(writes: readonly PendingWrite<R>[]): void {
    for (const { request } of writes)
      if (request.body.kind === 'step') this.onInternalCommandLogged(request.body.command);
    this.recheck();
  }

  /** Called when something was logged or applied: keys may be free now. */
  recheck(): void {
    if (this.waiting.length === 0) return;
    const { releaseCount } = this.locks;
    const isUpToDate = this.slot.isLeaderUpToDate;
    if (releaseCount === this.lastChecked.releaseCount && isUpToDate === this.lastChecked.isUpToDate) return;
    this.lastChecked = { releaseCount, isUpToDate };
    this.checkAll();
  }

  /**
   * Whether this request would free a unit's keys at once. False at a new leader that isn't up to date: the step would wait here, and so would each
   * repetition of it.
   */
  releasesLocks(body: RequestBody): boolean {
    return this.slot.isLeaderUpToDate && this.txnReleasedBy(body) !== undefined;
  }

  /** The unit whose locks here this step releases. undefined also if another release of that unit is under way. */
  private txnReleasedBy(body: RequestBody): string | undefined {
    const txnId = body.kind === 'step' ? releasedTxnId(body.command) : undefined;
    return txnId !== undefined && this.locks.hasLockHolder(txnId) && !this.locks.releasing.has(txnId)
      ? txnId
      : undefined;
  }

  waitingSessions(): readonly string[] {
    return [...this.waiting, ...this.unchecked].map(({ pending }) => pending.request.session);
  }

  close(): void {
    this.isClosed = true;
  }

  reopen(): void {
    this.isClosed = false;
    this.checkAll();
  }

  rejectAll(reason: RejectionReason): void {
    const all = [...this.takeWaiting(() => true), ...this.unchecked];
    this.unchecked.clear();
    this.size = 0;
    for (const entry of all) reject(entry, reason);
  }

  /** Pauses other writes if a `listKeys` step asks for it. This only helps the unit to finish: its reads are validated later in any case. */
  private pauseWritesIfRequested(body: RequestBody): void {
    if (body.kind !== 'step' || body.command.kind !== 'listKeys' || this.pause !== undefined) return;
    const { txnId, holdWritesMs } = body.command;
    if (holdWritesMs === 0) return;
    const pause = { txnId };
    this.pause = pause;
    this.slot.env.after(holdWritesMs, () => {
      if (this.pause !== pause) return;
      this.pause = undefined;
      this.checkAll();
    });
  }

  private onInternalCommandLogged(command: InternalCommand): void {
    const released = releasedTxnId(command);
    if (released !== undefined) this.locks.onLogged(released, undefined);
    if (released !== undefined && released === this.pause?.txnId) this.pause = undefined;
    if (command.kind !== 'lock') return;
    this.locks.onLogged(command.txnId, lockSetOf(command));
    this.locks.removePending(command);
  }

  /** Checks all waiting requests again, in order. A reentrant call leaves the work to the call that is under way. */
  checkAll(): void {
    const isRunning = this.unchecked.length > 0;
    this.unchecked = new Queue([...this.takeWaiting(() => true), ...this.unchecked]);
    if (isRunning) return;
    for (let entry = this.unchecked.shift(); entry !== undefined; entry = this.unchecked.shift()) {
      this.size--;
      entry.pending.transitionTo('arrived');
      this.check(entry);
    }
    // A wrong `size` of 0 would let requests bypass this queue.
    const { size, waiting } = this;
    invariant(size === waiting.length, 'lock queue size does not match its contents', {
      size,
      waiting: waiting.length,
    });
  }

  /** Takes requests out of `waiting`. The caller counts them out of `size`. */
  private takeWaiting(predicate: (entry: QueueEntry<R>) => boolean): readonly QueueEntry<R>[] {
    const chosen = this.waiting.filter(predicate);
    this.waiting = this.waiting.filter((entry) => !predicate(entry));
    for (const entry of chosen) {
      this.reservations.set(entry, undefined);
      this.adjustCounts(entry, -1);
    }
    return chosen;
  }

  private adjustCounts({ pending }: QueueEntry<R>, delta: number): void {
    const { session, body } = pending.request;
    if (pending.kind === 'write' && this.coversWholeSlot(body)) this.wholeSlotWrites += delta;
    const count = (this.sessions.get(session) ?? 0) + delta;
    if (count < 0) invariant(false, 'request was removed from the lock queue twice', { session });
    if (count === 0) this.sessions.delete(session);
    else this.sessions.set(session, count);
  }

  /** The keys that must all be free at once for the request. They are reserved, or units could lock them in turn for ever. */
  private keysToReserve({ kind, body }: SlotRequest<R>): KeyLockSet | undefined {
    const keys = keysIncludingWatched(body, this.stateMachine);
    if (kind === 'read' && keys.length < 2) return undefined;
    return new Map(keys.map((key) => [toKeyName(key), kind === 'read' ? 'shared' : 'exclusive']));
  }

  private conflictsWithReservation({ lock }: LockRequest): boolean {
    for (const [name, mode] of lock) if (this.reservations.hasConflict(name, mode)) return true;
    return this.wholeSlotWrites > 0;
  }

  /** Whether a lock blocks this read. */
  private isReadBlocked(body: RequestBody, newestLock: number): boolean {
    const { locks } = this;
    if (locks.isEmpty || ignoresLocks(body)) return false;
    if (this.coversWholeSlot(body)) return locks.hasLockUpTo(newestLock);
    const keys = keysIncludingWatched(body, this.stateMachine);
    return keys.some((key) => locks.blocksRead(toKeyName(key), keys.length > 1 ? undefined : newestLock));
  }

  /** Whether a lock blocks this write. A write guarded by WATCH waits until the release is applied, since its check must see the unit's changes. */
  private isWriteBlocked(
    body: RequestBody,
    lockRequest: LockRequest | undefined,
    ignoreReleasing = false,
  ): boolean {
    const { locks } = this;
    if (locks.isEmpty) return false;
    const txnId = lockRequest?.command.txnId;
    const keys = keysIncludingWatched(body, this.stateMachine);
    if (body.watched !== undefined && keys.some((key) => locks.blocksRead(toKeyName(key), undefined, txnId)))
      return true;
    if (lockRequest !== undefined)
      return [...lockRequest.lock].some(([name, mode]) =>
        locks.hasLoggedOrPendingConflict(name, mode, txnId, ignoreReleasing),
      );
    return (
      this.coversWholeSlot(body) ||
      keys.some((key) => locks.hasLoggedOrPendingConflict(toKeyName(key), 'exclusive'))
    );
  }

  private coversWholeSlot(body: RequestBody): boolean {
    return body.kind !== 'step' && hasKeylessCommand(body, this.stateMachine);
  }

  private scheduleTimeoutCheck(): void {
    const { env } = this.slot;
    this.timer ??= env.after(TIMEOUT_CHECK_MS, () => {
      this.timer = undefined;
      const nowMs = env.monotonicMs();
      const timedOut = this.takeWaiting(({ pending }) => pending.request.deadlineMs <= nowMs);
      this.size -= timedOut.length;
      for (const entry of timedOut) reject(entry, 'timeout');
      if (timedOut.length > 0) this.checkAll();
      if (this.waiting.length > 0) this.scheduleTimeoutCheck();
    });
  }
}

function lockRequestOf(body: RequestBody): LockRequest | undefined {
  return body.kind === 'step' && body.command.kind === 'lock'
    ? { command: body.command, lock: lockSetOf(body.command) }
    : undefined;
}

/** Locks don't block steps, except `readKeys`, by which a unit reads keys without locking them. */
function ignoresLocks(body: RequestBody): boolean {
  return body.kind === 'step' && body.command.kind !== 'readKeys';
}

function reject<R>({ pending }: QueueEntry<R>, reason: RejectionReason): void {
  pending.complete({ kind: 'refused', reason });
}

/** The same request, which calls `first` before it is answered. */
function withCompletionHook<R>(request: SlotRequest<R>, hook: (isRejected: boolean) => void): SlotRequest<R> {
  return {
    ...request,
    done: (outcome) => {
      hook(outcome.kind === 'refused');
      request.done(outcome);
    },
  };
}
