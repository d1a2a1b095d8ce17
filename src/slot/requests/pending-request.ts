/**
 * Pending requests: the state of a request from the time a slot (a shard) accepts it until it completes, and
 * the ordering of requests within a session (a client connection). The state shows what the request is
 * waiting for:
 *
 * - Any request starts as `arrived`. It may become `locked` or `held`, and then returns to `arrived`.
 * - A write continues to `queued` and then to `logged`. It becomes `superseded` if its entry is not committed.
 * - A read continues to `readIndexQueued`, `readIndexPending`, possibly `parked`, and `ready`. It alternates
 *   between `ready` and `loading` until its data is in memory. If the leader is deposed, the read may become
 *   `beforeWrite`. In an async group, a read that has run may become `unconfirmed`.
 *
 * *Slot time* is the clock that the slot's leader stamps on log entries, and by which keys expire.
 *
 * Invariants:
 * - A request completes exactly once, from any of these states.
 * - A write cannot be rejected while it is `logged`, and can have an unknown outcome only in that state.
 */
import { invariant } from '../../util/assert.js';
import type { WatchedKeys } from '../model/request-body.js';
import type { LoadProgress } from '../state/scan/scan-index-loader.js';
import type { Outcome, SlotRequest } from './request.js';

export type RequestState =
  /** Admission is deciding what to do with the request (`slot/admission.ts`). */
  | 'arrived'
  /**
   * Waiting for keys that a cross-slot transaction has locked, or behind a request that is
   * (`slot/requests/lock-queue.ts`).
   */
  | 'locked'
  /** Waiting for a *barrier*, an earlier read of the same session that later writes must not overtake. */
  | 'held'
  /** A write that is waiting to be proposed in the next entry. */
  | 'queued'
  /** A write that is waiting for its entry to be applied. */
  | 'logged'
  /** A write whose entry can no longer be committed, because the log has continued without it. */
  | 'superseded'
  /** A read that is waiting for the next read index round to start. */
  | 'readIndexQueued'
  /** A read that is waiting for its read index round to complete. */
  | 'readIndexPending'
  /** A read that is waiting for earlier requests of the same session. */
  | 'parked'
  /** A read that is waiting for its read index to be applied and for the slot to be scheduled. */
  | 'ready'
  /** A read that is waiting for records or pages from disk. */
  | 'loading'
  /** A read on a deposed leader, which runs if its session's next write is committed, and is rejected otherwise. */
  | 'beforeWrite'
  /** A read that ran within an uncommitted entry without a lease. It replies if that entry is committed. */
  | 'unconfirmed'
  /** The request has completed. It may still be in a list, where it is skipped. */
  | 'completed';

const NEXT_STATES: Readonly<Record<RequestState, readonly RequestState[]>> = {
  arrived: ['queued', 'readIndexQueued', 'locked', 'held', 'completed'],
  locked: ['arrived', 'completed'],
  held: ['arrived', 'locked', 'completed'],
  queued: ['logged', 'completed'],
  logged: ['completed', 'superseded'],
  superseded: ['completed'],
  readIndexQueued: ['readIndexPending', 'completed', 'beforeWrite', 'unconfirmed'],
  readIndexPending: ['ready', 'parked', 'completed', 'beforeWrite', 'unconfirmed'],
  parked: ['ready', 'completed', 'beforeWrite', 'unconfirmed'],
  // After an attempt, a read may have to wait for slot time, for the disk, or for another read index if the
  // lease has expired.
  ready: ['completed', 'ready', 'parked', 'loading', 'readIndexQueued', 'beforeWrite', 'unconfirmed'],
  loading: ['ready', 'completed', 'beforeWrite', 'unconfirmed'],
  beforeWrite: ['completed', 'unconfirmed'],
  unconfirmed: ['completed'],
  completed: [],
};

export type PendingRequest<R> = PendingWrite<R> | PendingRead<R>;

abstract class BasePendingRequest<R> {
  state: RequestState = 'arrived';
  /** Set once the request has passed the lock queue. */
  sessionOrder!: SessionOrder<R>;
  /**
   * Number of the session's writes that precede this request. Set when the request is queued as a write or
   * read.
   */
  writesBefore = 0;

  constructor(public request: SlotRequest<R>) {}

  transitionTo(next: RequestState): void {
    const { state } = this;
    if (!NEXT_STATES[state].includes(next))
      invariant(false, 'invalid request state transition', { state, next, session: this.request.session });
    this.state = next;
  }

  complete(outcome: Outcome<R>): void {
    const { state, request } = this;
    if (outcome.kind === (state === 'logged' ? 'rejected' : 'unknown'))
      invariant(false, 'request outcome is inconsistent with whether it was logged', {
        state,
        outcome,
        session: request.session,
      });
    this.transitionTo('completed');
    request.done(outcome);
  }
}

export class PendingWrite<R> extends BasePendingRequest<R> {
  readonly kind = 'write';
  /**
   * The slot time at which a watched key or field expires. The write is rejected if its entry's timestamp is
   * at or after this time.
   */
  watchExpiresAtMs: number | undefined;
  /** The watched keys, for as long as their check depends on earlier writes (`slot/requests/watch-check.ts`). */
  undecidedWatch: readonly WatchedKeys[] | undefined;
  /** Set for a transaction's part, which is rejected unless it directly follows the entry with this index. */
  followsIndex: number | undefined;
}

export class PendingRead<R> extends BasePendingRequest<R> {
  readonly kind = 'read';
  /** True if the session's later writes must wait for this read. */
  isBarrier = false;
  /** The read index, once Raft has provided it. */
  index = 0;
  /** True if the read relies on the leader lease, which must still hold after the read has run. */
  leased = false;
  /**
   * The replies of an attempt that outlasted the lease. They are sent once Raft confirms that this replica is
   * still the leader.
   */
  unconfirmedReplies: readonly R[] | undefined;
  /** Fixed at the first attempt, so that retries see the same time. */
  nowMs: number | undefined;
  /**
   * Set if the read found a key that has expired by this slot time. The read is retried once an entry with at
   * least this timestamp is applied.
   */
  untilStampMs = 0;
  /**
   * State that is kept across attempts. Set at the first load. The loader pins the loaded data in memory
   * until the read completes.
   */
  progress: LoadProgress | undefined;
  /**
   * Chosen when an attempt first needs random numbers. Later attempts must pick the same elements, or each
   * would fault on different pages.
   */
  seed: number | undefined;

  /** False once the read will not run again, and so no longer takes part in its session's order. */
  get isPending(): boolean {
    return this.state !== 'completed' && this.state !== 'unconfirmed';
  }
}

/**
 * Keeps the requests of one session (one client connection) to one slot in order.
 *
 * A read waits for the session's earlier requests. A write normally does not wait for earlier reads: any that
 * are still pending run immediately before the write is applied (`slot/requests/reads.ts`). The exception is
 * *barriers*, reads that would block the whole slot if they ran at that point. These are reads of all keys,
 * reads that are waiting for the disk, and reads that a lock has overtaken.
 */
export class SessionOrder<R> {
  /** Number of pending reads. `barriers` counts the barriers among them. */
  pendingReadCount = 0;
  barriers = 0;
  /**
   * Number of the session's writes that have been queued so far. `writesSettled` counts the finished ones.
   */
  writesQueued = 0;
  writesSettled = 0;
  /** True if a read may be waiting for an earlier read. */
  hasParkedRead = false;
  /** A write that is waiting behind a barrier, and all requests that arrived after it. */
  readonly held: PendingRequest<R>[] = [];
  /** The reads in arrival order. A completed read is removed when it reaches the front. */
  private readonly reads: PendingRead<R>[] = [];

  get isIdle(): boolean {
    return this.pendingReadCount === 0 && this.writesQueued === this.writesSettled && this.held.length === 0;
  }

  addRead(read: PendingRead<R>): void {
    this.pendingReadCount++;
    this.pendingReads();
    this.reads.push(read);
  }

  /** Drops completed reads from the front and returns the rest, which may still include completed reads. */
  pendingReads(): readonly PendingRead<R>[] {
    const { reads } = this;
    while (reads[0]?.isPending === false) reads.shift();
    return reads;
  }

  /** Returns true if this read would take effect before an earlier one. Internal commands need no order. */
  hasUnrunReadBefore(read: PendingRead<R>): boolean {
    if (this.pendingReadCount === 1 || read.request.body.kind === 'step') return false;
    for (const earlier of this.pendingReads()) {
      if (earlier === read) return false;
      if (earlier.isPending && earlier.unconfirmedReplies === undefined) return true;
    }
    return false;
  }

  /** Returns the pending reads that no queued write follows. */
  trailingReads(): readonly PendingRead<R>[] {
    const start = this.reads.findLastIndex(({ writesBefore }) => writesBefore < this.writesQueued) + 1;
    return this.reads.slice(start).filter(({ isPending }) => isPending);
  }

  /** Returns the pending reads that the session sent before this write. */
  pendingReadsBefore(write: PendingWrite<R>): readonly PendingRead<R>[] {
    const pending: PendingRead<R>[] = [];
    for (const read of this.pendingReads()) {
      if (read.writesBefore > write.writesBefore) break;
      if (read.isPending) pending.push(read);
    }
    return pending;
  }
}

/** Idle sessions are dropped once this many sessions are tracked. */
const PRUNE_THRESHOLD_MIN = 64;

/**
 * The ordering state of each session at one slot. Some idle sessions are retained, because a map that is
 * emptied and refilled for each request allocates a new hash table every time. If the map is in V8's old
 * generation, so are those tables, and only a full garbage collection frees them.
 */
export class SessionOrders<R> {
  private readonly bySession = new Map<string, SessionOrder<R>>();
  /**
   * Grows with the number of active sessions, so that not every new session triggers a search for idle ones.
   */
  private pruneThreshold = PRUNE_THRESHOLD_MIN;

  get size(): number {
    return this.bySession.size;
  }

  getOrCreate(session: string): SessionOrder<R> {
    const existing = this.bySession.get(session);
    if (existing !== undefined) return existing;
    if (this.bySession.size >= this.pruneThreshold) this.dropIdle();
    const sessionOrder = new SessionOrder<R>();
    this.bySession.set(session, sessionOrder);
    return sessionOrder;
  }

  /** Returns true if the session has pending requests in this slot. */
  hasPending(session: string): boolean {
    return this.bySession.get(session)?.isIdle === false;
  }

  busySessions(): readonly string[] {
    return [...this.bySession.keys()].filter((session) => this.hasPending(session));
  }

  /** Returns the pending reads of all sessions. */
  pendingReads(): PendingRead<R>[] {
    const reads = [...this.bySession.values()].flatMap((sessionOrder) => sessionOrder.pendingReads());
    return reads.filter((read) => read.isPending);
  }

  /** Drops all sessions and returns their held requests, grouped by session. */
  takeHeld(): PendingRequest<R>[] {
    const held = [...this.bySession.values()].flatMap((sessionOrder) => sessionOrder.held.splice(0));
    this.bySession.clear();
    return held;
  }

  private dropIdle(): void {
    for (const [session, sessionOrder] of this.bySession)
      if (sessionOrder.isIdle) this.bySession.delete(session);
    this.pruneThreshold = Math.max(PRUNE_THRESHOLD_MIN, 2 * this.bySession.size);
  }
}
