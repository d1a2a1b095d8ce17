/**
 * How far a copy is behind its master. Pure. The master's offset is read now and then; the copy is as old as the last reading that it
 * has reached.
 */
interface OffsetSample {
  readonly atMs: number;
  readonly offset: number;
}

/** An hour, with a reading a second. Beyond that every other one is dropped: older times are less exact. */
const SAMPLES_MAX = 3600;
/** A little more than the time between two readings. */
const RECENT_MS = 2000;

export class ReplicationLag {
  private samples: OffsetSample[] = [];

  /** Starts anew, as the master's offset may belong to another history. */
  reset(offset: number, atMs: number): void {
    this.samples = [{ offset, atMs }];
  }

  addSample(offset: number, atMs: number): void {
    this.samples.push({ offset, atMs });
    if (this.samples.length > SAMPLES_MAX) this.samples = this.samples.filter((_, index) => index % 2 === 0);
  }

  /** A time at which the master had not reached the offset yet: a second or so before it did. */
  timeBefore(offset: number, nowMs: number): number {
    const newest = this.samples.at(-1);
    if (newest === undefined || newest.offset < offset) return Math.max(newest?.atMs ?? 0, nowMs - RECENT_MS);
    const reached = this.samples.findIndex((sample) => sample.offset >= offset);
    return this.samples[Math.max(0, reached - 1)]!.atMs;
  }

  /** The master's newest offset; undefined when it was never read. */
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
