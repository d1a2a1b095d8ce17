/**
 * Loads ranges of the scan index, the in-memory cache of key names that serves SCAN
 * (`slot/state/scan/scan-index.ts`). A scan that reaches an uncached range throws a page fault, and restarts
 * after the load. Key names are read with the merged cursor.
 *
 * A key's *position* is its place in scan order: a number made of its hashes, which several keys may share,
 * or its name in a range-partitioned table (one that is sorted by key). A scan can resume only at a position,
 * so the keys of one position are always loaded together.
 */

import type { EngineRange } from '../../../storage/engine/engine.js';
import { parseRecordKey, recordRangeEnd, recordRangeStart } from '../../model/key-encoding.js';
import type { PageNeed, ScanPosition, ScanRange } from '../../model/txn.js';
import { type RowReader, readMerged } from '../buffer/merged-cursor.js';
import { RECORDS } from '../buffer/row-kinds.js';
import type { CachedRecord } from '../pool/cached-record.js';
import { mayLoadMuch, Restarts } from '../pool/restarts.js';
import { decodeRecordHead } from '../record-codec.js';
import type { SlotState } from '../slot-state.js';
import { scanPinName } from './scan-index.js';
import { type ScanEntry, scanEntryOf } from './scan-index-block.js';

/** Minimum number of keys per load, because most scans continue beyond their current page. */
const KEYS_LOADED_MIN = 500;
/**
 * A scan restarts after each load, and each load is twice as large as the previous one, up to this many keys.
 */
const KEYS_LOADED_MAX = 32_000;
/** A command that faults for records more often finds its keys one at a time. */
const RECORD_FAULTS_MAX = 3;

/** The state that a command keeps across its restarts after page faults. */
export class LoadProgress {
  /** Number of scan index loads so far. */
  loads = 0;
  /** See `View.taskResult`. */
  taskResult: unknown;
  recordFaults = 0;
  /** Set from the first fault that may load much, or after repeated faults for records, until the command completes. */
  restarts: Restarts | undefined;
  /** The bytes of pages that a read may load. Undefined for a logged command, which must complete. */
  readBytesMax: number | undefined;

  /**
   * `announcedEntries` is the number of collection entries that the command may read without yielding,
   * because the node has announced a corresponding stall to its peers.
   */
  constructor(public announcedEntries = 0) {}

  /** See `Restarts` for `owner` and `weight`. */
  onFault(needs: readonly PageNeed[], owner: object, weight: number): void {
    if (mayLoadMuch(needs) || (needs[0]?.kind === 'record' && ++this.recordFaults > RECORD_FAULTS_MAX))
      this.restarts ??= new Restarts(owner, weight);
  }
}

/**
 * A read-only view of `LoadProgress`. If `announcedEntries` is absent, the command may read any number of
 * entries.
 */
export type ReadonlyLoadProgress = Partial<Readonly<LoadProgress>>;

/** Loads the first part of a missing scan range. If a checkpoint interferes, the command faults again. */
export function loadScanRange(state: SlotState, scanRange: ScanRange, progress: LoadProgress): Promise<void> {
  const { order, scanIndex } = state;
  const { from, to, isBackwards } = scanRange;
  const count = Math.max(scanRange.count, Math.min(KEYS_LOADED_MIN * 2 ** progress.loads++, KEYS_LOADED_MAX));
  const reader: RowReader<CachedRecord, ScanEntry> = {
    kind: RECORDS,
    stored: (row, value) => {
      const { kind, expireAtMs } = decodeRecordHead(value);
      return { position: order.positionOfRow(row), key: parseRecordKey(row).key, kind, expireAtMs };
    },
    buffered: (cached) => scanEntryOf(cached, order.positionOf(cached)),
  };
  return readRecords(state, reader, { ...scanRange, count, headsOnly: true }, (rows, next) => {
    // Only range-partitioned tables are read backward, so `next` is then a name.
    const loaded = isBackwards
      ? { from: next === undefined ? from : `${next}\0`, to, rows: rows.reverse() }
      : { from, to: next ?? to, rows };
    scanIndex.add(loaded, scanPinName(scanRange));
  });
}

/** Like `readMerged`, for a range of positions. It never separates the keys that share a position. */
export async function readRecords<Entry extends { readonly position: ScanPosition }>(
  state: SlotState,
  reader: RowReader<CachedRecord, Entry>,
  range: ScanRange & Pick<EngineRange, 'headsOnly'>,
  onBatch: (entries: Entry[], next: ScanPosition | undefined) => void,
): Promise<void> {
  const { stateId, order } = state;
  const from = recordRangeStart(stateId, range.from);
  const to = range.to === undefined ? recordRangeEnd(stateId) : recordRangeStart(stateId, range.to);
  await readMerged(state, reader, { ...range, from, to }, (entries, nextRow) => {
    const next = nextRow && order.positionOfRow(nextRow);
    if (next === range.from) return readRecords(state, reader, { ...range, count: 2 * range.count }, onBatch);
    return onBatch(
      entries.filter(({ position }) => position !== next),
      next,
    );
  });
}
