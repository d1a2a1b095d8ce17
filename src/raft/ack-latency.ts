/**
 * Round-trip time estimates: measure how long a follower takes to acknowledge entries. The leader uses them to
 * find its nearest followers (`raft/deferred-followers.ts`).
 *
 * Each group times one append per follower at a time. The estimate is the minimum of the recent samples,
 * because load can only increase the latency, so the minimum best reflects network distance.
 */
import type { Index } from './message.js';

/** The minimum is taken over the current and the previous window. */
const WINDOW_MS = 500;

/** The estimate for one node. All groups with a follower there share it, and so prefer the same followers. */
export class NodeLatency {
  private currentWindowMinMs = Number.POSITIVE_INFINITY;
  private previousWindowMinMs = Number.POSITIVE_INFINITY;
  private windowEndMs = Number.NEGATIVE_INFINITY;

  add(sampleMs: number, nowMs: number): void {
    if (nowMs >= this.windowEndMs) {
      this.previousWindowMinMs = this.currentWindowMinMs;
      this.currentWindowMinMs = Number.POSITIVE_INFINITY;
      this.windowEndMs = nowMs + WINDOW_MS;
    }
    this.currentWindowMinMs = Math.min(this.currentWindowMinMs, sampleMs);
  }

  /** The minimum recent latency, or 0 if there is no sample yet. */
  get minMs(): number {
    const min = Math.min(this.currentWindowMinMs, this.previousWindowMinMs);
    return min === Number.POSITIVE_INFINITY ? 0 : min;
  }
}

/** Times the appends to one follower of one group. */
export class AckLatency {
  /** Index of the entry whose acknowledgment is being timed, or 0 if no sample is in progress. */
  private timedIndex: Index = 0;
  private timedAtMs = 0;

  constructor(readonly node: NodeLatency) {}

  onSent(index: Index, nowMs: number): void {
    if (this.timedIndex !== 0) return;
    this.timedIndex = index;
    this.timedAtMs = nowMs;
  }

  onAck(index: Index, nowMs: number): void {
    if (this.timedIndex === 0 || index < this.timedIndex) return;
    this.timedIndex = 0;
    this.node.add(nowMs - this.timedAtMs, nowMs);
  }

  /** Abandons the sample in progress, because the append may have been lost. */
  cancelSample(): void {
    this.timedIndex = 0;
  }

  /**
   * Returns how long the append that is being timed has gone unacknowledged, or 0 if no sample is in
   * progress.
   */
  outstandingMs(nowMs: number): number {
    return this.timedIndex === 0 ? 0 : nowMs - this.timedAtMs;
  }
}
