/**
 * The trees of a hash whose fields expire, and the summary of their times that its record keeps.
 *
 *   members   hash32 | name           -> value, as of any hash
 *   expiries  hash32 | name           -> u64 time in ms; a field that isn't here never expires
 *   deaths    u64 time in ms | name   -> nothing: the same in the order in which they expire
 *
 * A hash without expiries has only the first tree.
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
