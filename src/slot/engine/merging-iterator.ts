/**
 * An iterator that presents several storage engine ranges as one sorted range, for
 * `slot/engine/range-mapped-engine.ts`.
 *
 * Every engine key starts with a four-byte *state id*, which identifies the replica's data that the row (a
 * key-value pair) was written for. A split or merge transfers rows to another replica without rewriting them,
 * so one replica's rows can be spread over several state ids. Callers still expect a single range under the
 * replica's own id. This iterator reads the stored ranges, and converts each key to its *logical key*: the
 * same key with the replica's own state id.
 *
 * `MergingIterator` concatenates its sources, which the caller passes in iteration order.
 * It merges the ranges within one source, each of which a `Cursor` buffers and filters.
 */
import type { Engine, EngineIterator, EngineRange, EngineRow } from '../../storage/engine/engine.js';

export interface Source {
  /**
   * The ranges that make up one consecutive part of the result. There are several if the rows under different
   * state ids interleave, as those of the expiry index do, which is sorted by time. They are merged by key,
   * ignoring the state id.
   */
  readonly ranges: readonly EngineRange[];
  /**
   * One filter per range, which drops the rows that belong to another replica. If absent, all rows are
   * returned.
   */
  readonly filters?: readonly ((key: Buffer) => boolean)[];
}

export class MergingIterator implements EngineIterator {
  /**
   * All iterators are created up front, because `engine` may be a point-in-time view. Such a view saves the
   * old values of overwritten rows only in the ranges that it knows about.
   */
  private readonly sources: readonly (readonly Cursor[])[];
  /** Index of the source that is being read. */
  private at = 0;
  private readonly direction: number;

  constructor(
    engine: Pick<Engine, 'iterate'>,
    sources: readonly Source[],
    toLogicalKey: (key: Buffer) => Buffer,
  ) {
    this.direction = sources[0]?.ranges[0]?.isBackwards ? -1 : 1;
    this.sources = sources.map(({ ranges, filters }) =>
      ranges.map((range, i) => new Cursor(engine.iterate(range), filters?.[i], toLogicalKey)),
    );
  }

  async next(count: number): Promise<readonly EngineRow[]> {
    for (; this.at < this.sources.length; this.at++) {
      const cursors: Cursor[] = [];
      for (const cursor of this.sources[this.at]!) if (await cursor.fill(count)) cursors.push(cursor);
      if (cursors.length > 0) return this.merge(cursors, count);
    }
    return [];
  }

  async close(): Promise<void> {
    await Promise.all(this.sources.flat().map(({ iterator }) => iterator.close()));
  }

  /** Stops as soon as a cursor runs out of rows, rather than wait for the engine. */
  private merge(cursors: readonly Cursor[], count: number): readonly EngineRow[] {
    const merged: EngineRow[] = [];
    for (;;) {
      const { rows } = cursors.reduce((a, b) => (this.direction * a.nextKey.compare(b.nextKey) < 0 ? a : b));
      if (merged.push(rows.pop()!) >= count || rows.length === 0) return merged;
    }
  }
}

/** A filter may drop most rows, so at least this many are read at a time. */
const FILTERED_ROWS_MIN = 100;

class Cursor {
  /** The buffered rows, with the next one last. */
  readonly rows: EngineRow[] = [];
  private isExhausted = false;

  constructor(
    readonly iterator: EngineIterator,
    private readonly filter: ((key: Buffer) => boolean) | undefined,
    private readonly toLogicalKey: (key: Buffer) => Buffer,
  ) {}

  get nextKey(): Buffer {
    return this.rows.at(-1)![0];
  }

  /** Reads until a row is buffered. Returns false at the end of the range. */
  async fill(count: number): Promise<boolean> {
    while (this.rows.length === 0 && !this.isExhausted) {
      const step = await this.iterator.next(this.filter ? Math.max(count, FILTERED_ROWS_MIN) : count);
      this.isExhausted = step.length === 0;
      for (const [key, ...rest] of step.toReversed())
        if (this.filter?.(key) !== false) this.rows.push([this.toLogicalKey(key), ...rest]);
    }
    return !this.isExhausted;
  }
}
