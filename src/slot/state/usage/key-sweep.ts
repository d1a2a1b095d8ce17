/**
 * Lists a slot's keys with their sizes, one batch at a time, in order to measure the slot or to find keys to evict.
 * It bypasses the buffer pool, and does not read large strings or hashes from the value log.
 */

import { nameOfRecordKey } from '../../model/key-encoding.js';
import type { ScanPosition } from '../../model/txn.js';
import type { RowReader } from '../buffer/merged-cursor.js';
import { RECORDS } from '../buffer/row-kinds.js';
import type { CachedRecord } from '../pool/cached-record.js';
import { decodeKeyExpiry, decodeRecord, headRulesOutPages } from '../record-codec.js';
import { readRecords } from '../scan/scan-index-loader.js';
import type { SlotState } from '../slot-state.js';
import { keySize, type SweptKey, storedKeySize } from './key-size.js';

export interface SweptBatch {
  readonly keys: readonly SweptKey[];
  /** The position at which the next batch starts, or undefined at the end of the slot. */
  readonly next: ScanPosition | undefined;
}

/**
 * Reads about `count` keys. `onBatch` runs synchronously on the current state, including the changes that have not
 * been checkpointed. It is not called if a checkpoint or a state switch made the rows stale while they were read.
 */
export function sweepKeys(
  state: SlotState,
  from: ScanPosition,
  count: number,
  onBatch: (batch: SweptBatch) => void,
): Promise<void> {
  const { order } = state;
  const reader: RowReader<CachedRecord, SweptKey & { readonly position: ScanPosition }> = {
    kind: RECORDS,
    stored: (row, value, valueBytes = value.length) => {
      const name = nameOfRecordKey(row);
      const bytes = headRulesOutPages(value)
        ? storedKeySize(name, valueBytes)
        : keySize(name, decodeRecord(value));
      return { name, bytes, expireAtMs: decodeKeyExpiry(value), position: order.positionOfRow(row) };
    },
    buffered: (cached) => {
      const { name, record } = cached;
      const expireAtMs = typeof record === 'object' ? record.expireAtMs : undefined;
      return { name, bytes: keySize(name, record), expireAtMs, position: order.positionOf(cached) };
    },
  };
  const range = { from, count, headsOnly: 'ifEnough' } as const;
  return readRecords(state, reader, range, (keys, next) => onBatch({ keys, next }));
}
