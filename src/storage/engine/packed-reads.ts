/** Reads whose results are packed (`storage/engine/packed-batch.ts`), and their conversion to those of an `Engine`. */
import type { Engine, EngineIterator, EngineRange, EngineRow, ReadOptions } from './engine.js';
import { isDeletedAt, keyAt, PackedBatch, type Slabs, valueAt } from './packed-batch.js';
import { rangeAfter } from './rows.js';

export interface PackedStep<Rows = readonly Uint8Array[]> {
  readonly rows: Rows;
  /** The third element of each `EngineRow`. It is empty unless the range has `headsOnly: 'ifEnough'`. */
  readonly valueBytes: readonly (number | undefined)[];
  readonly isLast: boolean;
}

/** The caller owns the resulting slabs. */
export interface PackingEngine extends Engine {
  /** Like `getMany`, with one row for each value. A missing value is a deletion. */
  getPacked(keys: readonly Buffer[], options?: ReadOptions): Promise<Slabs>;
  readPacked(range: EngineRange, count: number): Promise<PackedStep<Slabs>>;
}

export function isReadFull(rows: Slabs, options: ReadOptions | undefined): boolean {
  return options?.bytesMax !== undefined && rows.bytes > options.bytesMax;
}

export function unpackValues(rows: readonly Uint8Array[]): (Buffer | undefined)[] {
  const values: (Buffer | undefined)[] = [];
  for (const row = new PackedBatch(rows).cursor(); row.advance();)
    values.push(isDeletedAt(row.slab, row.at) ? undefined : valueAt(row.slab, row.at));
  return values;
}

export function iteratePacked(
  range: EngineRange,
  readStep: (range: EngineRange, count: number) => Promise<PackedStep>,
): EngineIterator {
  let unread: EngineRange | undefined = range;
  return {
    next: async (count) => {
      if (unread === undefined) return [];
      const step = await readStep(unread, count);
      const rows = unpackRows(step);
      unread = step.isLast || rows.length === 0 ? undefined : rangeAfter(range, rows.at(-1)![0]);
      return rows;
    },
    close: async () => {
      unread = undefined;
    },
  };
}

function unpackRows(step: PackedStep): EngineRow[] {
  const rows: EngineRow[] = [];
  for (const row = new PackedBatch(step.rows).cursor(); row.advance();) {
    const key = keyAt(row.slab, row.at);
    const value = valueAt(row.slab, row.at);
    const valueBytes = step.valueBytes.length === 0 ? undefined : step.valueBytes[rows.length];
    rows.push(valueBytes === undefined ? [key, value] : [key, value, valueBytes]);
  }
  return rows;
}
