/**
 * Chooses the split key for a slot (shard) of a range-partitioned table, whose keys are assigned to slots by
 * name rather than by hash. The key is normally the midpoint of the slot's data on disk. If writes go to only
 * one end of the slot, as with ascending keys, the split key is at that end, so the old slot gets no more
 * writes and the new slot gets the new keys.
 */

import {
  parseRecordKey,
  recordRangeEnd,
  recordRangeStart,
  toKeyName,
} from '../../slot/model/key-encoding.js';
import { maxPosition, minPosition, SPLIT_KEY_BYTES_MAX } from '../../slot/model/position.js';
import type { SlotState } from '../../slot/state/slot-state.js';
import type { Engine, EngineRange } from '../../storage/engine/engine.js';
import { readFirstRows, readSteps } from '../../storage/engine/rows.js';
import { toLatin1 } from '../../util/bytes.js';

/**
 * Below this size, the data may still be in LevelDB's memtable, where its size cannot be estimated. Keys are
 * counted instead.
 */
const MEASURABLE_BYTES = 32 * 1024 * 1024;
/** Maximum number of keys to scan when looking for the middle key. */
const SCANNED_KEYS_MAX = 100_000;
const SCAN_BATCH_KEYS = 1000;
/** Maximum number of steps in the binary search between two key names. A good split key needs fewer. */
const SEARCH_STEPS_MAX = 64;
/** Number of bytes of a key name that one search step treats as a number. */
const PREFIX_BYTES = 6;
/** The search ends when the two halves differ by less than this fraction of the slot's size. */
const BALANCE_TOLERANCE = 1 / 32;

type RowSource = Pick<Engine, 'iterate' | 'approximateSize'>;

/**
 * Returns the key name at which to split the slot, or undefined if there is currently no good split key. It
 * finds the middle of the slot's records (one engine row per key, under the prefix `stateId`), by size for a
 * large slot and by count for a small one. It then clamps the result to between the 10th and 90th percentiles
 * of a sample of the written keys.
 */
export async function computeSplitKey(
  engine: RowSource,
  { stateId, keys, order, ownership }: Pick<SlotState, 'stateId' | 'keys' | 'order' | 'ownership'>,
): Promise<string | undefined> {
  const allRecords = {
    from: recordRangeStart(stateId, ''),
    to: recordRangeEnd(stateId),
    keysOnly: true,
  } as const;
  const bytes = (await engine.approximateSize?.(allRecords)) ?? 0;
  const isMeasured = bytes >= MEASURABLE_BYTES;
  const middle = await (isMeasured
    ? middleByBytes(engine, stateId, allRecords, bytes)
    : middleByCount(engine, allRecords, keys));
  if (middle === undefined) return undefined;
  const [low, high] = order.writeSampler?.percentileRange(
    ownership.currentInterval ?? order.tableInterval,
  ) ?? [middle, middle];
  // A prefix of a key name is also a valid split key.
  return (minPosition(maxPosition(middle, low), high) as string).slice(0, SPLIT_KEY_BYTES_MAX);
}

async function middleByCount(
  engine: RowSource,
  allRecords: EngineRange,
  keys: number,
): Promise<string | undefined> {
  let remaining = keys >>> 1;
  if (remaining === 0 || remaining > SCANNED_KEYS_MAX) return undefined;
  for await (const rows of readSteps(engine.iterate(allRecords), SCAN_BATCH_KEYS)) {
    if (remaining < rows.length) return nameOfRow(rows[remaining]![0]);
    remaining -= rows.length;
  }
  return undefined;
}

/**
 * Finds the key that halves the slot's bytes, by a binary search between its first and last key names that
 * uses the engine's size estimates.
 */
async function middleByBytes(
  engine: RowSource,
  stateId: number,
  allRecords: EngineRange,
  bytes: number,
): Promise<string | undefined> {
  const ends = [allRecords, { ...allRecords, isBackwards: true } as const].map((range) =>
    readFirstRows(engine, range, 1, nameOfRow),
  );
  let [low, high] = (await Promise.all(ends)).map(([name]) => name);
  if (low === undefined || high === undefined || engine.approximateSize === undefined) return undefined;
  let nearest = low;
  for (let step = 0; step < SEARCH_STEPS_MAX && low < high; step++) {
    const midpoint = midpointName(low, high);
    if (midpoint === undefined) break;
    nearest = midpoint;
    const bytesBefore = await engine.approximateSize({
      from: allRecords.from,
      to: recordRangeStart(stateId, midpoint),
    });
    if (bytesBefore * 2 < bytes) low = midpoint;
    else high = midpoint;
    if (Math.abs(bytesBefore * 2 - bytes) < bytes * BALANCE_TOLERANCE) break;
  }
  // Return the name of an existing key rather than the computed midpoint.
  const from = recordRangeStart(stateId, nearest);
  const [first] = await readFirstRows(engine, { ...allRecords, from }, 1, nameOfRow);
  return first;
}

function nameOfRow(row: Buffer): string {
  return toKeyName(parseRecordKey(row).key);
}

/** Returns a name halfway between two names, or undefined if they are too close together. */
function midpointName(low: string, high: string): string | undefined {
  let at = 0;
  while (low[at] === high[at]) at++;
  const [lowValue, highValue] = [low, high].map((name) => readPrefixAsNumber(name, at)) as [number, number];
  const middle = Math.floor((lowValue + highValue) / 2);
  if (middle === lowValue) return undefined;
  const digits = Buffer.alloc(PREFIX_BYTES);
  digits.writeUIntBE(middle, 0, PREFIX_BYTES);
  return low.slice(0, at) + toLatin1(digits);
}

function readPrefixAsNumber(name: string, at: number): number {
  const digits = Buffer.alloc(PREFIX_BYTES);
  digits.write(name.slice(at, at + PREFIX_BYTES), 'latin1');
  return digits.readUIntBE(0, PREFIX_BYTES);
}
