/**
 * A block of the index that scans read (scan-index.ts): the names of consecutive keys, packed, each with its type and expiry.
 *
 * A key's *rank* is the six bytes of its place in hash order and then its name, in a table by range its name alone: so ranks compare byte by
 * byte as keys lie in the engine, and the rank of a position comes before those of all keys that stand there.
 *
 *   row   u8 type, and 0x80 where it expires | u8 length of the rank, or 0xff and u32 | f64 expireAtMs, where it expires | rank
 */
import { invariant } from '../../../util/assert.js';
import { packed, unpacked } from '../../../util/bytes.js';
import { MODULE_KINDS } from '../../../util/module-kinds.js';
import type { KeyRecord, ScanPosition, WantedName } from '../../model/txn.js';
import {
  type CachedRecord,
  expiryOf,
  type KeptRecord,
  kindOf,
  placeOfRecord,
} from '../pool/cached-record.js';

/** A key that a scan meets, expired or not. */
export interface Found {
  readonly position: ScanPosition;
  readonly key: Buffer;
  readonly kind: KeyRecord['kind'];
  readonly expireAtMs: number | undefined;
}

/** The keys that a walk has found so far. */
export interface GrowingPage {
  readonly rows: Found[];
  /** Keys that are still to be looked at. */
  left: number;
  readonly wants: WantedName | undefined;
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
const EXPIRES = 0x80;
const LONG = 0xff;
const PLACE_BYTES = 6;
/** Free space for later keys, so that not every new one makes all be copied. */
const FREE_BYTES = 512;
/** Bytes of the objects around the names. */
const OVERHEAD_BYTES = 300;

export class NamesBlock {
  private bytes: Buffer;
  private usedBytes = 0;
  /** True when it was read since the last search for blocks to evict: it stays this time. */
  isUsed = true;

  /** The block has every key with a rank in [from, to); `to` undefined: to the slot's end. It isn't evicted while `pin` is pinned (slot/state/pool/loader.ts). */
  constructor(
    readonly isByRange: boolean,
    readonly from: Buffer,
    public to: Buffer | undefined,
    readonly pin: string,
    capacityBytes = FREE_BYTES,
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
  append(rank: Buffer, kind: KeyRecord['kind'], expireAtMs: number | undefined): void {
    this.insert(this.usedBytes, rank, kind, expireAtMs);
  }

  /** Updates a key; without a record it is removed. */
  put(rank: Buffer, record: KeptRecord | undefined): void {
    const at = this.firstFrom(rank);
    if (at < this.usedBytes && this.compareAt(at, rank) === 0) this.cut(at, this.behind(at));
    if (record !== undefined) this.insert(at, rank, kindOf(record), expiryOf(record));
  }

  /**
   * Adds keys from `from` on and before `to` until the page has as many as it may, and those that share the last one's position. Returns the
   * position of the next one, or undefined where the block has no more of them.
   */
  read(from: Buffer, to: Buffer | undefined, page: GrowingPage): ScanPosition | undefined {
    let previous: number | undefined;
    for (let at = this.firstFrom(from); at < this.usedBytes; at = this.behind(at)) {
      if (to !== undefined && this.compareAt(at, to) >= 0) return undefined;
      // Keys that share a position are in one block.
      if (page.left <= 0 && (previous === undefined || this.positionAt(previous) !== this.positionAt(at)))
        return this.positionAt(at);
      page.left--;
      if (page.wants?.(this.bytes, this.nameAt(at), this.behind(at)) !== false)
        page.rows.push(this.foundAt(at));
      previous = at;
    }
    return undefined;
  }

  /** Moves about half of its keys to a new block that follows it; undefined when all share one position. */
  split(): NamesBlock | undefined {
    let previous = 0;
    for (let at = this.behind(0); at < this.usedBytes; at = this.behind(at)) {
      const isBehindHalf = 2 * at >= this.usedBytes;
      if (isBehindHalf && this.positionAt(previous) !== this.positionAt(at)) return this.splitAt(at);
      previous = at;
    }
    return undefined;
  }

  private splitAt(at: number): NamesBlock {
    const from = rankOfPosition(this.positionAt(at));
    const other = new NamesBlock(this.isByRange, from, this.to, this.pin, this.usedBytes - at + FREE_BYTES);
    this.bytes.copy(other.bytes, 0, at, this.usedBytes);
    other.usedBytes = this.usedBytes - at;
    this.usedBytes = at;
    this.to = from;
    return other;
  }

  /** Offset of the first row that is not before the rank. */
  private firstFrom(rank: Buffer): number {
    let at = 0;
    while (at < this.usedBytes && this.compareAt(at, rank) < 0) at = this.behind(at);
    return at;
  }

  private compareAt(at: number, rank: Buffer): number {
    return compareRanks(this.bytes, this.rankAt(at), this.rankLengthAt(at), rank);
  }

  private rankLengthAt(at: number): number {
    const length = this.bytes[at + 1]!;
    return length === LONG ? this.bytes.readUInt32BE(at + 2) : length;
  }

  private rankAt(at: number): number {
    return at + 2 + (this.bytes[at + 1] === LONG ? 4 : 0) + (this.bytes[at]! >= EXPIRES ? 8 : 0);
  }

  private nameAt(at: number): number {
    return this.rankAt(at) + (this.isByRange ? 0 : PLACE_BYTES);
  }

  /** Offset of the next row. */
  private behind(at: number): number {
    return this.rankAt(at) + this.rankLengthAt(at);
  }

  private positionAt(at: number): ScanPosition {
    const start = this.rankAt(at);
    const { bytes } = this;
    if (this.isByRange) return packed(bytes.subarray(start, start + this.rankLengthAt(at)));
    const hash14 = bytes[start]! * 256 + bytes[start + 1]!;
    return hash14 * 4294967296 + bytes.readUInt32BE(start + 2);
  }

  /** The key in the row at this offset. The name is copied, as the block's bytes change. */
  private foundAt(at: number): Found {
    const { bytes } = this;
    const key = Buffer.from(bytes.subarray(this.nameAt(at), this.behind(at)));
    const expireAtMs = bytes[at]! >= EXPIRES ? bytes.readDoubleBE(this.rankAt(at) - 8) : undefined;
    return { position: this.positionAt(at), key, kind: KINDS[bytes[at]! % EXPIRES]!, expireAtMs };
  }

  private insert(at: number, rank: Buffer, kind: KeyRecord['kind'], expireAtMs: number | undefined): void {
    const isLong = rank.length >= LONG;
    const doesExpire = expireAtMs !== undefined;
    this.open(at, 2 + (isLong ? 4 : 0) + (doesExpire ? 8 : 0) + rank.length);
    const { bytes } = this;
    let to = at;
    bytes[to++] = KINDS.indexOf(kind) + (doesExpire ? EXPIRES : 0);
    bytes[to++] = isLong ? LONG : rank.length;
    if (isLong) to = bytes.writeUInt32BE(rank.length, to);
    if (doesExpire) to = bytes.writeDoubleBE(expireAtMs, to);
    bytes.set(rank, to);
  }

  /** Makes room for this many bytes at an offset. */
  private open(at: number, length: number): void {
    const { bytes, usedBytes } = this;
    this.usedBytes += length;
    if (this.usedBytes <= bytes.length) {
      bytes.copyWithin(at + length, at, usedBytes);
      return;
    }
    this.bytes = Buffer.allocUnsafeSlow(this.usedBytes + FREE_BYTES);
    bytes.copy(this.bytes, 0, 0, at);
    bytes.copy(this.bytes, at + length, at, usedBytes);
  }

  private cut(at: number, end: number): void {
    if (end > this.usedBytes)
      invariant(false, 'a name ends behind its block', { at, end, usedBytes: this.usedBytes });
    this.bytes.copyWithin(at, end, this.usedBytes);
    this.usedBytes -= end - at;
  }
}

/** Compares two ranks. Most differ within a few bytes, and then `Buffer.compare` is slower. */
function compareRanks(bytes: Buffer, start: number, length: number, rank: Buffer): number {
  const both = Math.min(length, rank.length);
  for (let i = 0; i < both; i++) {
    const apart = bytes[start + i]! - rank[i]!;
    if (apart !== 0) return apart;
  }
  return length - rank.length;
}

export function isRankBefore(one: Buffer, other: Buffer): boolean {
  return compareRanks(one, 0, one.length, other) < 0;
}

export function rankOf(cached: CachedRecord, isByRange: boolean): Buffer {
  if (isByRange) return unpacked(cached.name);
  const { hash14, hash32 } = placeOfRecord(cached);
  const rank = Buffer.allocUnsafe(PLACE_BYTES + cached.name.length);
  rank.writeUInt16BE(hash14);
  rank.writeUInt32BE(hash32, 2);
  rank.write(cached.name, PLACE_BYTES, 'latin1');
  return rank;
}

/** The rank of a key that the engine holds. */
export function rankOfFound({ position, key }: Found): Buffer {
  return typeof position === 'string' ? key : Buffer.concat([rankOfPosition(position), key]);
}

export function rankOfPosition(position: ScanPosition): Buffer {
  if (typeof position === 'string') return unpacked(position);
  const rank = Buffer.allocUnsafe(PLACE_BYTES);
  rank.writeUInt16BE(Math.floor(position / 4294967296));
  rank.writeUInt32BE(position % 4294967296, 2);
  return rank;
}

/** The position of a rank that `rankOfPosition` has made. */
export function positionOfRank(rank: Buffer, isByRange: boolean): ScanPosition {
  return isByRange ? packed(rank) : rank.readUInt16BE() * 4294967296 + rank.readUInt32BE(2);
}
