/**
 * A block of the index that scans read (scan-index.ts): the names of consecutive keys, packed, each with its type and expiry.
 *
 * A key's *rank* is the six bytes of its place in hash order and then its name, in a table by range its name alone: so ranks compare byte by
 * byte as keys lie in the engine, and the rank of a position comes before those of all keys that stand there.
 *
 *   row   u8 type, and 0x80 where it expires | u8 length of the rank, or 0xff and u32 | f64 expireAtMs, where it expires | rank
 */
import { invariant } from '../../../util/assert.js';
import { fromLatin1, toLatin1 } from '../../../util/bytes.js';
import { MODULE_KINDS } from '../../../util/module-kinds.js';
import type { KeyFilter, KeyRecord, ScanPosition } from '../../model/txn.js';
import {
  type CachedRecord,
  type CompactRecord,
  expiryOf,
  hashesOfRecord,
  recordKind,
} from '../pool/cached-record.js';

/** A key that a scan meets, expired or not. */
export interface ScanEntry {
  readonly position: ScanPosition;
  readonly key: Buffer;
  readonly kind: KeyRecord['kind'];
  readonly expireAtMs: number | undefined;
}

/** The keys that a walk has found so far. */
export interface ScanPageBuilder {
  readonly rows: ScanEntry[];
  /** Keys that are still to be looked at. */
  remaining: number;
  readonly filter: KeyFilter | undefined;
}

const KINDS: readonly KeyRecord['kind'][] = [
  'string',
  'hash',
  'list',
  'set',
  'zset',
  'stream',
  ...MODULE_KINDS,
];
const EXPIRY_FLAG = 0x80;
const LONG_LENGTH_MARKER = 0xff;
const HASH_PREFIX_BYTES = 6;
/** Free space for later keys, so that not every new one makes all be copied. */
const SPARE_BYTES = 512;
/** Bytes of the objects around the names. */
const OVERHEAD_BYTES = 300;

export class ScanIndexBlock {
  private bytes: Buffer;
  private usedBytes = 0;
  /** True when it was read since the last search for blocks to evict: it stays this time. */
  wasRecentlyUsed = true;

  /** The block has every key with a rank in [from, to); `to` undefined: to the slot's end. It isn't evicted while `pin` is pinned (slot/state/pool/loader.ts). */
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

  /** Adds a key after all others. */
  append(sortKey: Buffer, kind: KeyRecord['kind'], expireAtMs: number | undefined): void {
    this.insert(this.usedBytes, sortKey, kind, expireAtMs);
  }

  /** Updates a key; without a record it is removed. */
  put(sortKey: Buffer, record: CompactRecord | undefined): void {
    const at = this.lowerBound(sortKey);
    if (at < this.usedBytes && this.compareAt(at, sortKey) === 0)
      this.removeBytes(at, this.nextRowOffset(at));
    if (record !== undefined) this.insert(at, sortKey, recordKind(record), expiryOf(record));
  }

  /**
   * Adds keys from `from` on and before `to` until the page has as many as it may, and those that share the last one's position. Returns the
   * position of the next one, or undefined where the block has no more of them.
   */
  read(from: Buffer, to: Buffer | undefined, page: ScanPageBuilder): ScanPosition | undefined {
    let previous: number | undefined;
    for (let at = this.lowerBound(from); at < this.usedBytes; at = this.nextRowOffset(at)) {
      if (to !== undefined && this.compareAt(at, to) >= 0) return undefined;
      // Keys that share a position are in one block.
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

  /** Moves about half of its keys to a new block that follows it; undefined when all share one position. */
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

  /** Offset of the first row that is not before the rank. */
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

  /** Offset of the next row. */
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

  /** The key in the row at this offset. The name is copied, as the block's bytes change. */
  private entryAt(at: number): ScanEntry {
    const { bytes } = this;
    const key = Buffer.from(bytes.subarray(this.nameOffset(at), this.nextRowOffset(at)));
    const expireAtMs = bytes[at]! >= EXPIRY_FLAG ? bytes.readDoubleBE(this.sortKeyOffset(at) - 8) : undefined;
    return { position: this.positionAt(at), key, kind: KINDS[bytes[at]! % EXPIRY_FLAG]!, expireAtMs };
  }

  private insert(at: number, sortKey: Buffer, kind: KeyRecord['kind'], expireAtMs: number | undefined): void {
    const isLong = sortKey.length >= LONG_LENGTH_MARKER;
    const hasExpiry = expireAtMs !== undefined;
    this.openGap(at, 2 + (isLong ? 4 : 0) + (hasExpiry ? 8 : 0) + sortKey.length);
    const { bytes } = this;
    let to = at;
    bytes[to++] = KINDS.indexOf(kind) + (hasExpiry ? EXPIRY_FLAG : 0);
    bytes[to++] = isLong ? LONG_LENGTH_MARKER : sortKey.length;
    if (isLong) to = bytes.writeUInt32BE(sortKey.length, to);
    if (hasExpiry) to = bytes.writeDoubleBE(expireAtMs, to);
    bytes.set(sortKey, to);
  }

  /** Makes room for this many bytes at an offset. */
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

/** Compares two ranks. Most differ within a few bytes, and then `Buffer.compare` is slower. */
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

/** The rank of a key that the engine holds. */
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

/** The position of a rank that `sortKeyOfPosition` has made. */
export function positionOfSortKey(sortKey: Buffer, isByRange: boolean): ScanPosition {
  return isByRange ? toLatin1(sortKey) : sortKey.readUInt16BE() * 4294967296 + sortKey.readUInt32BE(2);
}
