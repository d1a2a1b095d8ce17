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
 * `MergingIterator` concatenates its sources, which the caller passes in iteration order. `SourceIterator`
 * does a k-way merge of the ranges within one source, and `Cursor` buffers and filters one range.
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

type Row = EngineRow;

/** Number of rows to read from a range at a time when merging. */
const ROWS_PER_READ = 100;

export class MergingIterator implements EngineIterator {
  /**
   * All iterators are created up front, because `engine` may be a point-in-time view. Such a view saves the
   * old values of overwritten rows only in the ranges that it knows about.
   */
  private readonly sources: readonly SourceIterator[];
  /** Index of the source that is being read. */
  private at = 0;

  constructor(
    engine: Pick<Engine, 'iterate'>,
    sources: readonly Source[],
    private readonly toLogicalKey: (key: Buffer) => Buffer,
  ) {
    this.sources = sources.map((source) => new SourceIterator(engine, source));
  }

  async next(count: number): Promise<readonly Row[]> {
    for (; this.at < this.sources.length; this.at++) {
      const rows = await this.sources[this.at]!.next(count);
      if (rows.length > 0) return rows.map(([key, ...rest]) => [this.toLogicalKey(key), ...rest]);
    }
    return [];
  }

  async close(): Promise<void> {
    await Promise.all(this.sources.map((source) => source.close()));
  }
}

class SourceIterator {
  private readonly cursors: readonly Cursor[];

  private readonly isBackwards: boolean;

  constructor(engine: Pick<Engine, 'iterate'>, { ranges, filters }: Source) {
    this.cursors = ranges.map((range, i) => new Cursor(engine.iterate(range), filters?.[i]));
    this.isBackwards = ranges[0]?.isBackwards === true;
  }

  /**
   * Returns the next rows. The result is empty only at the end. A single range needs no merge. Otherwise each
   * step takes the smallest of the cursors' first rows, or the largest when iterating backward.
   */
  async next(count: number): Promise<readonly Row[]> {
    const [first] = this.cursors;
    if (this.cursors.length === 1) return first!.take(count);
    const rows: Row[] = [];
    while (rows.length < count) {
      // Return the rows found so far rather than wait for the engine.
      if (rows.length > 0 && this.cursors.some(({ needsFill }) => needsFill)) break;
      for (const cursor of this.cursors) await cursor.fill();
      const heads = this.cursors.filter(({ head }) => head !== undefined).sort(compareHeads);
      const next = this.isBackwards ? heads.at(-1) : heads[0];
      if (next === undefined) break;
      rows.push(next.shift());
    }
    return rows;
  }

  async close(): Promise<void> {
    await Promise.all(this.cursors.map((cursor) => cursor.close()));
  }
}

class Cursor {
  private rows: readonly Row[] = [];
  private at = 0;
  private isExhausted = false;

  constructor(
    private readonly cursor: EngineIterator,
    private readonly filter: ((key: Buffer) => boolean) | undefined,
  ) {}

  /** True if no row is buffered and there may be more to read. */
  get needsFill(): boolean {
    return this.head === undefined && !this.isExhausted;
  }

  get head(): Row | undefined {
    return this.rows[this.at];
  }

  shift(): Row {
    return this.rows[this.at++]!;
  }

  /** Reads until a row is buffered or the range is exhausted. */
  async fill(count = ROWS_PER_READ): Promise<void> {
    while (this.needsFill) {
      const rows = await this.cursor.next(count);
      this.isExhausted = rows.length === 0;
      this.rows = this.filter === undefined ? rows : rows.filter(([key]) => this.filter!(key));
      this.at = 0;
    }
  }

  async take(count: number): Promise<readonly Row[]> {
    await this.fill(count);
    const { rows } = this;
    this.rows = [];
    this.at = 0;
    return rows;
  }

  close(): Promise<void> {
    return this.cursor.close();
  }
}

function compareHeads(a: Cursor, b: Cursor): number {
  return Buffer.compare(a.head![0].subarray(4), b.head![0].subarray(4));
}
