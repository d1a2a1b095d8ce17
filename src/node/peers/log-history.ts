/**
 * Records when a leader's log reached each index, so that a follower's replication lag can be expressed as
 * time: the age of the oldest entry that the follower is missing. An entry count would be misleading, because
 * a thousand entries may be an instant in a busy slot, while one entry may be a day in an idle slot.
 */

/**
 * Maximum number of samples for one log. Beyond this, every second sample is dropped, which underestimates
 * long lags but never the longest.
 */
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

  /**
   * Records the log's last index, and drops the samples up to `minMatchIndex`, which every follower has
   * reached.
   */
  record(lastIndex: number, minMatchIndex: number, nowMs: number): void {
    if (lastIndex > (this.samples.at(-1)?.lastIndex ?? 0)) this.samples.push({ lastIndex, atMs: nowMs });
    const needed = this.samples.filter((sample) => sample.lastIndex > minMatchIndex);
    this.samples = needed.length > SAMPLES_MAX ? needed.filter((_, at) => at % 2 === 0) : needed;
  }

  /** Returns the lag of a follower whose log matches the leader's up to `matchIndex`. */
  lagMs(matchIndex: number, nowMs: number): number {
    return nowMs - (this.samples.find((sample) => sample.lastIndex > matchIndex)?.atMs ?? nowMs);
  }
}
