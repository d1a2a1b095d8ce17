/**
 * Storage layout for hash field expiry. A hash with expiring fields has three trees, and its record stores a
 * summary of their expiry times.
 *
 *   members   hash32 | name          -> value (as in any hash)
 *   expiries  hash32 | name          -> u64 time in ms (only for fields that have an expiry)
 *   byExpiry  u64 time in ms | name  -> empty (the same fields, ordered by expiry time)
 *
 * A hash without field expiries has only the first tree.
 *
 * `name` is the field name and `hash32` is its hash. Each tree is a sorted map, and `|` means concatenation.
 */
import type { FieldExpirySummary } from '../../model/value-body.js';
import type { EditableOrdered } from '../../model/value-handles.js';

export interface ExpiringTrees {
  readonly members: EditableOrdered;
  readonly expiries: EditableOrdered;
  readonly byExpiry: EditableOrdered;
}

export const EXPIRING_TREE_COUNT = 3;
export const TIME_BYTES = 8;

export function encodeTime(atMs: number): Buffer {
  const out = Buffer.allocUnsafe(TIME_BYTES);
  out.writeBigUInt64BE(BigInt(atMs));
  return out;
}

export function decodeTime(bytes: Buffer): number {
  return Number(bytes.readBigUInt64BE(0));
}

export function summarizeFieldExpiry({ members, byExpiry }: ExpiringTrees): FieldExpirySummary | undefined {
  const { count } = byExpiry;
  const first = byExpiry.at(0);
  if (first === undefined) return undefined;
  const lastMs = count === members.count ? decodeTime(byExpiry.at(count - 1)!.key) : undefined;
  return { firstMs: decodeTime(first.key), lastMs };
}
