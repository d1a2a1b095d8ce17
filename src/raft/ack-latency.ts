/**
 * Round-trip time estimate for one follower: measures how long the follower takes to acknowledge entries. The
 * leader uses it to find its nearest followers (`raft/deferred-followers.ts`).
 *
 * Only one append is timed at a time. The estimate is the minimum of the recent samples, because load can
 * only increase the latency, so the minimum best reflects network distance.
 */
import type { Index } from './message.js';

/** Number of samples per window. The minimum is taken over the current and the previous window. */
const WINDOW_SAMPLES = 8;

export class AckLatency {
  /** Index of the entry whose acknowledgment is being timed, or 0 if no sample is in progress. */
  private timedIndex: Index = 0;
  private timedAtMs = 0;
  private currentWindowMinMs = Number.POSITIVE_INFINITY;
  private previousWindowMinMs = Number.POSITIVE_INFINITY;
  private sampleCount = 0;

  onSent(index: Index, nowMs: number): void {
    if (this.timedIndex !== 0) return;
    this.timedIndex = index;
    this.timedAtMs = nowMs;
  }

  onAck(index: Index, nowMs: number): void {
    if (this.timedIndex === 0 || index < this.timedIndex) return;
    this.timedIndex = 0;
    this.currentWindowMinMs = Math.min(this.currentWindowMinMs, nowMs - this.timedAtMs);
    if (++this.sampleCount < WINDOW_SAMPLES) return;
    this.previousWindowMinMs = this.currentWindowMinMs;
    this.currentWindowMinMs = Number.POSITIVE_INFINITY;
    this.sampleCount = 0;
  }

  /** Abandons the sample in progress, because the append may have been lost. */
  cancelSample(): void {
    this.timedIndex = 0;
  }

  /** The minimum recent latency, or 0 if there is no sample yet. */
  get minMs(): number {
    const min = Math.min(this.currentWindowMinMs, this.previousWindowMinMs);
    return min === Number.POSITIVE_INFINITY ? 0 : min;
  }

  /**
   * Returns how long the append that is being timed has gone unacknowledged, or 0 if no sample is in
   * progress.
   */
  outstandingMs(nowMs: number): number {
    return this.timedIndex === 0 ? 0 : nowMs - this.timedAtMs;
  }
}
