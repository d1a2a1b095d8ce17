/**
 * The trees of a hash whose fields expire, and the summary of their times that its record keeps.
 *
 *   members   hash32 | name           -> value, as of any hash
 *   expiries  hash32 | name           -> u64 time in ms; a field that isn't here never expires
 *   deaths    u64 time in ms | name   -> nothing: the same in the order in which they expire
 *
 * A hash without expiries has only the first tree.
 */
import type { FieldTimes } from '../../model/value-body.js';
import type { EditableOrdered } from '../../model/value-handles.js';

export interface ExpiringTrees {
  readonly members: EditableOrdered;
  readonly expiries: EditableOrdered;
  readonly deaths: EditableOrdered;
}

export const EXPIRING_TREES = 3;
export const TIME_BYTES = 8;

export function timeBytes(atMs: number): Buffer {
  const out = Buffer.allocUnsafe(TIME_BYTES);
  out.writeBigUInt64BE(BigInt(atMs));
  return out;
}

export function timeIn(bytes: Buffer): number {
  return Number(bytes.readBigUInt64BE(0));
}

export function fieldTimes({ members, deaths }: ExpiringTrees): FieldTimes | undefined {
  const { count } = deaths;
  const first = deaths.at(0);
  if (first === undefined) return undefined;
  const lastMs = count === members.count ? timeIn(deaths.at(count - 1)!.key) : undefined;
  return { firstMs: timeIn(first.key), lastMs };
}
