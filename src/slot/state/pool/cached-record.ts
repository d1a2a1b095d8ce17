/**
 * The representation of one Redis key in the buffer pool (the in-memory cache on top of the storage engine),
 * and the accounting of its memory cost. A key's *record* holds its type, its expiry and its value. A large
 * value is stored in separate pages, to which the record refers.
 */
import { copyIfSmallSlice, fromLatin1, toLatin1 } from '../../../util/bytes.js';
import { borrowKey, hashPosition, type KeyHashes, keyHashesOf } from '../../model/key-encoding.js';
import type {
  BytesRecord,
  CollectionRecord,
  KeyHead,
  KeyRecord,
  RowsRecord,
  StringRecord,
} from '../../model/txn.js';
import {
  bodyBytes,
  fieldExpiryOf,
  type Generation,
  type LongString,
  PAGED_BYTES,
  type PagedBody,
} from '../../model/value-body.js';
import { EncodedHash } from '../values/body-codec.js';

/**
 * Each new version of a key gets a new `CachedRecord`. The exception is a small string without an expiry that
 * replaces another (`RecordCache.overwrite`).
 */
export interface CachedRecord {
  /** The key as a latin1 string, which is also its map key. No other copy of the key is kept in memory. */
  readonly name: string;
  /** Undefined if the key is known not to exist. */
  record: CompactRecord | undefined;
  /**
   * The key's Redis Cluster hash slot, or `HASH_UNKNOWN` until `hashSlotOf` computes it. Always 0 in a
   * range-partitioned table, which is sharded and sorted by key instead of by hash.
   */
  hash14: number;
  /**
   * The key's 32-bit hash, computed together with `hash14`. It is stored as a signed integer, which V8 does
   * not box.
   */
  hash32: number;
  /** See `WriteBuffer.epoch`. */
  epoch: number;
  /** True if the record was used since the eviction hand last passed it, which gives it a second chance. */
  wasRecentlyUsed: boolean;
  /** True if the record is dropped as soon as it is not needed (`slot/state/pool/record-cache.ts`). */
  isTransient: boolean;
  /**
   * True if `record` is a string whose value was not loaded, because the command did not need
   * it. Only its existence and expiry are valid.
   */
  lacksValue: boolean;
  /** The size of that value, or 0 if it is unknown. */
  lackingBytes: number;
}

/**
 * The memory-efficient form of a record. A small string value is stored as a latin1 string, because a Buffer
 * costs several hundred bytes and garbage collection time regardless of its size. If the key has no expiry,
 * which is the common case, the record is just that string, which saves an object. The empty string is a
 * valid record, so compare with undefined instead of testing for truthiness.
 */
export type CompactRecord = string | CompactString | StringRecord | CollectionRecord | RecordWithHead;

/** A stream or a module value, such as a Bloom filter. Both store a type-specific header in `head`. */
type RecordWithHead = RowsRecord | BytesRecord;

export interface CompactString {
  readonly kind: 'text';
  readonly text: string;
  readonly expireAtMs: number;
}

/**
 * Longer values are stored as Buffers. Copying them on every read would cost more, and unlike strings,
 * Buffers do not count toward the heap limit.
 */
export const TEXT_BYTES_MAX = 2048;

export function toCompactRecord(record: KeyRecord, isNewKey = false): CompactRecord {
  if (isNewKey && record.kind === 'hash' && record.body.form === 'pairs')
    return { kind: 'hash', body: new EncodedHash(record.body), expireAtMs: record.expireAtMs };
  if (record.kind !== 'string' || !Buffer.isBuffer(record.value)) return record;
  const { value, expireAtMs } = record;
  if (value.length <= TEXT_BYTES_MAX) {
    const text = toLatin1(value);
    return expireAtMs === undefined ? text : { kind: 'text', text, expireAtMs };
  }
  const ownedValue = copyIfSmallSlice(value);
  return ownedValue === value ? record : { ...record, value: ownedValue };
}

/** Converts a record to the form that handlers use. The inverse of `toCompactRecord`. */
export function toKeyRecord(record: CompactRecord): KeyRecord {
  const text = shortStringOf(record);
  if (text === undefined) return record as KeyRecord;
  return { kind: 'string', value: fromLatin1(text), expireAtMs: expiryOf(record) };
}

/** Returns the value of a small string, or undefined for any other record. */
export function shortStringOf(record: CompactRecord): string | undefined {
  if (typeof record === 'string') return record;
  return record.kind === 'text' ? record.text : undefined;
}

/**
 * Returns the time at which the key expires: at its own expiry or when its last hash field expires, whichever
 * is earlier.
 */
export function expiryOf(record: CompactRecord | undefined): number | undefined {
  if (record === undefined || typeof record === 'string') return undefined;
  const { expireAtMs } = record;
  return record.kind === 'hash' ? minDefined(expireAtMs, fieldExpiryOf(record.body)?.lastMs) : expireAtMs;
}

/** Returns true if the key is a hash whose fields all expire before the key's own expiry. */
export function expiresWithFields(record: CompactRecord | undefined): boolean {
  return typeof record === 'object' && expiryOf(record) !== record.expireAtMs;
}

/**
 * Returns the earliest time at which the key or one of its hash fields must be removed. The expiry index
 * stores this time.
 */
export function nextExpiryOf(record: CompactRecord | undefined): number | undefined {
  if (record === undefined || typeof record === 'string') return undefined;
  const { expireAtMs } = record;
  return record.kind === 'hash' ? minDefined(expireAtMs, fieldExpiryOf(record.body)?.firstMs) : expireAtMs;
}

export function minDefined(a: number | undefined, b: number | undefined): number | undefined {
  if (a === undefined || b === undefined) return a ?? b;
  return Math.min(a, b);
}

/** Returns the value type that clients see. */
export function recordKind(record: CompactRecord): KeyRecord['kind'] {
  return typeof record === 'string' || record.kind === 'text' ? 'string' : record.kind;
}

export function headOf(record: CompactRecord | undefined): KeyHead | undefined {
  if (record === undefined) return undefined;
  return { kind: recordKind(record), expireAtMs: typeof record === 'string' ? undefined : record.expireAtMs };
}

/** Placeholder for a hash slot that has not been computed yet. Real hash slots are never negative. */
export const HASH_UNKNOWN = -1;
/** The hash value of every key in a range-partitioned table. */
export const NOT_HASHED = 0;

/**
 * Creates a cached record. It inherits the hashes of `previous`, the key's previous version. Without one,
 * `hash14` starts as `initialHash`.
 */
export function createCachedRecord(
  name: string,
  record: CompactRecord | undefined,
  initialHash: typeof HASH_UNKNOWN | typeof NOT_HASHED,
  previous?: CachedRecord,
): CachedRecord {
  const hash14 = previous?.hash14 ?? initialHash;
  return {
    name,
    record,
    hash14,
    hash32: previous?.hash32 ?? 0,
    epoch: 0,
    wasRecentlyUsed: false,
    isTransient: false,
    lacksValue: false,
    lackingBytes: 0,
  };
}

/** Returns the key's hash slot, computing it on first use and storing it in the cached record. */
export function hashSlotOf(cached: CachedRecord): number {
  if (cached.hash14 === HASH_UNKNOWN) {
    const hashes = keyHashesOf(borrowKey(cached.name));
    cached.hash14 = hashes.hash14;
    cached.hash32 = hashes.hash32 | 0;
  }
  return cached.hash14;
}

/** Takes the key's hashes from its engine key. */
export function setHashes(cached: CachedRecord, row: Buffer): void {
  cached.hash14 = (row[4]! << 8) | row[5]!;
  cached.hash32 = (row[6]! << 24) | (row[7]! << 16) | (row[8]! << 8) | row[9]!;
}

export function hashesOfRecord(cached: CachedRecord): KeyHashes {
  return { hash14: hashSlotOf(cached), hash32: cached.hash32 >>> 0 };
}

/** Combines the key's two hashes into one number, by which SCAN and the storage engine order the keys. */
export function hashPositionOf(cached: CachedRecord): number {
  return hashPosition(hashesOfRecord(cached));
}

/**
 * Resident memory overhead of a map entry, a cached record and its record, excluding the bytes of the key and
 * value. It is about 300 bytes right after a full garbage collection (measured with 300,000 keys), plus the
 * heap growth until the next one.
 */
export const RECORD_OVERHEAD_BYTES = 600;
/** Memory overhead of a Buffer, excluding its contents. */
const BUFFER_OVERHEAD_BYTES = 250;

export function cachedBytes({ name, record }: Pick<CachedRecord, 'name' | 'record'>): number {
  return RECORD_OVERHEAD_BYTES + 2 * name.length + valueBytes(record);
}

/** Returns the size of a string that is too long to be stored as text, but has no pages. */
export function bufferBytes(record: CompactRecord | undefined): number {
  return typeof record === 'object' && record.kind === 'string' && Buffer.isBuffer(record.value)
    ? record.value.length
    : 0;
}

/** With garbage and fragmentation, a byte on the heap costs about this much. */
function textBytes({ length }: string): number {
  return length + ((3 * length) >> 3);
}

function valueBytes(record: CompactRecord | undefined): number {
  if (record === undefined) return 0;
  if (typeof record === 'string') return textBytes(record);
  if (record.kind === 'text') return textBytes(record.text);
  if ('bytes' in record)
    return record.head.length + (typeof record.bytes === 'string' ? record.bytes.length : PAGED_BYTES);
  if ('head' in record) return record.head.length + bodyBytes(record.body);
  if (record.kind !== 'string') return bodyBytes(record.body);
  return Buffer.isBuffer(record.value) ? BUFFER_OVERHEAD_BYTES + record.value.length : PAGED_BYTES;
}

/**
 * Returns the record's *generation*, the id under which the pages of its large value are stored. Returns
 * undefined if the record has no pages.
 */
export function generationOf(record: CompactRecord | undefined): Generation | undefined {
  return pagedValueOf(record)?.generation;
}

export function pagedValueOf(record: CompactRecord | undefined): PagedBody | LongString | undefined {
  if (record === undefined || typeof record === 'string' || record.kind === 'text') return undefined;
  if (record.kind === 'string') return Buffer.isBuffer(record.value) ? undefined : record.value;
  if ('bytes' in record) return typeof record.bytes === 'string' ? undefined : record.bytes;
  return record.body.form === 'paged' ? record.body : undefined;
}
