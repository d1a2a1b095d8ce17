/**
 * Remembers when a leader's log reached which index, so that a follower's lag can be expressed as time: the age of the oldest entry that it
 * lacks. A count of entries would not do, because a thousand entries are a moment in a busy slot, and one entry is a day in an idle one.
 */

/** Samples kept for one log. Beyond this limit every second one is dropped, which underestimates long lags but never the longest. */
const SAMPLES_MAX = 64;

interface Sample {
  readonly lastIndex: number;
  readonly atMs: number;
}

export class LogHistory {
  /** Ordered by index and by time. */
  private samples: Sample[] = [];

  get isEmpty(): boolean {
    return this.samples.length === 0;
  }

  /** Records the end of the log, and forgets the part that every follower has (up to `minMatchIndex`). */
  record(lastIndex: number, minMatchIndex: number, nowMs: number): void {
    if (lastIndex > (this.samples.at(-1)?.lastIndex ?? 0)) this.samples.push({ lastIndex, atMs: nowMs });
    const needed = this.samples.filter((sample) => sample.lastIndex > minMatchIndex);
    this.samples = needed.length > SAMPLES_MAX ? needed.filter((_, at) => at % 2 === 0) : needed;
  }

  /** The lag of a follower that has the log up to `matchIndex`. */
  lagMs(matchIndex: number, nowMs: number): number {
    return nowMs - (this.samples.find((sample) => sample.lastIndex > matchIndex)?.atMs ?? nowMs);
  }
}
