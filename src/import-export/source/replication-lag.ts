/**
 * How far a copy is behind its master. Pure. The master's offset is read now and then; the copy is as old as the last reading that it
 * has reached.
 */
interface Look {
  readonly atMs: number;
  readonly offset: number;
}

/** An hour, with a reading a second. Beyond that every other one is dropped: older times are less exact. */
const LOOKS_MAX = 3600;
/** A little more than the time between two readings. */
const RECENT_MS = 2000;

export class Lag {
  private looks: Look[] = [];

  /** Starts anew, as the master's offset may belong to another history. */
  begin(offset: number, atMs: number): void {
    this.looks = [{ offset, atMs }];
  }

  look(offset: number, atMs: number): void {
    this.looks.push({ offset, atMs });
    if (this.looks.length > LOOKS_MAX) this.looks = this.looks.filter((_, place) => place % 2 === 0);
  }

  /** A time at which the master had not reached the offset yet: a second or so before it did. */
  timeBefore(offset: number, nowMs: number): number {
    const newest = this.looks.at(-1);
    if (newest === undefined || newest.offset < offset) return Math.max(newest?.atMs ?? 0, nowMs - RECENT_MS);
    const reached = this.looks.findIndex((look) => look.offset >= offset);
    return this.looks[Math.max(0, reached - 1)]!.atMs;
  }

  /** The master's newest offset; undefined when it was never read. */
  get newest(): number | undefined {
    return this.looks.at(-1)?.offset;
  }

  of(appliedOffset: number, nowMs: number): { readonly bytes: number; readonly seconds: number } {
    const newest = this.looks.at(-1);
    if (newest === undefined || newest.offset <= appliedOffset) return { bytes: 0, seconds: 0 };
    const reached = this.looks.findLast(({ offset }) => offset <= appliedOffset) ?? this.looks[0]!;
    return { bytes: newest.offset - appliedOffset, seconds: Math.max(0, nowMs - reached.atMs) / 1000 };
  }
}
