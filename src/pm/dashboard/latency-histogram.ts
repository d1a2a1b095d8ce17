/**
 * How long commands took, of all nodes together: a histogram with the buckets of util/latency-histogram.ts.
 */
import type { CommandActivity } from '../../cluster/activity.js';
import { LATENCY_PLACES, percentileOf } from '../../util/latency-histogram.js';
import { Series } from './time-series.js';

export class Latencies {
  readonly counts = new Uint32Array(LATENCY_PLACES);
  total = 0;

  add({ latencies }: Pick<CommandActivity, 'latencies'>): void {
    for (let at = 0; at + 1 < latencies.length; at += 2) {
      const [place, count] = [latencies[at]!, latencies[at + 1]!];
      // A node of a later version may use more buckets.
      if (place < 0 || place >= LATENCY_PLACES) continue;
      this.counts[place]! += count;
      this.total += count;
    }
  }

  join(others: Latencies): void {
    others.counts.forEach((count, place) => {
      this.counts[place]! += count;
    });
    this.total += others.total;
  }

  clear(): void {
    this.counts.fill(0);
    this.total = 0;
  }

  /** In microseconds; 0 where nothing was counted. */
  percentile(part: number): number {
    return this.total === 0 ? 0 : percentileOf(this.counts, this.total, part);
  }
}

/** Percentiles of each time step (time-series.ts). Only the present step has a histogram, so a late report counts toward that step. */
export class LatencySeries {
  readonly p50 = new Series();
  readonly p99 = new Series();
  private readonly present = new Latencies();
  private step = 0;

  add(step: number, commands: readonly CommandActivity[]): void {
    this.settle(step);
    for (const command of commands) this.present.add(command);
  }

  /** To be called before the series are read. */
  settle(step: number): void {
    this.p50.set(this.step, this.present.percentile(50));
    this.p99.set(this.step, this.present.percentile(99));
    if (step === this.step) return;
    this.step = step;
    this.present.clear();
  }
}
