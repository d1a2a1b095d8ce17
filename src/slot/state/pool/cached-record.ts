/**
 * One key in memory, and what it costs.
 */
import { copyIfSmallSlice, fromLatin1, toLatin1 } from '../../../util/bytes.js';
import { fromKeyName, hashPosition, type KeyHashes, keyHashesOf } from '../../model/key-encoding.js';
import type { BytesRecord, CollectionRecord, KeyRecord, RowsRecord, StringRecord } from '../../model/txn.js';
import { bodyBytes, fieldExpiryOf, type Generation, PAGED_BYTES } from '../../model/value-body.js';

/** A new version of a key is a new cached record; only what is derived or learned later is filled in. */
export interface CachedRecord {
  /** The key as a latin1 string: the name under which maps hold it. Memory has no other copy. */
  readonly name: string;
  /** Undefined when the key is known not to exist. */
  readonly record: CompactRecord | undefined;
  /** The key's hash slot; `HASH_UNKNOWN` until `hashSlotOf` is first asked for it. In a table by range it is always 0. */
  hash14: number;
  /** The key's 32-bit hash, known when `hash14` is. It is kept as a signed number: V8 makes no object of its own for that. */
  hash32: number;
  /** The expiry that the engine's index holds for this key, to be taken out when it changes. */
  storedExpireAtMs: number | undefined;
  /** Its index in the list of dirty records that it was added to (dirty-records.ts). */
  dirtyIndex: number | undefined;
}

/**
 * A record as memory keeps it. A small string is a JavaScript string of one character a byte, since a Buffer costs several hundred bytes
 * and garbage collection time, whatever it holds. Without an expiry, as for most keys, the record is just that string, which saves an
 * object. The empty string is a record too: compare with undefined.
 */
export type CompactRecord = string | CompactString | StringRecord | CollectionRecord | RecordWithHead;

type RecordWithHead = RowsRecord | BytesRecord;

export interface CompactString {
  readonly kind: 'text';
  readonly text: string;
  readonly expireAtMs: number;
}

/** Longer texts are Buffers: copying them at every read would cost more, and Buffers, unlike strings, are not in the heap, which has a bound. */
const TEXT_BYTES_MAX = 256;

export function toCompactRecord(record: KeyRecord): CompactRecord {
  if (record.kind !== 'string' || !Buffer.isBuffer(record.value)) return record;
  const { value, expireAtMs } = record;
  if (value.length <= TEXT_BYTES_MAX) {
    const text = toLatin1(value);
    return expireAtMs === undefined ? text : { kind: 'text', text, expireAtMs };
  }
  const ownedValue = copyIfSmallSlice(value);
  return ownedValue === value ? record : { ...record, value: ownedValue };
}

/** The opposite of `keep`: the record in the form that handlers use. */
export function toKeyRecord(record: CompactRecord): KeyRecord {
  const text = shortStringOf(record);
  if (text === undefined) return record as KeyRecord;
  return { kind: 'string', value: fromLatin1(text), expireAtMs: expiryOf(record) };
}

/** The text of a small string. */
export function shortStringOf(record: CompactRecord): string | undefined {
  if (typeof record === 'string') return record;
  return record.kind === 'text' ? record.text : undefined;
}

/** When the key expires: at its own time, or with the last of its fields. */
export function expiryOf(record: CompactRecord | undefined): number | undefined {
  if (record === undefined || typeof record === 'string') return undefined;
  const { expireAtMs } = record;
  return record.kind === 'hash' ? minDefined(expireAtMs, fieldExpiryOf(record.body)?.lastMs) : expireAtMs;
}

/** Whether the key is a hash whose fields all expire before the key itself does. */
export function expiresWithFields(record: CompactRecord | undefined): boolean {
  return typeof record === 'object' && expiryOf(record) !== record.expireAtMs;
}

/** When something has to be removed: the key, or the first of its fields. The index of expiries has this time. */
export function nextExpiryOf(record: CompactRecord | undefined): number | undefined {
  if (record === undefined || typeof record === 'string') return undefined;
  const { expireAtMs } = record;
  return record.kind === 'hash' ? minDefined(expireAtMs, fieldExpiryOf(record.body)?.firstMs) : expireAtMs;
}

function minDefined(a: number | undefined, b: number | undefined): number | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return Math.min(a, b);
}

/** The type that clients see. */
export function recordKind(record: CompactRecord): KeyRecord['kind'] {
  return typeof record === 'string' || record.kind === 'text' ? 'string' : record.kind;
}

/** Stands for a hash slot that is not known yet: real ones are not negative. */
export const HASH_UNKNOWN = -1;
/** Stands for the hash of all keys in a table by range. */
export const NOT_HASHED = 0;

/** `before` is the key's cached record until now, whose hashes are taken over. Without one `hash14` begins as `place`. */
export function createCachedRecord(
  name: string,
  record: CompactRecord | undefined,
  storedExpireAtMs: number | undefined,
  initialHash: typeof HASH_UNKNOWN | typeof NOT_HASHED,
  previous?: CachedRecord,
): CachedRecord {
  const hash14 = previous?.hash14 ?? initialHash;
  return { name, record, hash14, hash32: previous?.hash32 ?? 0, storedExpireAtMs, dirtyIndex: undefined };
}

/** The key's hash slot; computed at the first call, and stored in the cached record. */
export function hashSlotOf(cached: CachedRecord): number {
  if (cached.hash14 === HASH_UNKNOWN) {
    const hashes = keyHashesOf(fromKeyName(cached.name));
    cached.hash14 = hashes.hash14;
    cached.hash32 = hashes.hash32 | 0;
  }
  return cached.hash14;
}

export function hashesOfRecord(cached: CachedRecord): KeyHashes {
  return { hash14: hashSlotOf(cached), hash32: cached.hash32 >>> 0 };
}

/** The key's position in hash order. */
export function hashPositionOf(cached: CachedRecord): number {
  return hashPosition(hashesOfRecord(cached));
}

/**
 * What a map entry, a cached record and its record cost beside the bytes of key and value, in resident memory: some 300 bytes right after a full
 * garbage collection (measured over 300,000 keys), plus what the heap grows by until the next one.
 */
const RECORD_OVERHEAD_BYTES = 600;
/** Memory that a Buffer takes beside its bytes. */
const BUFFER_OVERHEAD_BYTES = 250;

export function cachedBytes({ name, record }: CachedRecord): number {
  return RECORD_OVERHEAD_BYTES + 2 * name.length + valueBytes(record);
}

function valueBytes(record: CompactRecord | undefined): number {
  if (record === undefined) return 0;
  if (typeof record === 'string') return record.length;
  if (record.kind === 'text') return record.text.length;
  if ('bytes' in record)
    return record.head.length + (typeof record.bytes === 'string' ? record.bytes.length : PAGED_BYTES);
  if ('head' in record) return record.head.length + bodyBytes(record.body);
  if (record.kind !== 'string') return bodyBytes(record.body);
  return Buffer.isBuffer(record.value) ? BUFFER_OVERHEAD_BYTES + record.value.length : PAGED_BYTES;
}

/** The generation that a record's pages belong to. */
export function generationOf(record: CompactRecord | undefined): Generation | undefined {
  if (record === undefined || typeof record === 'string' || record.kind === 'text') return undefined;
  if (record.kind === 'string') return Buffer.isBuffer(record.value) ? undefined : record.value.generation;
  if ('bytes' in record) return typeof record.bytes === 'string' ? undefined : record.bytes.generation;
  return record.body.form === 'paged' ? record.body.generation : undefined;
}
