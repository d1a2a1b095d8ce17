/**
 * A request that the slot has taken, from then until its answer: its state, which says what it waits for, and the lane of its session.
 *
 *   arrived ─┬─▶ locked or held ─▶ arrived, again
 *            ├─▶ a write: queued ─▶ logged
 *            └─▶ a read: asking ─▶ asked ─▶ (parked) ─▶ ready ◀─▶ loading
 *
 * Invariants: a request is answered once, in any of these states. A write is refused only before it is logged, and its outcome is unknown
 * only after that.
 */
import { invariant } from '../../util/assert.js';
import type { LoadProgress } from '../state/scan/scan-index-loader.js';
import type { Outcome, SlotRequest } from './request.js';

export type RequestState =
  /** Its admission is being decided (admission.ts). */
  | 'arrived'
  /** It waits for keys that a unit has locked, or behind a request that does (lock-queue.ts). */
  | 'locked'
  /** It waits for a barrier of its lane. */
  | 'held'
  /** A write waits for the next entry. */
  | 'queued'
  /** A write waits until its entry is applied. */
  | 'logged'
  /** A read waits for the next read-index round. */
  | 'asking'
  /** A read waits for the end of its round. */
  | 'asked'
  /** A read waits for its session's earlier writes. */
  | 'parked'
  /** A read waits until its index is applied, and for the slot's turn. */
  | 'ready'
  /** A read waits for records or pages from the disk. */
  | 'loading'
  /** It may still stand in a list, where it is skipped. */
  | 'answered';

const NEXT_STATES: Readonly<Record<RequestState, readonly RequestState[]>> = {
  arrived: ['queued', 'asking', 'locked', 'held', 'answered'],
  locked: ['arrived', 'answered'],
  held: ['arrived', 'answered'],
  queued: ['logged', 'answered'],
  logged: ['answered'],
  asking: ['asked', 'answered'],
  asked: ['ready', 'parked', 'answered'],
  parked: ['ready', 'answered'],
  // A read that has run may have to wait for slot time, for the disk, or for another round if the lease has ended.
  ready: ['answered', 'ready', 'loading', 'asking'],
  loading: ['ready', 'answered'],
  answered: [],
};

export type PendingRequest<R> = PendingWrite<R> | PendingRead<R>;

abstract class BasePendingRequest<R> {
  state: RequestState = 'arrived';
  /** Set when the request has passed the locks. */
  sessionOrder!: SessionOrder<R>;
  /** How many of the lane's writes come before this request. Set when it is queued, or asks for a read index. */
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
    if (outcome.kind === (state === 'logged' ? 'refused' : 'unknown'))
      invariant(false, 'request outcome is inconsistent with whether it was logged', {
        state,
        outcome,
        session: request.session,
      });
    this.transitionTo('answered');
    request.done(outcome);
  }
}

export class PendingWrite<R> extends BasePendingRequest<R> {
  readonly kind = 'write';
  /** The slot time at which a watched key or field expires: the write is refused if its entry is stamped at or after it. */
  watchExpiresAtMs: number | undefined;
}

export class PendingRead<R> extends BasePendingRequest<R> {
  readonly kind = 'read';
  /** The session's later writes wait for it. */
  isBarrier = false;
  /** Its read index, known once Raft has answered. */
  index = 0;
  /** The read relies on the leader's lease, which must still hold when it has run. */
  leased = false;
  /** The replies of a run that outlasted the lease. They are sent once Raft confirms that this replica still leads. */
  unconfirmedReplies: readonly R[] | undefined;
  /** Fixed at the first run, so that reruns see the same time. */
  nowMs: number | undefined;
  /** The read met a key that has expired by this slot time: it runs again once an entry with at least this stamp is applied. */
  untilStampMs = 0;
  /** What was loaded for the read; set at its first load. The loader keeps that in memory until the read is answered. */
  progress: LoadProgress | undefined;
  /** Drawn when a run first needs random numbers. Later runs must pick the same elements, or each would fault on other pages. */
  seed: number | undefined;
}

/**
 * Keeps the requests of one session (one client connection) in order, at one slot.
 *
 * A read waits for the session's earlier writes. A write normally doesn't wait: earlier reads that are still open when it is applied run
 * right before it (reads.ts). It does wait for reads that would hold up the whole slot if they ran there (*barriers*): reads of all keys,
 * and reads that wait for the disk.
 */
export class SessionOrder<R> {
  /** Unanswered reads; `barriers` counts the barriers among them. */
  pendingReadCount = 0;
  barriers = 0;
  writesQueued = 0;
  writesSettled = 0;
  /** A write that waits behind a barrier, and all requests that came after it. */
  readonly held: PendingRequest<R>[] = [];
  /** The reads in the order taken; an answered one is removed when it reaches the front. */
  private readonly reads: PendingRead<R>[] = [];

  get isIdle(): boolean {
    return this.pendingReadCount === 0 && this.writesQueued === this.writesSettled && this.held.length === 0;
  }

  /** Whether the request may go on, once no earlier one is held. */
  admits({ kind }: PendingRequest<R>): boolean {
    return kind === 'read' || this.barriers === 0;
  }

  addRead(read: PendingRead<R>): void {
    this.pendingReadCount++;
    this.pendingReads();
    this.reads.push(read);
  }

  /** Drops answered reads from the front, and returns the rest. Later ones among these may be answered, too. */
  pendingReads(): readonly PendingRead<R>[] {
    const { reads } = this;
    while (reads[0]?.state === 'answered') reads.shift();
    return reads;
  }

  /** The unanswered reads that the session sent before this write. */
  pendingReadsBefore(write: PendingWrite<R>): readonly PendingRead<R>[] {
    const pending: PendingRead<R>[] = [];
    for (const read of this.pendingReads()) {
      if (read.writesBefore > write.writesBefore) break;
      if (read.state !== 'answered') pending.push(read);
    }
    return pending;
  }
}

/** With this many lanes, the idle ones are dropped. */
const PRUNE_THRESHOLD_MIN = 64;

/**
 * The lanes of a slot, by session. Some idle ones are kept: a map that is emptied and refilled for each request allocates a new hash table
 * each time, in V8's old generation if the map is old, and only a full garbage collection frees it.
 */
export class SessionOrders<R> {
  private readonly bySession = new Map<string, SessionOrder<R>>();
  /** Grows with the lanes in use, so that not every new lane causes a search for idle ones. */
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

  /** Whether the session has requests under way here. */
  hasPending(session: string): boolean {
    return this.bySession.get(session)?.isIdle === false;
  }

  busySessions(): readonly string[] {
    return [...this.bySession.keys()].filter((session) => this.hasPending(session));
  }

  /** The unanswered reads of all lanes. */
  pendingReads(): PendingRead<R>[] {
    const reads = [...this.bySession.values()].flatMap((sessionOrder) => sessionOrder.pendingReads());
    return reads.filter(({ state }) => state !== 'answered');
  }

  /** Drops all lanes, and returns the requests that they held back, session by session. */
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
