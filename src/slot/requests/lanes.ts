/**
 * Keeps the requests of one session in order, at one slot. Each session has a *lane*.
 *
 * A read waits for the session's earlier writes. A write normally doesn't wait: earlier reads that are still open when it is applied run
 * right before it (placed-reads.ts). It does wait for reads that would hold up the whole slot there (*barriers*): those of all keys, and
 * those that wait for the disk.
 *
 * Some idle lanes are kept. A map that is emptied and refilled for each request allocates a new hash table each time, in V8's old
 * generation if the map is old, and only a full garbage collection frees it.
 */
import type { Lane, SlotRequest, TakenRead, TakenWrite } from './request.js';

/** With this many lanes, the idle ones are dropped. */
const LANES_MAX = 64;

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
    const lane: Lane<R> = {
      readsOut: 0,
      barriers: 0,
      writesTaken: 0,
      writesSettled: 0,
      reads: undefined,
      held: undefined,
    };
    this.lanes.set(session, lane);
    return lane;
  }

  /** Whether the session has requests under way here. */
  hasOf(session: string): boolean {
    const lane = this.lanes.get(session);
    return lane !== undefined && !isIdle(lane);
  }

  /** The open barrier reads, which may be waiting for the disk. When the load ends, the state may have been replaced by one without their keys. */
  *loading(): Iterable<TakenRead<R>> {
    for (const { reads } of this.lanes.values())
      for (const read of reads ?? []) if (read.isBarrier && !read.settled) yield read;
  }

  /** Reads that wait only for their session's earlier writes. */
  *parked(): Iterable<TakenRead<R>> {
    for (const { reads } of this.lanes.values()) {
      for (const read of reads ?? []) if (read.isParked && !read.settled) yield read;
    }
  }

  /** Drops all lanes, and returns the requests that they held back, session by session. */
  takeHeld(): SlotRequest<R>[] {
    const held = [...this.lanes.values()].flatMap((lane) => lane.held?.splice(0) ?? []);
    this.lanes.clear();
    return held;
  }

  private dropIdle(): void {
    for (const [session, lane] of this.lanes) if (isIdle(lane)) this.lanes.delete(session);
    this.lanesMax = Math.max(LANES_MAX, 2 * this.lanes.size);
  }
}

export function holds<R>(lane: Lane<R>): boolean {
  return lane.held !== undefined && lane.held.length > 0;
}

export function admissible<R>(lane: Lane<R>, request: SlotRequest<R>): boolean {
  return request.kind === 'read' || lane.barriers === 0;
}

/** Drops answered reads from the front of the lane, and returns the rest. Later ones among these may be answered, too. */
export function openReads<R>(lane: Lane<R>): readonly TakenRead<R>[] {
  const { reads } = lane;
  if (reads === undefined) return NONE;
  while (reads[0]?.settled) reads.shift();
  return reads;
}

const NONE: readonly never[] = [];

/** The unanswered reads that the write's session sent before it. */
export function openBefore<R>({ lane, ordinal }: TakenWrite<R>): readonly TakenRead<R>[] {
  if (lane.readsOut === 0) return NONE;
  const open: TakenRead<R>[] = [];
  for (const read of openReads(lane)) {
    if (read.afterWrites >= ordinal) break;
    if (!read.settled) open.push(read);
  }
  return open;
}

function isIdle<R>(lane: Lane<R>): boolean {
  return lane.readsOut === 0 && lane.writesTaken === lane.writesSettled && !holds(lane);
}
