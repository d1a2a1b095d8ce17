/**
 * One block of the scan index, the in-memory cache of key names that serves SCAN
 * (`slot/state/scan/scan-index.ts`). A block packs the names of consecutive keys, with their types and
 * expiries, into a single buffer, with one *row* per key.
 *
 * A key's *position* is the value that a scan resumes at: its six hash bytes (hash slot and 32-bit hash) as a
 * number, which several keys may share. In a range-partitioned table, which is sorted by key instead of by
 * hash, it is the key's name.
 *
 * A key's *sort key* is its six hash bytes followed by its name, or just its name in a range-partitioned
 * table. Sort keys compare bytewise in the same order as the records in the engine, and the sort key of a
 * position precedes those of all keys at that position.
 *
 *   row = u8 type (+ 0x80 if the key has an expiry) | u8 sort key length (or 0xff and a u32) |
 *         [f64 expireAtMs] | sort key
 */
import { invariant } from '../../../util/assert.js';
import { fromLatin1, toLatin1 } from '../../../util/bytes.js';
import { KINDS_BY_CODE } from '../../../util/data-types.js';
import type { KeyFilter, KeyRecord, ScanPosition } from '../../model/txn.js';
import {
  type CachedRecord,
  type CompactRecord,
  expiryOf,
  hashesOfRecord,
  recordKind,
} from '../pool/cached-record.js';

/** A key that a scan finds. It may have expired. */
export interface ScanEntry {
  readonly position: ScanPosition;
  readonly key: Buffer;
  readonly kind: KeyRecord['kind'];
  readonly expireAtMs: number | undefined;
}

/** Returns the entry of a key that exists. */
export function scanEntryOf({ name, record }: CachedRecord, position: ScanPosition): ScanEntry {
  return { position, key: fromLatin1(name), kind: recordKind(record!), expireAtMs: expiryOf(record) };
}

/** The keys that a scan has collected so far. */
export interface ScanPageBuilder {
  readonly rows: ScanEntry[];
  /** Number of keys that may still be examined. */
  remaining: number;
  readonly filter: KeyFilter | undefined;
}

const EXPIRY_FLAG = 0x80;
const LONG_LENGTH_MARKER = 0xff;
const HASH_PREFIX_BYTES = 6;
/** Spare capacity, so that not every insertion reallocates the buffer. */
const SPARE_BYTES = 512;
/** Memory overhead of a block, excluding its buffer contents. */
const OVERHEAD_BYTES = 300;

export class ScanIndexBlock {
  private bytes: Buffer;
  private usedBytes = 0;
  /** True if the block was read since the eviction hand last passed it, which gives it a second chance. */
  wasRecentlyUsed = true;

  /**
   * The block contains every key whose sort key is in [from, to). An undefined `to` means the end of the
   * slot. `pin` names the load that created the block; the block is not evicted while a waiting command has
   * pinned that name (`slot/state/pool/loader.ts`).
   */
  constructor(
    readonly isByRange: boolean,
    readonly from: Buffer,
    public to: Buffer | undefined,
    readonly pin: string,
    capacityBytes = SPARE_BYTES,
  ) {
    this.bytes = Buffer.allocUnsafeSlow(capacityBytes);
  }

  get length(): number {
    return this.usedBytes;
  }

  get costBytes(): number {
    return this.bytes.length + OVERHEAD_BYTES;
  }

  /** Appends a key that sorts after all others. */
  append(sortKey: Buffer, kind: KeyRecord['kind'], expireAtMs: number | undefined): void {
    this.insert(this.usedBytes, sortKey, kind, expireAtMs);
  }

  /** Inserts or updates a key, or removes it if `record` is undefined. */
  put(sortKey: Buffer, record: CompactRecord | undefined): void {
    const at = this.lowerBound(sortKey);
    if (at < this.usedBytes && this.compareAt(at, sortKey) === 0)
      this.removeBytes(at, this.nextRowOffset(at));
    if (record !== undefined) this.insert(at, sortKey, recordKind(record), expiryOf(record));
  }

  /**
   * Adds the keys in [from, to) to the page until it is full, plus any keys that share the position of the
   * last one. Returns the position of the next key, or undefined if the block has no more keys in the range.
   */
  read(from: Buffer, to: Buffer | undefined, page: ScanPageBuilder): ScanPosition | undefined {
    let previous: number | undefined;
    for (let at = this.lowerBound(from); at < this.usedBytes; at = this.nextRowOffset(at)) {
      if (to !== undefined && this.compareAt(at, to) >= 0) return undefined;
      // Keys that share a position are always in the same block.
      if (
        page.remaining <= 0 &&
        (previous === undefined || this.positionAt(previous) !== this.positionAt(at))
      )
        return this.positionAt(at);
      page.remaining--;
      if (page.filter?.(this.bytes, this.nameOffset(at), this.nextRowOffset(at)) !== false)
        page.rows.push(this.entryAt(at));
      previous = at;
    }
    return undefined;
  }

  /**
   * Moves about half of the keys to a new block that follows this one. Returns undefined if there is no
   * position boundary to split at.
   */
  split(): ScanIndexBlock | undefined {
    let previous = 0;
    for (let at = this.nextRowOffset(0); at < this.usedBytes; at = this.nextRowOffset(at)) {
      const isPastHalf = 2 * at >= this.usedBytes;
      if (isPastHalf && this.positionAt(previous) !== this.positionAt(at)) return this.splitAt(at);
      previous = at;
    }
    return undefined;
  }

  private splitAt(at: number): ScanIndexBlock {
    const from = sortKeyOfPosition(this.positionAt(at));
    const rightBlock = new ScanIndexBlock(
      this.isByRange,
      from,
      this.to,
      this.pin,
      this.usedBytes - at + SPARE_BYTES,
    );
    this.bytes.copy(rightBlock.bytes, 0, at, this.usedBytes);
    rightBlock.usedBytes = this.usedBytes - at;
    this.usedBytes = at;
    this.to = from;
    return rightBlock;
  }

  /** Returns the offset of the first row whose sort key is greater than or equal to `sortKey`. */
  private lowerBound(sortKey: Buffer): number {
    let at = 0;
    while (at < this.usedBytes && this.compareAt(at, sortKey) < 0) at = this.nextRowOffset(at);
    return at;
  }

  private compareAt(at: number, sortKey: Buffer): number {
    return compareSortKeys(this.bytes, this.sortKeyOffset(at), this.sortKeyLengthAt(at), sortKey);
  }

  private sortKeyLengthAt(at: number): number {
    const length = this.bytes[at + 1]!;
    return length === LONG_LENGTH_MARKER ? this.bytes.readUInt32BE(at + 2) : length;
  }

  private sortKeyOffset(at: number): number {
    return (
      at + 2 + (this.bytes[at + 1] === LONG_LENGTH_MARKER ? 4 : 0) + (this.bytes[at]! >= EXPIRY_FLAG ? 8 : 0)
    );
  }

  private nameOffset(at: number): number {
    return this.sortKeyOffset(at) + (this.isByRange ? 0 : HASH_PREFIX_BYTES);
  }

  /** Returns the offset of the row after the one at `at`. */
  private nextRowOffset(at: number): number {
    return this.sortKeyOffset(at) + this.sortKeyLengthAt(at);
  }

  private positionAt(at: number): ScanPosition {
    const start = this.sortKeyOffset(at);
    const { bytes } = this;
    if (this.isByRange) return toLatin1(bytes.subarray(start, start + this.sortKeyLengthAt(at)));
    const hash14 = bytes[start]! * 256 + bytes[start + 1]!;
    return hash14 * 4294967296 + bytes.readUInt32BE(start + 2);
  }

  /** Decodes the row at this offset. The name is copied, because the block's buffer is mutable. */
  private entryAt(at: number): ScanEntry {
    const { bytes } = this;
    const key = Buffer.from(bytes.subarray(this.nameOffset(at), this.nextRowOffset(at)));
    const expireAtMs = bytes[at]! >= EXPIRY_FLAG ? bytes.readDoubleBE(this.sortKeyOffset(at) - 8) : undefined;
    return { position: this.positionAt(at), key, kind: KINDS_BY_CODE[bytes[at]! % EXPIRY_FLAG]!, expireAtMs };
  }

  private insert(at: number, sortKey: Buffer, kind: KeyRecord['kind'], expireAtMs: number | undefined): void {
    const isLong = sortKey.length >= LONG_LENGTH_MARKER;
    const hasExpiry = expireAtMs !== undefined;
    this.openGap(at, 2 + (isLong ? 4 : 0) + (hasExpiry ? 8 : 0) + sortKey.length);
    const { bytes } = this;
    let to = at;
    bytes[to++] = KINDS_BY_CODE.indexOf(kind) + (hasExpiry ? EXPIRY_FLAG : 0);
    bytes[to++] = isLong ? LONG_LENGTH_MARKER : sortKey.length;
    if (isLong) to = bytes.writeUInt32BE(sortKey.length, to);
    if (hasExpiry) to = bytes.writeDoubleBE(expireAtMs, to);
    bytes.set(sortKey, to);
  }

  /** Opens a gap of `length` bytes at an offset. */
  private openGap(at: number, length: number): void {
    const { bytes, usedBytes } = this;
    this.usedBytes += length;
    if (this.usedBytes <= bytes.length) {
      bytes.copyWithin(at + length, at, usedBytes);
      return;
    }
    this.bytes = Buffer.allocUnsafeSlow(this.usedBytes + SPARE_BYTES);
    bytes.copy(this.bytes, 0, 0, at);
    bytes.copy(this.bytes, at + length, at, usedBytes);
  }

  private removeBytes(at: number, end: number): void {
    if (end > this.usedBytes)
      invariant(false, 'scan index row extends past the end of its block', {
        at,
        end,
        usedBytes: this.usedBytes,
      });
    this.bytes.copyWithin(at, end, this.usedBytes);
    this.usedBytes -= end - at;
  }
}

/**
 * Compares two sort keys. Most differ within the first few bytes, where a loop is faster than
 * `Buffer.compare`.
 */
function compareSortKeys(bytes: Buffer, start: number, length: number, sortKey: Buffer): number {
  const commonLength = Math.min(length, sortKey.length);
  for (let i = 0; i < commonLength; i++) {
    const difference = bytes[start + i]! - sortKey[i]!;
    if (difference !== 0) return difference;
  }
  return length - sortKey.length;
}

export function isSortKeyBefore(a: Buffer, b: Buffer): boolean {
  return compareSortKeys(a, 0, a.length, b) < 0;
}

export function sortKeyOfRecord(cached: CachedRecord, isByRange: boolean): Buffer {
  if (isByRange) return fromLatin1(cached.name);
  const { hash14, hash32 } = hashesOfRecord(cached);
  const sortKey = Buffer.allocUnsafe(HASH_PREFIX_BYTES + cached.name.length);
  sortKey.writeUInt16BE(hash14);
  sortKey.writeUInt32BE(hash32, 2);
  sortKey.write(cached.name, HASH_PREFIX_BYTES, 'latin1');
  return sortKey;
}

/** Returns the sort key of a key that was read from the engine. */
export function sortKeyOfEntry({ position, key }: ScanEntry): Buffer {
  return typeof position === 'string' ? key : Buffer.concat([sortKeyOfPosition(position), key]);
}

export function sortKeyOfPosition(position: ScanPosition): Buffer {
  if (typeof position === 'string') return fromLatin1(position);
  const sortKey = Buffer.allocUnsafe(HASH_PREFIX_BYTES);
  sortKey.writeUInt16BE(Math.floor(position / 4294967296));
  sortKey.writeUInt32BE(position % 4294967296, 2);
  return sortKey;
}

/** Returns the position for a sort key. The inverse of `sortKeyOfPosition`. */
export function positionOfSortKey(sortKey: Buffer, isByRange: boolean): ScanPosition {
  return isByRange ? toLatin1(sortKey) : sortKey.readUInt16BE() * 4294967296 + sortKey.readUInt32BE(2);
}
