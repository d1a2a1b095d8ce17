/**
 * How long a follower takes to acknowledge entries. One append is timed at a time. The shortest recent time stands for the distance, as load
 * makes answers later and never sooner.
 */
import type { Index } from './message.js';

/** The shortest time is that of this many answers, and of as many before them. */
const WINDOW_SAMPLES = 8;

export class AckLatency {
  /** The entry whose acknowledgement is being timed; 0: none. */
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

  /** Stops timing, as the message may have been lost. */
  cancelSample(): void {
    this.timedIndex = 0;
  }

  /** The shortest recent time; 0: not known yet. */
  get minMs(): number {
    const min = Math.min(this.currentWindowMinMs, this.previousWindowMinMs);
    return min === Number.POSITIVE_INFINITY ? 0 : min;
  }

  /** How long the acknowledgement that is being timed has been due. */
  outstandingMs(nowMs: number): number {
    return this.timedIndex === 0 ? 0 : nowMs - this.timedAtMs;
  }
}
