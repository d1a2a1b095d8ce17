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
import type { RangeCache } from '../state/scan/scan-index-loader.js';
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

export type Taken<R> = TakenWrite<R> | TakenRead<R>;

abstract class TakenRequest<R> {
  state: RequestState = 'arrived';
  /** Set when the request has passed the locks. */
  lane!: Lane<R>;
  /** How many of the lane's writes come before this request. Set when it is queued, or asks for a read index. */
  writesBefore = 0;

  constructor(public request: SlotRequest<R>) {}

  moveTo(next: RequestState): void {
    const { state } = this;
    if (!NEXT_STATES[state].includes(next))
      invariant(false, 'a request skips a state', { state, next, session: this.request.session });
    this.state = next;
  }

  answer(outcome: Outcome<R>): void {
    const { state, request } = this;
    if (outcome.kind === (state === 'logged' ? 'refused' : 'unknown'))
      invariant(false, 'an outcome contradicts the log', { state, outcome, session: request.session });
    this.moveTo('answered');
    request.done(outcome);
  }
}

export class TakenWrite<R> extends TakenRequest<R> {
  readonly kind = 'write';
  /** The slot time at which a watched key or field expires: the write is refused if its entry is stamped at or after it. */
  untilStampMs: number | undefined;
}

export class TakenRead<R> extends TakenRequest<R> {
  readonly kind = 'read';
  /** The session's later writes wait for it. */
  isBarrier = false;
  /** Its read index, known once Raft has answered. */
  index = 0;
  /** The read relies on the leader's lease, which must still hold when it has run. */
  leased = false;
  /** The replies of a run that outlasted the lease. They are sent once Raft confirms that this replica still leads. */
  seen: readonly R[] | undefined;
  /** Fixed at the first run, so that reruns see the same time. */
  nowMs: number | undefined;
  /** The read met a key that has expired by this slot time: it runs again once an entry with at least this stamp is applied. */
  untilStampMs = 0;
  /** What was loaded for the read; set at its first load. The loader keeps that in memory until the read is answered. */
  ranges: RangeCache | undefined;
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
export class Lane<R> {
  /** Unanswered reads; `barriers` counts the barriers among them. */
  readsOut = 0;
  barriers = 0;
  writesTaken = 0;
  writesSettled = 0;
  /** A write that waits behind a barrier, and all requests that came after it. */
  readonly held: Taken<R>[] = [];
  /** The reads in the order taken; an answered one is removed when it reaches the front. */
  private readonly reads: TakenRead<R>[] = [];

  get isIdle(): boolean {
    return this.readsOut === 0 && this.writesTaken === this.writesSettled && this.held.length === 0;
  }

  /** Whether the request may go on, once no earlier one is held. */
  admits({ kind }: Taken<R>): boolean {
    return kind === 'read' || this.barriers === 0;
  }

  addRead(read: TakenRead<R>): void {
    this.readsOut++;
    this.openReads();
    this.reads.push(read);
  }

  /** Drops answered reads from the front, and returns the rest. Later ones among these may be answered, too. */
  openReads(): readonly TakenRead<R>[] {
    const { reads } = this;
    while (reads[0]?.state === 'answered') reads.shift();
    return reads;
  }

  /** The unanswered reads that the session sent before this write. */
  openBefore(write: TakenWrite<R>): readonly TakenRead<R>[] {
    const open: TakenRead<R>[] = [];
    for (const read of this.openReads()) {
      if (read.writesBefore > write.writesBefore) break;
      if (read.state !== 'answered') open.push(read);
    }
    return open;
  }
}

/** With this many lanes, the idle ones are dropped. */
const LANES_MAX = 64;

/**
 * The lanes of a slot, by session. Some idle ones are kept: a map that is emptied and refilled for each request allocates a new hash table
 * each time, in V8's old generation if the map is old, and only a full garbage collection frees it.
 */
export class Lanes<R> {
  private readonly lanes = new Map<string, Lane<R>>();
  /** Grows with the lanes in use, so that not every new lane causes a search for idle ones. */
  private lanesMax = LANES_MAX;

  get size(): number {
    return this.lanes.size;
  }

  of(session: string): Lane<R> {
    const known = this.lanes.get(session);
    if (known !== undefined) return known;
    if (this.lanes.size >= this.lanesMax) this.dropIdle();
    const lane = new Lane<R>();
    this.lanes.set(session, lane);
    return lane;
  }

  /** Whether the session has requests under way here. */
  hasOf(session: string): boolean {
    return this.lanes.get(session)?.isIdle === false;
  }

  busySessions(): readonly string[] {
    return [...this.lanes.keys()].filter((session) => this.hasOf(session));
  }

  /** The unanswered reads of all lanes. */
  openReads(): TakenRead<R>[] {
    const reads = [...this.lanes.values()].flatMap((lane) => lane.openReads());
    return reads.filter(({ state }) => state !== 'answered');
  }

  /** Drops all lanes, and returns the requests that they held back, session by session. */
  takeHeld(): Taken<R>[] {
    const held = [...this.lanes.values()].flatMap((lane) => lane.held.splice(0));
    this.lanes.clear();
    return held;
  }

  private dropIdle(): void {
    for (const [session, lane] of this.lanes) if (lane.isIdle) this.lanes.delete(session);
    this.lanesMax = Math.max(LANES_MAX, 2 * this.lanes.size);
  }
}
