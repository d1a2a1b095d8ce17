/**
 * What every type's handlers share about a key as a whole: its type's name and its expiry.
 *
 * Invariant: a record that has expired is never put. A write that would leave one deletes the key instead, as Redis
 * does, so that an expired key is never seen in SCAN or DBSIZE on the way to its removal.
 * Left out: the removal of expired keys (the log does that, see expiry), and anything about a type's own value.
 */
import type { KeyRecord, Txn, View } from '../model/txn.js';

/** What TYPE answers for the key. */
export function typeName(record: KeyRecord | undefined): KeyRecord['kind'] | 'none' {
  return record === undefined ? 'none' : record.kind;
}

/** The same value with another expiry. */
export function withExpiry(record: KeyRecord, expireAtMs: number | undefined): KeyRecord {
  return { ...record, expireAtMs };
}

/** Whether a key with this expiry has expired at `nowMs`. */
export function hasExpired(expireAtMs: number | undefined, nowMs: number): boolean {
  return expireAtMs !== undefined && expireAtMs <= nowMs;
}

/** When the key or the first of its fields expires; Infinity when none does. */
export function nextExpiryMs(view: View, key: Buffer): number {
  const record = view.get(key);
  const fieldExpiryMs = record?.kind === 'hash' ? view.fields(key).nextExpiryMs : undefined;
  return Math.min(record?.expireAtMs ?? Number.POSITIVE_INFINITY, fieldExpiryMs ?? Number.POSITIVE_INFINITY);
}

/** Puts the record, or removes the key when the record has expired already. */
export function putUnlessExpired(txn: Txn, key: Buffer, record: KeyRecord, nowMs: number): void {
  if (hasExpired(record.expireAtMs, nowMs)) txn.delete(key);
  else txn.put(key, record);
}
