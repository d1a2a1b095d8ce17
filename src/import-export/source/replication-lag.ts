/**
 * Estimates how far a live import lags behind its master. The master's replication offset is sampled
 * periodically, and the lag in seconds is the age of the newest sample that the import has reached.
 */
interface OffsetSample {
  readonly atMs: number;
  readonly offset: number;
}

/**
 * One hour at one sample per second. Beyond this, every other sample is dropped, which makes older times less
 * precise.
 */
const SAMPLES_MAX = 3600;
/** Slightly more than the interval between two samples. */
const RECENT_MS = 2000;

export class ReplicationLag {
  private samples: OffsetSample[] = [];

  /**
   * Discards all samples, because after a full sync the master's offsets may belong to a different
   * replication history.
   */
  reset(offset: number, atMs: number): void {
    this.samples = [{ offset, atMs }];
  }

  addSample(offset: number, atMs: number): void {
    this.samples.push({ offset, atMs });
    if (this.samples.length > SAMPLES_MAX) this.samples = this.samples.filter((_, index) => index % 2 === 0);
  }

  /** Returns a time at which the master had not yet reached `offset`, about a second before it did. */
  timeBefore(offset: number, nowMs: number): number {
    const newest = this.samples.at(-1);
    if (newest === undefined || newest.offset < offset) return Math.max(newest?.atMs ?? 0, nowMs - RECENT_MS);
    const reached = this.samples.findIndex((sample) => sample.offset >= offset);
    return this.samples[Math.max(0, reached - 1)]!.atMs;
  }

  /** The master's most recently sampled offset, or undefined if there is no sample. */
  get newest(): number | undefined {
    return this.samples.at(-1)?.offset;
  }

  measure(appliedOffset: number, nowMs: number): { readonly bytes: number; readonly seconds: number } {
    const newest = this.samples.at(-1);
    if (newest === undefined || newest.offset <= appliedOffset) return { bytes: 0, seconds: 0 };
    const reached = this.samples.findLast(({ offset }) => offset <= appliedOffset) ?? this.samples[0]!;
    return { bytes: newest.offset - appliedOffset, seconds: Math.max(0, nowMs - reached.atMs) / 1000 };
  }
}
