/**
 * Lists a slot's keys with their sizes, one batch at a time, in order to measure the slot or to find keys to evict.
 * It bypasses the buffer pool, and does not read large strings or hashes from the value log.
 */
import type { Engine } from '../../../storage/engine/engine.js';
import { hashPosition, parseRecordKey, toKeyName } from '../../model/key-encoding.js';
import type { ScanPosition } from '../../model/txn.js';
import { decodeKeyExpiry, decodeRecord, headRulesOutPages } from '../record-codec.js';
import { readRecordRows } from '../scan/scan-index-loader.js';
import type { SlotState } from '../slot-state.js';
import { keySize, storedKeySize } from './key-size.js';

export interface SweptKey {
  readonly name: string;
  readonly bytes: number;
  /** The key's own expiry time, regardless of any that its fields have. */
  readonly expireAtMs: number | undefined;
}

export interface SweptBatch {
  readonly keys: readonly SweptKey[];
  /** The position at which the next batch starts, or undefined at the end of the slot. */
  readonly next: ScanPosition | undefined;
}

/**
 * Reads about `count` keys. `onBatch` runs synchronously on the current state, including the changes that have not
 * been checkpointed. It is not called if a checkpoint or a state switch made the rows stale while they were read.
 */
export async function sweepKeys(
  engine: Engine,
  state: SlotState,
  from: ScanPosition,
  count: number,
  onBatch: (batch: SweptBatch) => void,
): Promise<void> {
  const { engineVersion, stateId } = state;
  const range = { from, to: state.limitScanEnd(count, { from, count }), count };
  const parse = (row: Buffer, value: Buffer, valueBytes = value.length) =>
    parseRow(row, value, valueBytes, state.order.isByRange);
  const { rows, to } = await readRecordRows(
    engine,
    stateId,
    range,
    { isHeadEnough: headRulesOutPages },
    parse,
  );
  if (stateId !== state.stateId || engineVersion !== state.engineVersion) return;
  const keys = new Map<string, SweptKey>(rows.map((row) => [row.name, row]));
  for (const { name, record } of state.unwritten(from, to)) {
    const expireAtMs = typeof record === 'object' ? record.expireAtMs : undefined;
    if (record === undefined) keys.delete(name);
    else keys.set(name, { name, bytes: keySize(name, record), expireAtMs });
  }
  onBatch({ keys: [...keys.values()], next: to });
}

function parseRow(
  row: Buffer,
  value: Buffer,
  valueBytes: number,
  isByRange: boolean,
): SweptKey & { readonly position: ScanPosition } {
  const { key, hashes } = parseRecordKey(row);
  const name = toKeyName(key);
  const bytes = headRulesOutPages(value)
    ? storedKeySize(name, valueBytes)
    : keySize(name, decodeRecord(value));
  return {
    name,
    bytes,
    expireAtMs: decodeKeyExpiry(value),
    position: isByRange ? name : hashPosition(hashes),
  };
}
