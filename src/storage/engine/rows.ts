/**
 * Helpers for reading a given number of rows from a storage engine iterator.
 *
 * A short step does not mean that an iterator has reached its end (see `EngineIterator.next`), so these
 * functions keep reading until they have enough rows or the range is exhausted.
 */

import {
  type Engine,
  type EngineIterator,
  type EngineRange,
  type EngineRow,
  type InlineRead,
  NOT_READY,
  type ReadOptions,
} from './engine.js';

/** Maximum number of rows requested in one step. */
const STEP_ROWS = 1000;

const ZERO = Buffer.from([0]);

/** Calls `Engine.getNow`, if the engine has it. */
export function getNow(engine: Pick<Engine, 'getNow'>, key: Buffer, options?: ReadOptions): InlineRead {
  return engine.getNow === undefined ? NOT_READY : engine.getNow(key, options);
}

/** Like `getNow`, but leaves errors to the read that follows `NOT_READY`. */
export function tryGetNow(engine: Pick<Engine, 'getNow'>, key: Buffer, options?: ReadOptions): InlineRead {
  try {
    return getNow(engine, key, options);
  } catch {
    return NOT_READY;
  }
}

/** Yields the values of the keys in order, about `bytesMax` at a time. Each part may see later writes. */
export async function* getInParts(
  engine: Pick<Engine, 'getMany'>,
  keys: readonly Buffer[],
  options: ReadOptions & { readonly bytesMax: number },
): AsyncGenerator<readonly (Buffer | undefined)[]> {
  for (let at = 0, count = keys.length; at < keys.length;) {
    const values = await engine.getMany(keys.slice(at, at + count), options);
    at += values.length;
    // The keys that the engine omits are looked up in vain.
    count = 2 * values.length;
    yield values;
  }
}

/** Returns the smallest key that is greater than `key`. */
export function keyAfter(key: Buffer): Buffer {
  return Buffer.concat([key, ZERO]);
}

export function rangesOverlap(a: EngineRange, b: EngineRange): boolean {
  return Buffer.compare(a.from, b.to) < 0 && Buffer.compare(b.from, a.to) < 0;
}

/** Returns the part of the range that an iterator still has to read after it has returned `key`. */
export function rangeAfter(range: EngineRange, key: Buffer): EngineRange {
  return range.isBackwards ? { ...range, to: Buffer.from(key) } : { ...range, from: keyAfter(key) };
}

/**
 * Returns the next `count` rows, each transformed by `mapRow`. Returns fewer only at the end of the range.
 */
export async function readNextRows<Row>(
  cursor: EngineIterator,
  count: number,
  mapRow: (key: Buffer, value: Buffer, valueBytes?: number) => Row,
): Promise<Row[]> {
  const rows: Row[] = [];
  while (rows.length < count) {
    const step = await cursor.next(Math.min(STEP_ROWS, count - rows.length));
    if (step.length === 0) break;
    for (const [key, value, valueBytes] of step) rows.push(mapRow(key, value, valueBytes));
  }
  return rows;
}

/** Yields the steps of an iterator, and closes it. */
export async function* readSteps(
  cursor: EngineIterator,
  count: number,
): AsyncGenerator<readonly EngineRow[]> {
  try {
    for (let rows = await cursor.next(count); rows.length > 0; rows = await cursor.next(count)) yield rows;
  } finally {
    await cursor.close();
  }
}

/** Returns the first `count` rows of a range, or all of them if there are fewer. */
export async function readFirstRows<Row>(
  engine: Pick<Engine, 'iterate'>,
  range: EngineRange,
  count: number,
  mapRow: (key: Buffer, value: Buffer) => Row,
): Promise<Row[]> {
  const cursor = engine.iterate(range);
  try {
    return await readNextRows(cursor, count, mapRow);
  } finally {
    await cursor.close();
  }
}

/** Yields the keys of a range, one step at a time. The caller may abandon it, because an iterator holds nothing between steps. */
export async function* keysInSteps(
  engine: Engine,
  range: EngineRange,
): AsyncGenerator<readonly Buffer[], void> {
  const cursor = engine.iterate({ ...range, keysOnly: true });
  for (let rows = await cursor.next(STEP_ROWS); rows.length > 0; rows = await cursor.next(STEP_ROWS))
    yield rows.map(([key]) => key);
  await cursor.close();
}

export function readAllRows(
  engine: Engine,
  range: EngineRange,
): Promise<(readonly [key: Buffer, value: Buffer])[]> {
  return readFirstRows(engine, range, Number.POSITIVE_INFINITY, (key, value) => [key, value] as const);
}

export type KeyedItem<Item> = readonly [key: Buffer, item: Item, valueBytes?: number];

/** Applies changes to rows. Both are in iteration order, and a change without an item is a deletion. */
export function overlay<Item>(
  rows: readonly KeyedItem<Item>[],
  changes: readonly KeyedItem<Item | undefined>[],
  isBackwards = false,
): KeyedItem<Item>[] {
  const merged: KeyedItem<Item>[] = [];
  const compareAt = (place: number, key: Buffer): number =>
    (isBackwards ? -1 : 1) * rows[place]![0].compare(key);
  // If changes are rare, one comparison passes many rows.
  const stride = Math.floor(Math.sqrt(rows.length / changes.length));
  let at = 0;
  for (const change of changes) {
    while (stride > 1 && at + stride < rows.length && compareAt(at + stride, change[0]) <= 0)
      for (const end = at + stride; at < end; at++) merged.push(rows[at]!);
    for (; at < rows.length; at++) {
      const order = compareAt(at, change[0]);
      if (order > 0) break;
      if (order !== 0) merged.push(rows[at]!);
    }
    if (change[1] !== undefined) merged.push(change as KeyedItem<Item>);
  }
  return merged.concat(rows.slice(at));
}
