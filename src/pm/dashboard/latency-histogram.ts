/**
 * Cluster-wide histograms of command latency, and the p50 and p99 time series derived from them. The buckets
 * are defined in `util/latency-histogram.ts`.
 */
import type { CommandActivity } from '../../cluster/activity.js';
import { LATENCY_BUCKETS, latencyPercentile } from '../../util/latency-histogram.js';
import { TimeSeries } from './time-series.js';

export class LatencyHistogram {
  readonly counts = new Uint32Array(LATENCY_BUCKETS);
  total = 0;

  add({ latencies }: Pick<CommandActivity, 'latencies'>): void {
    for (let at = 0; at + 1 < latencies.length; at += 2) {
      const [bucket, count] = [latencies[at]!, latencies[at + 1]!];
      // A node that runs a newer release may use more buckets.
      if (bucket < 0 || bucket >= LATENCY_BUCKETS) continue;
      this.counts[bucket]! += count;
      this.total += count;
    }
  }

  merge(other: LatencyHistogram): void {
    other.counts.forEach((count, bucket) => {
      this.counts[bucket]! += count;
    });
    this.total += other.total;
  }

  clear(): void {
    this.counts.fill(0);
    this.total = 0;
  }

  /** Returns the percentile in microseconds, or 0 if the histogram is empty. */
  percentile(percent: number): number {
    return this.total === 0 ? 0 : latencyPercentile(this.counts, this.total, percent);
  }
}

/**
 * The p50 and p99 latency of each time step (`time-series.ts`). Only the current step has a histogram, so a
 * late report counts toward the current step.
 */
export class LatencySeries {
  readonly p50 = new TimeSeries();
  readonly p99 = new TimeSeries();
  private readonly current = new LatencyHistogram();
  private step = 0;

  add(step: number, commands: readonly CommandActivity[]): void {
    this.flush(step);
    for (const command of commands) this.current.add(command);
  }

  /**
   * Writes the current step's percentiles to the series and advances to `step`. Must be called before the
   * series are read.
   */
  flush(step: number): void {
    this.p50.set(this.step, this.current.percentile(50));
    this.p99.set(this.step, this.current.percentile(99));
    if (step === this.step) return;
    this.step = step;
    this.current.clear();
  }
}
