/** Loads key names for scans: those of the engine's records, in their order, corrected by the changes that are not written yet. */

import type { Engine } from '../../../storage/engine/engine.js';
import { nextRows } from '../../../storage/engine/rows.js';
import { pushAll } from '../../../util/lists.js';
import {
  nameOf,
  parseRecordKey,
  positionOf,
  recordRangeEnd,
  recordRangeStart,
} from '../../model/key-encoding.js';
import { isBefore } from '../../model/position.js';
import type { ScanPosition, Walk } from '../../model/txn.js';
import { expiryOf } from '../pool/cached-record.js';
import { decodeRecord } from '../record-codec.js';
import type { SlotState } from '../slot-state.js';
import type { LoadedNames } from './scan-index.js';
import type { Found } from './scan-index-block.js';

/** The fewest keys that a load asks for, since most scans go on beyond their current page. */
const KEYS_LOADED = 500;
/** A walk begins anew after each load, and gets more each time, up to this many keys. */
const KEYS_LOADED_MAX = 32_000;

/** What a run keeps across its restarts after loads. */
export class RangeCache {
  /** Number of loads of names so far. */
  loads = 0;

  /** `announcedEntries` is how many entries of collections the run may read in one go: peers know that the node will be silent for so long. */
  constructor(public announcedEntries = 0) {}
}

/** A RangeCache as a view reads it. Without `announcedEntries` a run may read any number of entries. */
export type RunRanges = Partial<Readonly<RangeCache>>;

/** Loads the first names that a walk lacks, never splitting a position. The records' values, which may be large, are dropped at once. */
export async function loadRange(
  engine: Engine,
  state: SlotState,
  walk: Walk,
  ranges: RangeCache,
): Promise<void> {
  const { generation, stateId } = state;
  const count = Math.max(walk.count, Math.min(KEYS_LOADED * 2 ** ranges.loads++, KEYS_LOADED_MAX));
  const to = walk.isBackwards ? walk.to : state.endOfUnwritten(count, walk);
  const part = { ...walk, to, count };
  const loaded = await (walk.isBackwards ? pageBehind : pageBefore)(engine, stateId, part);
  // If a checkpoint ended or the state was replaced meanwhile, the rows may be stale: the run then faults again.
  if (stateId === state.stateId && generation === state.generation) state.addNames(loaded, walk);
}

async function pageBefore(engine: Engine, stateId: number, { from, to, count }: Walk): Promise<LoadedNames> {
  const end = to === undefined ? recordRangeEnd(stateId) : recordRangeStart(stateId, to);
  const cursor = engine.iterate({ from: recordRangeStart(stateId, from), to: end });
  const found = typeof from === 'string' ? foundName : foundHash;
  // One more than asked for shows whether there are more.
  const rows = await nextRows(cursor, count + 1, found);
  const isOnePosition = (): boolean => rows[0]!.position === rows.at(-1)!.position;
  let isAll = rows.length <= count;
  while (!isAll && isOnePosition()) {
    const more = await nextRows(cursor, 1, found);
    pushAll(rows, more);
    isAll = more.length === 0;
  }
  await cursor.close();
  if (isAll) return { from, to, rows };
  const next = rows.at(-1)!.position;
  return { from, to: next, rows: rows.filter((row) => isBefore(row.position, next)) };
}

/** Reads backwards, in a table by range, where no two keys share a position. */
async function pageBehind(engine: Engine, stateId: number, { from, to, count }: Walk): Promise<LoadedNames> {
  const end = to === undefined ? recordRangeEnd(stateId) : recordRangeStart(stateId, to);
  const cursor = engine.iterate({ from: recordRangeStart(stateId, from), to: end, isBackwards: true });
  const rows = await nextRows(cursor, count + 1, foundName);
  await cursor.close();
  const kept = rows.slice(0, count).reverse();
  return { from: rows.length > count ? kept[0]!.position : from, to, rows: kept };
}

function foundHash(bytes: Buffer, value: Buffer): Found {
  const { key, place } = parseRecordKey(bytes);
  return foundAt(positionOf(place), key, value);
}

function foundName(bytes: Buffer, value: Buffer): Found {
  const { key } = parseRecordKey(bytes);
  return foundAt(nameOf(key), key, value);
}

function foundAt(position: ScanPosition, key: Buffer, value: Buffer): Found {
  const record = decodeRecord(value);
  return { position, key, kind: record.kind, expireAtMs: expiryOf(record) };
}
