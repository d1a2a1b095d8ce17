/**
 * Row access for the replica consistency check, which hashes a replica's data in steps of limited size. A row
 * is a key-value pair in the storage engine. The engine has the data only as of the last checkpoint, so this
 * file merges its rows with an *overlay* of the changes made since. It also defines how much of a step's byte
 * budget each row uses.
 */
import { isSparse } from '../../slot/state/values/sparse-pages.js';
import { concatenatedBytes } from '../../slot/tree/byte-list.js';
import { decodePage } from '../../slot/tree/page.js';
import type { Engine, EngineRange, EngineRow } from '../../storage/engine/engine.js';

export type Row = EngineRow;

/** The changes to a range of rows that are not checkpointed yet. */
export interface Overlay {
  /** The inserted and updated rows, in key order. */
  readonly rows: readonly Row[];
  /** Returns whether the engine's row with this key was replaced or deleted. */
  hides(key: Buffer): boolean;
}

export const NO_OVERLAY: Overlay = { rows: [], hides: () => false };

/**
 * Fixed overhead added to each row's size. Processing a small row takes about as long as hashing this many
 * bytes of a large one.
 */
export const ROW_COST_BYTES = 256;
/** Number of rows read from the engine at a time. The engine also limits the size of a batch in bytes. */
const READ_BATCH_ROWS = 256;

/** Returns how much of a step's budget a row uses. */
export function rowCost(key: Buffer, value: Buffer): number {
  return ROW_COST_BYTES + key.length + value.length;
}

/**
 * Returns the bytes to hash for a page, which is a row that holds part of a large value. In a sparse page,
 * missing bytes read as zeros, so trailing zeros do not change the meaning and are dropped.
 */
export function canonicalPage(page: number, encoded: Buffer): Buffer {
  const content = isSparse(page) ? decodePage(encoded) : undefined;
  if (content?.kind !== 'leaf') return encoded;
  const bytes = concatenatedBytes(content.strings);
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return bytes.subarray(0, end);
}

/**
 * Yields the rows of a range in key order, in batches. The reads bypass the buffer pool, so they evict
 * nothing.
 */
export async function* mergedRows(
  engine: Pick<Engine, 'iterate'>,
  range: EngineRange,
  { rows, hides }: Overlay,
): AsyncGenerator<readonly Row[]> {
  const iterator = engine.iterate(range);
  let at = 0;
  try {
    for (
      let engineRows = await iterator.next(READ_BATCH_ROWS);
      engineRows.length > 0;
      engineRows = await iterator.next(READ_BATCH_ROWS)
    ) {
      const batch: Row[] = [];
      for (const row of engineRows) {
        while (at < rows.length && rows[at]![0].compare(row[0]) <= 0) batch.push(rows[at++]!);
        if (!hides(row[0])) batch.push(row);
      }
      yield batch;
    }
  } finally {
    await iterator.close();
  }
  yield rows.slice(at);
}
