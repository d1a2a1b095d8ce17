/**
 * Loads ranges of the scan index, the in-memory cache of key names that serves SCAN
 * (`slot/state/scan/scan-index.ts`). A scan that reaches an uncached range throws a page fault, and restarts
 * after the load. Key names are read in order from the records in the storage engine, under the replica's key
 * prefix `stateId`, and are then merged with the changes that have not been checkpointed.
 *
 * A key's *position* is its place in scan order: a number made of its hashes, which several keys may share,
 * or its name in a range-partitioned table (one that is sorted by key). A scan can resume only at a position,
 * so the keys of one position are always loaded together.
 */

import type { Engine, EngineRange, EngineRow } from '../../../storage/engine/engine.js';
import { readNextRows } from '../../../storage/engine/rows.js';
import { pushAll } from '../../../util/lists.js';
import {
  hashPosition,
  parseRecordKey,
  recordRangeEnd,
  recordRangeStart,
  toKeyName,
} from '../../model/key-encoding.js';
import { isBefore } from '../../model/position.js';
import type { ScanPosition, ScanRange } from '../../model/txn.js';
import { decodeRecordHead } from '../record-codec.js';
import type { SlotState } from '../slot-state.js';
import type { LoadedRange } from './scan-index.js';
import type { ScanEntry } from './scan-index-block.js';

/** Minimum number of keys per load, because most scans continue beyond their current page. */
const KEYS_LOADED_MIN = 500;
/**
 * A scan restarts after each load, and each load is twice as large as the previous one, up to this many keys.
 */
const KEYS_LOADED_MAX = 32_000;

/** The state that a command keeps across its restarts after page faults. */
export class LoadProgress {
  /** Number of scan index loads so far. */
  loads = 0;
  /** See `View.taskResult`. */
  taskResult: unknown;

  /**
   * `announcedEntries` is the number of collection entries that the command may read without yielding,
   * because the node has announced a corresponding stall to its peers.
   */
  constructor(public announcedEntries = 0) {}
}

/**
 * A read-only view of `LoadProgress`. If `announcedEntries` is absent, the command may read any number of
 * entries.
 */
export type ReadonlyLoadProgress = Partial<Readonly<LoadProgress>>;

/**
 * Loads the first part of a missing scan range, without separating keys that share a position.
 */
export async function loadScanRange(
  engine: Engine,
  state: SlotState,
  scanRange: ScanRange,
  progress: LoadProgress,
): Promise<void> {
  const { engineVersion, stateId } = state;
  const count = Math.max(scanRange.count, Math.min(KEYS_LOADED_MIN * 2 ** progress.loads++, KEYS_LOADED_MAX));
  const to = scanRange.isBackwards ? scanRange.to : state.limitScanEnd(count, scanRange);
  const limitedRange = { ...scanRange, to, count };
  const loaded = await (scanRange.isBackwards ? readBackward : readForward)(engine, stateId, limitedRange);
  // If a checkpoint completed or the state was replaced during the read, the rows may be stale. They are
  // discarded, and the command faults again.
  if (stateId === state.stateId && engineVersion === state.engineVersion)
    state.addScanRange(loaded, scanRange);
}

function readForward(engine: Engine, stateId: number, range: ScanRange): Promise<LoadedRange> {
  const parseEntry = typeof range.from === 'string' ? parseNameOrderedEntry : parseHashOrderedEntry;
  return readRecordRows(engine, stateId, range, { headsOnly: true }, parseEntry);
}

/**
 * Reads about `count` keys. If the range has more, the result ends before the last position that was read,
 * because further keys may share it. If all keys read so far share one position, reading continues until
 * another position appears.
 */
export async function readRecordRows<Entry extends { readonly position: ScanPosition }>(
  engine: Engine,
  stateId: number,
  { from, to, count }: ScanRange,
  options: Pick<EngineRange, 'headsOnly' | 'isHeadEnough'>,
  parseEntry: (...row: EngineRow) => Entry,
): Promise<{ readonly from: ScanPosition; readonly to: ScanPosition | undefined; readonly rows: Entry[] }> {
  const end = to === undefined ? recordRangeEnd(stateId) : recordRangeStart(stateId, to);
  const cursor = engine.iterate({ from: recordRangeStart(stateId, from), to: end, ...options });
  // Read one extra row to detect whether there are more.
  const rows = await readNextRows(cursor, count + 1, parseEntry);
  const isOnePosition = (): boolean => rows[0]!.position === rows.at(-1)!.position;
  let isExhausted = rows.length <= count;
  while (!isExhausted && isOnePosition()) {
    const more = await readNextRows(cursor, 1, parseEntry);
    pushAll(rows, more);
    isExhausted = more.length === 0;
  }
  await cursor.close();
  if (isExhausted) return { from, to, rows };
  const next = rows.at(-1)!.position;
  return { from, to: next, rows: rows.filter((row) => isBefore(row.position, next)) };
}

/** Reads backward. Used only in range-partitioned tables, where no two keys share a position. */
async function readBackward(
  engine: Engine,
  stateId: number,
  { from, to, count }: ScanRange,
): Promise<LoadedRange> {
  const end = to === undefined ? recordRangeEnd(stateId) : recordRangeStart(stateId, to);
  const cursor = engine.iterate({
    from: recordRangeStart(stateId, from),
    to: end,
    headsOnly: true,
    isBackwards: true,
  });
  const rows = await readNextRows(cursor, count + 1, parseNameOrderedEntry);
  await cursor.close();
  const entries = rows.slice(0, count).reverse();
  return { from: rows.length > count ? entries[0]!.position : from, to, rows: entries };
}

function parseHashOrderedEntry(bytes: Buffer, value: Buffer): ScanEntry {
  const { key, hashes } = parseRecordKey(bytes);
  return toScanEntry(hashPosition(hashes), key, value);
}

function parseNameOrderedEntry(bytes: Buffer, value: Buffer): ScanEntry {
  const { key } = parseRecordKey(bytes);
  return toScanEntry(toKeyName(key), key, value);
}

function toScanEntry(position: ScanPosition, key: Buffer, value: Buffer): ScanEntry {
  const { kind, expireAtMs } = decodeRecordHead(value);
  return { position, key, kind, expireAtMs };
}
