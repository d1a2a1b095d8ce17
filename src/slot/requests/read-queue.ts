/**
 * The reads that a slot has taken: those that need a read index, those that may run, and those that wait for their session's writes.
 *
 * A read that is answered elsewhere (at its place in the log, or by a time-out) stays in its list and is skipped.
 */
import { ChurnMap } from '../../churn-map.js';
import { openReads } from './lanes.js';
import type { Lane, TakenRead } from './request.js';

export class ReadQueue<R> {
  private asking: TakenRead<R>[] = [];
  private readonly asked = new ChurnMap<number, TakenRead<R>[]>();
  private ready: TakenRead<R>[] = [];

  get roundsOut(): number {
    return this.asked.size;
  }

  get wantsIndex(): boolean {
    return this.asking.length > 0;
  }

  get hasReady(): boolean {
    return this.ready.length > 0;
  }

  ask(read: TakenRead<R>): void {
    this.asking.push(read);
  }

  /** Assigns all reads that arrived since the last read-index round to the round `context`. */
  askFor(context: number): void {
    const open = this.asking.filter((read) => !read.settled);
    this.asked.set(context, open);
    this.asking = [];
  }

  /** Removes and returns the unanswered reads of a round that has succeeded or failed. */
  takeAsked(context: number): readonly TakenRead<R>[] {
    const reads = this.asked.get(context) ?? [];
    this.asked.delete(context);
    return reads.filter((read) => !read.settled);
  }

  /** Called when the read's index is known: it becomes ready, or is parked behind its session's earlier writes. */
  mayRun(read: TakenRead<R>): void {
    read.isParked = read.lane.writesSettled < read.afterWrites;
    if (!read.isParked) this.ready.push(read);
  }

  /** Called when a write of the lane is settled: reads that were parked behind it may run. */
  unpark(lane: Lane<R>): void {
    if (lane.readsOut === 0) return;
    for (const read of openReads(lane)) {
      if (read.afterWrites > lane.writesSettled) return;
      if (read.isParked && !read.settled) this.mayRun(read);
    }
  }

  /** Removes and returns the reads that may run on a state applied up to `applied`, whose newest stamp is `stampMs`. */
  takeRunnable(applied: number, stampMs: number): TakenRead<R>[] {
    const runnable: TakenRead<R>[] = [];
    const later: TakenRead<R>[] = [];
    for (const read of this.ready) {
      if (read.settled) continue;
      const may = read.index <= applied && read.untilStampMs <= stampMs;
      (may ? runnable : later).push(read);
    }
    this.ready = later;
    return runnable;
  }

  /** Puts back reads that takeRunnable took: they come first the next time. */
  putBack(reads: readonly TakenRead<R>[]): void {
    this.ready = [...reads, ...this.ready];
  }

  /** The unanswered reads in these lists. Reads that wait for the disk are in none: their load ends by itself. */
  unanswered(): TakenRead<R>[] {
    const asked = [...this.asked].flatMap(([, reads]) => reads);
    return [...this.asking, ...asked, ...this.ready].filter((read) => !read.settled);
  }

  clear(): void {
    this.asking = [];
    this.ready = [];
    this.asked.clear();
  }
}
