/**
 * The size with which a key counts toward its table's size limit: about the bytes of its name and its value in
 * the storage engine, before compression. It depends only on the key's record, so that changing or deleting
 * a large value never requires reading its pages.
 */
import type { Body, InlinePairs, PagedBody } from '../../model/value-body.js';
import type { CompactRecord } from '../pool/cached-record.js';

/** The prefix of a row's key, its checksum, and the storage engine's own overhead. */
const ROW_OVERHEAD_BYTES = 24;
const RECORD_HEADER_BYTES = 3;
const EXPIRY_BYTES = 8;
/** The average content of a page, for values that were created before their size was recorded. */
const TYPICAL_PAGE_BYTES = 700;

export interface SweptKey {
  readonly name: string;
  readonly bytes: number;
  /** The key's own expiry time, regardless of any that its fields have. */
  readonly expireAtMs: number | undefined;
}

export function keySize(name: string, record: CompactRecord | undefined): number {
  if (record === undefined) return 0;
  const hasExpiry = typeof record !== 'string' && record.expireAtMs !== undefined;
  return storedKeySize(name, RECORD_HEADER_BYTES + (hasExpiry ? EXPIRY_BYTES : 0) + valueSize(record));
}

/** Like `keySize`, for a key without pages whose encoded record has the given length. */
export function storedKeySize(name: string, recordBytes: number): number {
  return ROW_OVERHEAD_BYTES + name.length + recordBytes;
}

function valueSize(record: CompactRecord): number {
  if (typeof record === 'string') return record.length;
  if (record.kind === 'text') return record.text.length;
  if (record.kind === 'string')
    return Buffer.isBuffer(record.value) ? record.value.length : record.value.bytes;
  const headBytes = 'head' in record ? record.head.length : 0;
  if (!('bytes' in record)) return headBytes + bodySize(record.body);
  return headBytes + (typeof record.bytes === 'string' ? record.bytes.length : record.bytes.bytes);
}

function bodySize(body: Body): number {
  switch (body.form) {
    case 'paged':
      return body.bytes ?? estimatePagedSize(body);
    case 'items':
      return 2 + body.list.bytes + body.list.items.length;
    case 'expiring':
      return (
        1 +
        varintBytes(body.fieldExpiry.firstMs) +
        varintBytes(body.fieldExpiry.lastMs ?? 0) +
        pairsSize(body.members) +
        pairsSize(body.expiries) +
        pairsSize(body.byExpiry)
      );
    case 'pairs':
      return 1 + (body.encoded?.length ?? pairsSize(body.members));
    case 'sorted':
      return 1 + pairsSize(body.members);
  }
}

/** This must be the encoded length, because that is what a sweep counts for a hash. */
function pairsSize({ keys, values, bytes }: InlinePairs): number {
  let size = varintBytes(keys.length) + bytes;
  for (let at = 0; at < keys.length; at++)
    size += varintBytes(keys[at]!.length) + varintBytes(values[at]!.length);
  return size;
}

function varintBytes(value: number): number {
  return value < 128 ? 1 : 1 + varintBytes(value / 128);
}

/** Page numbers are never reused, so the highest one is only an upper bound, as is the number of entries. */
function estimatePagedSize({ roots }: PagedBody): number {
  const entries = roots.reduce((sum, { count }) => sum + count, 0);
  const allocated = roots.reduce((most, { nextPage }) => Math.max(most, nextPage), 0);
  return Math.min(entries, allocated) * TYPICAL_PAGE_BYTES;
}
