/**
 * How long a follower takes to acknowledge entries. One append is timed at a time. The shortest recent time stands for the distance, as load
 * makes answers later and never sooner.
 */
import type { Index } from './message.js';

/** The shortest time is that of this many answers, and of as many before them. */
const WINDOW = 8;

export class AnswerTimes {
  /** The entry whose acknowledgement is being timed; 0: none. */
  private timedIndex: Index = 0;
  private timedAtMs = 0;
  private shortestNow = Number.POSITIVE_INFINITY;
  private shortestBefore = Number.POSITIVE_INFINITY;
  private count = 0;

  sent(index: Index, nowMs: number): void {
    if (this.timedIndex !== 0) return;
    this.timedIndex = index;
    this.timedAtMs = nowMs;
  }

  acknowledged(index: Index, nowMs: number): void {
    if (this.timedIndex === 0 || index < this.timedIndex) return;
    this.timedIndex = 0;
    this.shortestNow = Math.min(this.shortestNow, nowMs - this.timedAtMs);
    if (++this.count < WINDOW) return;
    this.shortestBefore = this.shortestNow;
    this.shortestNow = Number.POSITIVE_INFINITY;
    this.count = 0;
  }

  /** Stops timing, as the message may have been lost. */
  forget(): void {
    this.timedIndex = 0;
  }

  /** The shortest recent time; 0: not known yet. */
  get shortestMs(): number {
    const shortest = Math.min(this.shortestNow, this.shortestBefore);
    return shortest === Number.POSITIVE_INFINITY ? 0 : shortest;
  }

  /** How long the acknowledgement that is being timed has been due. */
  owedMs(nowMs: number): number {
    return this.timedIndex === 0 ? 0 : nowMs - this.timedAtMs;
  }
}
