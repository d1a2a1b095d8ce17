/** Loads key names for scans: those of the engine's records, in their order, corrected by the changes that are not written yet. */

import type { Engine } from '../../../storage/engine/engine.js';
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
import { expiryOf } from '../pool/cached-record.js';
import { decodeRecord } from '../record-codec.js';
import type { SlotState } from '../slot-state.js';
import type { LoadedRange } from './scan-index.js';
import type { ScanEntry } from './scan-index-block.js';

/** The fewest keys that a load asks for, since most scans go on beyond their current page. */
const KEYS_LOADED_MIN = 500;
/** A walk begins anew after each load, and gets more each time, up to this many keys. */
const KEYS_LOADED_MAX = 32_000;

/** What a run keeps across its restarts after loads. */
export class LoadProgress {
  /** Number of loads of names so far. */
  loads = 0;

  /** `announcedEntries` is how many entries of collections the run may read in one go: peers know that the node will be silent for so long. */
  constructor(public announcedEntries = 0) {}
}

/** A RangeCache as a view reads it. Without `announcedEntries` a run may read any number of entries. */
export type ReadonlyLoadProgress = Partial<Readonly<LoadProgress>>;

/** Loads the first names that a walk lacks, never splitting a position. The records' values, which may be large, are dropped at once. */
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
  // If a checkpoint ended or the state was replaced meanwhile, the rows may be stale: the run then faults again.
  if (stateId === state.stateId && engineVersion === state.engineVersion)
    state.addScanRange(loaded, scanRange);
}

async function readForward(
  engine: Engine,
  stateId: number,
  { from, to, count }: ScanRange,
): Promise<LoadedRange> {
  const end = to === undefined ? recordRangeEnd(stateId) : recordRangeStart(stateId, to);
  const cursor = engine.iterate({ from: recordRangeStart(stateId, from), to: end });
  const parseEntry = typeof from === 'string' ? parseNameOrderedEntry : parseHashOrderedEntry;
  // One more than asked for shows whether there are more.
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

/** Reads backwards, in a table by range, where no two keys share a position. */
async function readBackward(
  engine: Engine,
  stateId: number,
  { from, to, count }: ScanRange,
): Promise<LoadedRange> {
  const end = to === undefined ? recordRangeEnd(stateId) : recordRangeStart(stateId, to);
  const cursor = engine.iterate({ from: recordRangeStart(stateId, from), to: end, isBackwards: true });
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
  const record = decodeRecord(value);
  return { position, key, kind: record.kind, expireAtMs: expiryOf(record) };
}
