/**
 * Helpers for the properties that keys of all types share: the type name and the expiry. Used by command
 * handlers.
 *
 * Invariant: an expired record is never stored. As in Redis, a write that would store one deletes the key
 * instead, so that SCAN and DBSIZE never see it. Keys that expire later are removed by log entries
 * (`slot/state/expiry/active-expiry.ts`).
 */
import type { KeyHead, KeyRecord, Txn, View } from '../model/txn.js';

/** Returns the reply of TYPE for the record. */
export function typeName(record: KeyHead | undefined): KeyRecord['kind'] | 'none' {
  return record === undefined ? 'none' : record.kind;
}

/** Returns a copy of the record with a different expiry. */
export function withExpiry(record: KeyRecord, expireAtMs: number | undefined): KeyRecord {
  return { ...record, expireAtMs };
}

/** Returns true if a key with this expiry has expired at `nowMs`. */
export function hasExpired(expireAtMs: number | undefined, nowMs: number): boolean {
  return expireAtMs !== undefined && expireAtMs <= nowMs;
}

/**
 * Returns the earliest time at which the key or one of its hash fields expires, or Infinity if none has an
 * expiry.
 */
export function nextExpiryMs(view: View, key: Buffer): number {
  const record = view.head(key);
  const fieldExpiryMs = record?.kind === 'hash' ? view.fields(key).nextExpiryMs : undefined;
  return Math.min(record?.expireAtMs ?? Number.POSITIVE_INFINITY, fieldExpiryMs ?? Number.POSITIVE_INFINITY);
}

/** Stores the record, or deletes the key if the record has already expired. */
export function putUnlessExpired(txn: Txn, key: Buffer, record: KeyRecord, nowMs: number): void {
  if (hasExpired(record.expireAtMs, nowMs)) txn.delete(key);
  else txn.put(key, record);
}
