/**
 * The lock wait queue: holds requests before admission (`slot/admission.ts`) while cross-slot transactions
 * have their keys locked.
 *
 * - A write waits until the lock's release is logged, so that it follows the release in the log.
 * - A read waits until the release is applied, even if the lock was acquired after it arrived. It must see all of its keys
 *   at one point in time, which the earlier requests of its session may have moved past the transaction's commit.
 * - A read on a follower does not wait, but is sent to the leader.
 * - A read of one of several whole slots (SCAN) waits for the locks that existed when it arrived. A write to the
 *   whole slot (FLUSHDB) waits for all locks, and no new lock is granted in the meantime.
 * - A request whose keys nothing else checks against the locks (`hasUncheckedKeys`) waits like FLUSHDB.
 * - All writes wait while a transaction holds the slot's grant (`slot/requests/grants.ts`), unless it is a busy script. New
 *   writes also wait while one awaits it.
 *
 * Locks are taken by the parts of cross-slot transactions and, in a mixed cluster, by `lock` commands.
 *
 * A session's requests stay in order, and a lock request does not overtake an earlier request that waits for
 * the same keys. A request is rejected at its deadline, because the transaction that holds its keys may be
 * waiting for a slot that has no quorum.
 */

import type { Timer } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { Queue } from '../../util/queue.js';
import {
  completesTxn,
  type InternalCommand,
  type LockCommand,
  lockSetOf,
  type PartCommand,
  releasedTxnId,
} from '../model/internal-commands.js';
import { toKeyName } from '../model/key-encoding.js';
import { type KeyLockSet, type LockSource, LockTable } from '../model/lock-table.js';
import {
  hasKeylessCommand,
  hasUndeclaredKeys,
  keysIncludingWatched,
  type RequestBody,
} from '../model/request-body.js';
import type { StateMachine } from '../model/state-machine.js';
import type { KeyLocks } from '../txn/key-locks.js';
import { lazyLocksOf } from '../txn/part.js';
import { Grants } from './grants.js';
import type { PendingRequest, PendingWrite } from './pending-request.js';
import type { RejectionReason, SlotRequest } from './request.js';
import type { ServedSlot } from './served-slot.js';

/** A transaction's lock command, and the keys that it wants to lock. */
interface LockRequest {
  readonly command: LockCommand;
  readonly lock: KeyLockSet;
}

interface QueueEntry<R> {
  readonly pending: PendingRequest<R>;
  readonly lockRequest: LockRequest | undefined;
  /** Whether all keys of the slot must be free at the same time. */
  readonly needsAllKeys: boolean;
  readonly wasOvertaken: boolean;
  /** `Grants.turnCount` when the request arrived. */
  readonly turnCount: number;
  hasWaitedForLock: boolean;
  /**
   * Ordinal (sequence number, in order of acquisition) of the newest lock when the request arrived. Undefined
   * until a new leader has applied the entries of earlier terms, because any lock in those entries may belong
   * to a transaction that committed before the request arrived. Only searches and reads of the whole slot use it.
   */
  newestLock: number | undefined;
}

/** Interval between checks for requests that have passed their deadline. */
const TIMEOUT_CHECK_MS = 10;

export interface LockQueueListener<R> {
  /** Called when no lock blocks the request any longer. */
  onLocksCleared(pending: PendingRequest<R>): void;
  /** The number of writes that have passed this queue and are not logged yet. */
  readonly queuedCount: number;
}

export class LockQueue<R> {
  /** Number of requests in `waiting` and `unchecked`. */
  size = 0;
  /**
   * True while the slot is about to be split or merged. No transaction can acquire its first lock here during
   * that time.
   */
  isClosed = false;
  /**
   * Set while other writes are paused for a transaction that reads the whole slot and would otherwise never
   * pass validation.
   */
  pause: { readonly txnId: string | undefined } | undefined;
  private waiting: QueueEntry<R>[] = [];
  /**
   * The requests that the running `checkAll` has not reached yet. They are ordered after those in `waiting`.
   */
  private unchecked = new Queue<QueueEntry<R>>();
  /** Number of requests in `waiting`, by session. */
  private readonly sessions = new Map<string, number>();
  /** The keys that waiting requests need. A later lock request must not acquire them first. */
  private readonly reservations = new LockTable<QueueEntry<R>>();
  /** Number of requests that have reserved the whole slot. While there are any, later lock requests must wait. */
  private wholeSlotRequests = 0;
  /**
   * The conditions at the last `recheck`. As long as they are unchanged, checking the requests again would
   * have no effect.
   */
  private lastChecked = { releaseCount: 0, isUpToDate: false };
  /** The reads that keep their reservations after they have passed. */
  private readonly reservingReads = new WeakSet<SlotRequest<R>>();
  private isCheckDeferred = false;
  private timer: Timer | undefined;
  readonly grants: Grants<R>;
  private readonly locks: KeyLocks;
  private readonly stateMachine: StateMachine<R>;

  constructor(
    private readonly slot: ServedSlot<R>,
    private readonly admission: LockQueueListener<R>,
  ) {
    this.locks = slot.state.locks;
    this.stateMachine = slot.stateMachine;
    this.grants = new Grants(slot, this, admission);
  }

  /** Passes a part on to admission, and ends its grant. The writes that have waited for the grant follow it. */
  addPart(write: PendingWrite<R>, part: PartCommand): void {
    if (this.locks.grantee !== part.txnId) return write.complete({ kind: 'rejected', reason: 'timeout' });
    write.followsIndex = this.slot.earlyResolution.lastChangeAt(this.slot.applier.index);
    if (part.groupIds.length > 1)
      this.lockUntilLogged(
        write,
        part,
        lazyLocksOf(() => part.changes),
      );
    this.admission.onLocksCleared(write);
    this.grants.revoke();
  }

  private lockUntilLogged(pending: PendingRequest<R>, command: InternalCommand, lock: LockSource): void {
    this.locks.addPending(command, lock);
    pending.request = withCompletionHook(pending.request, (isRejected) => {
      this.locks.removePending(command);
      if (isRejected) this.recheck();
    });
  }

  /** Passes the request on to admission, now or later, or rejects it. */
  add(pending: PendingRequest<R>): void {
    this.onArrival(pending.request.body);
    const entry = this.createEntry(pending);
    if (this.unchecked.length === 0) return this.check(entry);
    // A reply sent during `checkAll` has triggered the session's next request, which must stay behind the
    // unchecked requests.
    pending.transitionTo('locked');
    this.unchecked.push(entry);
    this.size++;
  }

  /** Takes back requests of one session, the first of which a lock has overtaken. They precede all that are waiting. */
  putBack(requests: readonly PendingRequest<R>[]): void {
    const entries = requests.map((pending) => this.createEntry(pending, true));
    this.waiting = entries.concat(this.waiting);
    for (const entry of entries) this.startWaiting(entry);
  }

  private createEntry(pending: PendingRequest<R>, wasOvertaken = false): QueueEntry<R> {
    const { body, allowFollowerRead } = pending.request;
    const newestLock = allowFollowerRead || this.slot.isLeaderUpToDate ? this.locks.newestOrdinal : undefined;
    const needsAllKeys =
      (pending.kind === 'write' && this.coversWholeSlot(body)) || this.hasUncheckedKeys(body);
    const lockRequest = lockRequestOf(body);
    const { turnCount } = this.grants;
    return {
      pending,
      lockRequest,
      needsAllKeys,
      wasOvertaken,
      turnCount,
      hasWaitedForLock: false,
      newestLock,
    };
  }

  private check(entry: QueueEntry<R>): void {
    const { lockRequest } = entry;
    // This slot grants no more locks. If the request waited for the merge, the transaction could keep a lock in the
    // target slot, for which the merge waits in turn.
    if (lockRequest !== undefined && this.slot.state.ownership.isMergingAway) return reject(entry, 'timeout');
    if (this.mayPass(entry)) return this.pass(entry);
    // The leader may have released the lock long before it logs that (`slot/requests/early-resolution.ts`).
    if (entry.pending.request.allowFollowerRead && !this.slot.isLeader) return reject(entry, 'notLeader');
    const { busyReason } = this.grants;
    if (
      busyReason !== undefined &&
      entry.pending.kind === 'write' &&
      entry.pending.request.body.kind !== 'step'
    )
      return reject(entry, busyReason);
    // The transaction holds locks in other slots, so waiting could deadlock (`node/mixed-cluster/`). It may
    // only wait for a transaction that is already releasing its locks.
    if (lockRequest?.command.waits === false && !this.mayPass(entry, true)) return reject(entry, 'busy');
    this.waiting.push(entry);
    this.startWaiting(entry);
  }

  private startWaiting(entry: QueueEntry<R>): void {
    const { pending, lockRequest } = entry;
    // Requests also wait here for a new leader to catch up, and are checked again after every release.
    if (!entry.hasWaitedForLock && !this.locks.hasNoLockHolders) {
      entry.hasWaitedForLock = true;
      this.slot.shared.stats.lockWaits++;
    }
    pending.transitionTo('locked');
    this.size++;
    this.adjustCounts(entry, 1);
    this.reservations.set(entry, lockRequest?.lock ?? this.keysToReserve(pending.request));
    this.scheduleTimeoutCheck();
  }

  /**
   * Returns true if the request may proceed now, given that those in `waiting` arrived before it. If
   * `ignoreReleasing` is set, locks that are being released are ignored.
   *
   * The checks run in this order:
   *
   * 1. Only follower reads pass until a new leader has applied the entries of earlier terms.
   * 2. A write waits for a grant. Apart from that, internal commands other than `lock` and `readKeys` always pass.
   * 3. A request waits behind any waiting request of its session.
   * 4. A transaction gets no first lock here while a split, a merge or a backward step of the slot's clock is
   *    pending. If it has a lock, its request for no further keys passes.
   * 5. A read waits only for locks. A write also waits during another transaction's `pause`, and a lock
   *    request also waits for keys that earlier requests have reserved.
   */
  private mayPass(entry: QueueEntry<R>, ignoreReleasing = false): boolean {
    const { lockRequest } = entry;
    const { body, kind, session, allowFollowerRead } = entry.pending.request;
    if (!allowFollowerRead && !this.slot.isLeaderUpToDate) return false;
    entry.newestLock ??= this.locks.newestOrdinal;
    if (kind === 'write' && this.waitsForGrant(body, entry.turnCount)) return false;
    if (lockRequest === undefined && ignoresLocks(body)) return true;
    if (this.sessions.has(session)) return false;
    if (lockRequest !== undefined) {
      const hasLock = this.locks.hasLockHolder(lockRequest.command.txnId);
      if (!hasLock && (this.isClosed || this.slot.clock.isAhead)) return false;
      if (hasLock && lockRequest.lock.size === 0) return true;
    }
    if (kind === 'read') return !this.isReadBlocked(body, entry.newestLock) && !this.willBlockRead(body);
    if (this.pause !== undefined && this.pause.txnId !== lockRequest?.command.txnId) return false;
    if (lockRequest !== undefined && this.conflictsWithReservation(lockRequest)) return false;
    return !this.isWriteBlocked(body, lockRequest, ignoreReleasing);
  }

  private waitsForGrant(body: RequestBody, turnCount: number): boolean {
    if (!this.grants.blocksWriteSince(turnCount)) return false;
    if (body.kind !== 'step') return true;
    // The grant may be waiting for a merge, which waits for the commits to be forgotten.
    if (body.command.kind === 'forgetParts') return this.locks.grantee !== undefined;
    return !completesTxn(body.command);
  }

  /**
   * Passes a request on to admission. A lock or release is tracked as pending from now until it completes.
   */
  private pass(entry: QueueEntry<R>): void {
    const { pending, lockRequest } = entry;
    const { request } = pending;
    const txnId = this.txnReleasedBy(request.body);
    if (lockRequest !== undefined) this.lockUntilLogged(pending, lockRequest.command, lockRequest.lock);
    else if (txnId !== undefined) {
      this.locks.releasing.add(txnId);
      pending.request = withCompletionHook(request, (isRejected) => {
        this.locks.releasing.delete(txnId);
        // The release failed, so reject the lock requests that were allowed to wait for it.
        if (isRejected) this.checkAll();
      });
    } else if (entry.wasOvertaken && pending.kind === 'read') this.reserveUntilCompleted(entry);
    this.admission.onLocksCleared(pending);
  }

  /** Keeps one `lock` command after another from overtaking the same read. */
  private reserveUntilCompleted(entry: QueueEntry<R>): void {
    const { pending, needsAllKeys } = entry;
    if (this.reservingReads.has(pending.request)) return;
    this.reservations.set(entry, this.keysToReserve(pending.request));
    this.wholeSlotRequests += Number(needsAllKeys);
    pending.request = withCompletionHook(pending.request, () => {
      this.reservations.set(entry, undefined);
      this.wholeSlotRequests -= Number(needsAllKeys);
      this.checkAllLater();
    });
    this.reservingReads.add(pending.request);
  }

  private checkAllLater(): void {
    if (this.isCheckDeferred) return;
    this.isCheckDeferred = true;
    this.slot.env.defer(() => {
      this.isCheckDeferred = false;
      this.checkAll();
    });
  }

  /** Returns true if a read that arrives now may bypass this queue. */
  canBypass(session: string, body: RequestBody): boolean {
    this.onArrival(body);
    if (isSearch(body) && !this.locks.hasNoLockHolders) return false;
    if (this.size === 0 && this.locks.isEmpty && !this.isClosed) return this.slot.isLeaderUpToDate;
    if (this.sessions.has(session)) return false;
    for (const { pending } of this.unchecked) if (pending.request.session === session) return false;
    return !this.isReadBlocked(body, this.locks.newestOrdinal);
  }

  /**
   * Returns true if a lock prevents a read that was admitted earlier from running now. On the leader, a read of the whole
   * slot ignores newer locks. A follower cannot tell whether the read or the lock came first.
   */
  blocksAdmittedRead({ allowFollowerRead, body }: SlotRequest<R>): boolean {
    if (this.locks.isEmpty) return false;
    return this.isReadBlocked(body, allowFollowerRead ? this.locks.newestOrdinal : 0);
  }

  /**
   * Returns true if a request that was held behind a barrier (an earlier read of its session that later
   * writes must wait for) is blocked by a lock that was granted in the meantime.
   */
  blocksHeldRequest({ body, kind }: SlotRequest<R>): boolean {
    if (kind === 'read') return this.isReadBlocked(body, this.locks.newestOrdinal);
    return body.kind !== 'step' && (this.grants.blocksWrites || this.isWriteBlocked(body, undefined));
  }

  /**
   * Called when the leader has appended these writes to its log, in this order. Every request accepted from
   * now on is ordered after them.
   */
  onLogged(writes: readonly PendingWrite<R>[]): void {
    for (const { request } of writes)
      if (request.body.kind === 'step') this.onInternalCommandLogged(request.body.command);
    this.recheck();
  }

  /** Rechecks the waiting requests if an entry that was logged or applied may have freed keys. */
  recheck(): void {
    if (this.waiting.length === 0) return;
    const { releaseCount } = this.locks;
    const isUpToDate = this.slot.isLeaderUpToDate;
    if (releaseCount === this.lastChecked.releaseCount && isUpToDate === this.lastChecked.isUpToDate) return;
    this.lastChecked = { releaseCount, isUpToDate };
    this.checkAll();
  }

  /**
   * Returns true if this request would release a transaction's locks or grant without waiting. Returns false on a new
   * leader that is not up to date, where the command and each of its retries would wait in this queue.
   */
  unblocksOthers(body: RequestBody): boolean {
    return this.slot.isLeaderUpToDate && (this.isOfGrantee(body) || this.txnReleasedBy(body) !== undefined);
  }

  private isOfGrantee(body: RequestBody): boolean {
    const { grantee } = this.locks;
    return (
      grantee !== undefined &&
      body.kind === 'step' &&
      'txnId' in body.command &&
      body.command.txnId === grantee
    );
  }

  private onArrival(body: RequestBody): void {
    if (this.isOfGrantee(body)) this.grants.renew();
    this.pauseWritesIfRequested(body);
  }

  /**
   * Returns the transaction whose locks in this slot the request releases. Returns undefined if there is
   * none, or if another release for that transaction is in progress.
   */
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
    this.grants.rejectAll(reason);
    for (const entry of all) reject(entry, reason);
  }

  /**
   * Pauses or resumes other writes if a `listKeys` command requests it. The pause only helps the transaction
   * to make progress; its reads are validated later in any case.
   */
  private pauseWritesIfRequested(body: RequestBody): void {
    if (body.kind !== 'step' || body.command.kind !== 'listKeys') return;
    const { txnId, holdWritesMs } = body.command;
    const starts = holdWritesMs > 0 && this.pause === undefined;
    const ends = holdWritesMs === 0 && this.pause !== undefined && this.pause.txnId === txnId;
    if (!starts && !ends) return;
    // The same timer ends the pause in both cases. With a delay of zero, it avoids a reentrant `checkAll`.
    const pause = this.pause ?? { txnId };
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
    if (command.kind === 'lock' || command.kind === 'part')
      this.locks.onPendingLogged(command.txnId, command);
  }

  /**
   * Rechecks all waiting requests in order. A reentrant call leaves the work to the call that is already
   * running.
   */
  checkAll(): void {
    if (this.size === 0) return;
    const isRunning = this.unchecked.length > 0;
    this.unchecked = new Queue([...this.takeWaiting(() => true), ...this.unchecked]);
    if (isRunning) return;
    for (let entry = this.unchecked.shift(); entry !== undefined; entry = this.unchecked.shift()) {
      this.size--;
      entry.pending.transitionTo('arrived');
      this.check(entry);
    }
    // If `size` were wrongly 0, requests would bypass this queue.
    const { size, waiting } = this;
    invariant(size === waiting.length, 'lock queue size does not match its contents', {
      size,
      waiting: waiting.length,
    });
  }

  /** Removes and returns the matching requests from `waiting`. The caller must update `size`. */
  private takeWaiting(predicate: (entry: QueueEntry<R>) => boolean): readonly QueueEntry<R>[] {
    const chosen = this.waiting.filter(predicate);
    this.waiting = this.waiting.filter((entry) => !predicate(entry));
    for (const entry of chosen) {
      this.reservations.set(entry, undefined);
      this.adjustCounts(entry, -1);
    }
    return chosen;
  }

  private adjustCounts({ pending, needsAllKeys }: QueueEntry<R>, delta: number): void {
    const { session } = pending.request;
    if (needsAllKeys) this.wholeSlotRequests += delta;
    const count = (this.sessions.get(session) ?? 0) + delta;
    if (count < 0) invariant(false, 'request was removed from the lock queue twice', { session });
    if (count === 0) this.sessions.delete(session);
    else this.sessions.set(session, count);
  }

  /**
   * Returns the keys that must all be free at the same time for the request. They are reserved, because
   * transactions could otherwise starve the request by locking them alternately.
   */
  private keysToReserve({ kind, body }: SlotRequest<R>): KeyLockSet {
    const keys = keysIncludingWatched(body, this.stateMachine);
    return new Map(keys.map((key) => [toKeyName(key), kind === 'read' ? 'shared' : 'exclusive']));
  }

  private conflictsWithReservation({ lock }: LockRequest): boolean {
    for (const [name, mode] of lock) if (this.reservations.hasConflict(name, mode)) return true;
    return this.wholeSlotRequests > 0;
  }

  /** Returns true if a lock blocks this read. */
  private isReadBlocked(body: RequestBody, newestLock: number): boolean {
    const { locks } = this;
    // A transaction that drops the indexes may hold a lock without any keys.
    if (isSearch(body)) return locks.hasLockUpTo(newestLock);
    if (locks.isEmpty || ignoresLocks(body)) return false;
    if (this.hasUncheckedKeys(body)) return locks.hasOtherExclusiveLocks('');
    if (this.coversWholeSlot(body)) return locks.hasLockUpTo(newestLock);
    const keys = keysIncludingWatched(body, this.stateMachine);
    return keys.some((key) => locks.blocksRead(toKeyName(key)));
  }

  /** Returns true if `blocksAdmittedRead` may hold for a client's read once the accepted locks are applied. */
  willBlockRead(body: RequestBody): boolean {
    const { locks } = this;
    if (locks.isEmpty || body.kind === 'step') return false;
    if (this.hasUncheckedKeys(body)) return true;
    const keys = keysIncludingWatched(body, this.stateMachine);
    return keys.some((key) => locks.hasLoggedOrPendingConflict(toKeyName(key), 'shared'));
  }

  /**
   * Returns true if a lock blocks this write. A write with watched keys waits until the release is applied,
   * because the WATCH check must see the transaction's changes.
   */
  private isWriteBlocked(
    body: RequestBody,
    lockRequest: LockRequest | undefined,
    ignoreReleasing = false,
  ): boolean {
    const { locks } = this;
    if (locks.isEmpty) return false;
    const txnId = lockRequest?.command.txnId;
    const keys = keysIncludingWatched(body, this.stateMachine);
    if (body.watched !== undefined && keys.some((key) => locks.blocksRead(toKeyName(key), txnId)))
      return true;
    if (lockRequest !== undefined)
      return [...lockRequest.lock].some(([name, mode]) =>
        locks.hasLoggedOrPendingConflict(name, mode, txnId, ignoreReleasing),
      );
    return (
      this.coversWholeSlot(body) ||
      this.hasUncheckedKeys(body) ||
      keys.some((key) => locks.hasLoggedOrPendingConflict(toKeyName(key), 'exclusive'))
    );
  }

  private coversWholeSlot(body: RequestBody): boolean {
    return body.kind === 'step' ? body.command.kind === 'search' : hasKeylessCommand(body, this.stateMachine);
  }

  /**
   * Returns true if the request may access undeclared keys without noticing that they are locked. A script notices,
   * and restarts as a cross-slot transaction, unless its slot is the whole table (`slot/state/view.ts`). A MULTI
   * block or a table's only slot must answer a command such as DBSIZE at one point in time, so these count too.
   */
  private hasUncheckedKeys(body: RequestBody): boolean {
    const { currentInterval, ownsAllKeys } = this.slot.state.ownership;
    const isWholeTable = currentInterval === undefined;
    const isAtomic = body.kind === 'atomic' || (body.kind !== 'step' && ownsAllKeys);
    return (
      (isAtomic && this.coversWholeSlot(body)) ||
      hasUndeclaredKeys(body, this.stateMachine, 'unclaimed') ||
      (isWholeTable && hasUndeclaredKeys(body, this.stateMachine, 'claimed'))
    );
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

/**
 * Returns true for internal commands, which locks do not block. The exceptions are `readKeys`, with which a
 * transaction reads keys without locking them, and `search`.
 */
function ignoresLocks(body: RequestBody): boolean {
  return body.kind === 'step' && body.command.kind !== 'readKeys' && body.command.kind !== 'search';
}

export function isSearch(body: RequestBody): boolean {
  return body.kind === 'step' && body.command.kind === 'search';
}

function reject<R>({ pending }: QueueEntry<R>, reason: RejectionReason): void {
  pending.complete({ kind: 'rejected', reason });
}

/** Returns a copy of the request that calls `hook` before it completes. */
function withCompletionHook<R>(request: SlotRequest<R>, hook: (isRejected: boolean) => void): SlotRequest<R> {
  return {
    ...request,
    done: (outcome) => {
      hook(outcome.kind === 'rejected');
      request.done(outcome);
    },
  };
}
