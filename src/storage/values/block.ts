/**
 * The format of a value log file (docs/internals/value-log.md): a sequence of blocks, each of which holds a
 * few rows. The rows are compressed together, because small values compress poorly on their own.
 *
 *   block  u32 checksum | u32 block length | u8 0 | Snappy-compressed rows
 *   row    varint key length | key | varint value length | value
 *
 * A row's *position* is its offset in the uncompressed rows, so a read decompresses nothing that follows its value.
 *
 * Feature level 7 wrote *legacy* blocks, in which the position is the row's index:
 *
 *   block  u32 checksum | u32 block length | varint count | count entries | Snappy-compressed values
 *   entry  varint key length | key | varint value length
 *
 * The checksum is the CRC32 of everything after it, seeded with the block's location. A block that was
 * written to or read from the wrong place therefore fails verification. Older blocks have a CRC32C, which takes
 * three times as long.
 */
import { crc32, crc32c } from '@node-rs/crc32';
import { ByteReader, sliceOf, writeVarint32 } from '../../util/bytes.js';
import { Slab } from '../../util/slab.js';
import { CorruptionError } from '../corruption.js';
import { keyBytesAt, ROW_HEADER_BYTES, type Slabs, valueBytesAt } from '../engine/packed-batch.js';
import {
  borrowDecompressed,
  borrowStored,
  compressedBytesMax,
  decompressSnappy,
  storeAsSnappy,
} from '../snappy.js';
import { BlockCompressor } from './block-compressor.js';

const CHECKSUM_BYTES = 4;
export const BLOCK_HEADER_BYTES = CHECKSUM_BYTES + 4;
/** The most that the two lengths of a row take. */
const ROW_OVERHEAD_BYTES = 10;

/** The directory of the value log, relative to the node's data directory. */
export const VALUES_DIRECTORY = 'engine/values';

export function valueFilePath(file: number): string {
  return `${VALUES_DIRECTORY}/${String(file).padStart(6, '0')}.vlog`;
}

/** Returns the number of a value log file, or undefined for any other name. */
export function parseValueFileName(name: string): number | undefined {
  return /^\d+\.vlog$/.test(name) ? Number.parseInt(name, 10) : undefined;
}

export interface BlockLocation {
  readonly file: number;
  readonly offset: number;
}

export interface BlockRow {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly position: number;
}

/** Where a value is within its block. */
export interface ValueExtent {
  readonly position: number;
  readonly valueBytes: number;
}

/** Encodes one block after another. */
export class BlockEncoder {
  private rows = new Slab(Buffer.allocUnsafeSlow(8 * 1024));
  private used = 0;
  private readonly compressor = new BlockCompressor();

  /** Adds a packed row to the open block, and returns its position. */
  add(slab: Slab, at: number): number {
    const keyBytes = keyBytesAt(slab, at);
    const valueBytes = valueBytesAt(slab, at);
    const position = this.used;
    const endMax = position + ROW_OVERHEAD_BYTES + keyBytes + valueBytes;
    if (endMax > this.rows.bytes.length) {
      const grown = new Slab(Buffer.allocUnsafeSlow(Math.max(endMax, 2 * this.rows.bytes.length)));
      this.rows.copy(0, position, grown, 0);
      this.rows = grown;
    }
    const { rows } = this;
    const keyStart = at + ROW_HEADER_BYTES;
    const keyEnd = slab.copy(keyStart, keyBytes, rows, writeVarint32(keyBytes, rows.bytes, position));
    this.used = slab.copy(
      keyStart + keyBytes,
      valueBytes,
      rows,
      writeVarint32(valueBytes, rows.bytes, keyEnd),
    );
    return position;
  }

  /** Appends the open block to `out`, and returns its length. */
  close(location: BlockLocation, out: Slabs, isCompressed = true): number {
    const rows = this.rows.slice(0, this.used);
    this.used = 0;
    const slab = out.reserve(BLOCK_HEADER_BYTES + 1 + compressedBytesMax(rows.length));
    const start = out.used;
    slab.bytes[start + BLOCK_HEADER_BYTES] = 0;
    const rowsAt = start + BLOCK_HEADER_BYTES + 1;
    out.used = isCompressed
      ? this.compressor.compress(rows, slab.bytes, rowsAt)
      : storeAsSnappy(rows, slab.bytes, rowsAt);
    slab.words.setUint32(start + CHECKSUM_BYTES, out.used - start);
    const checked = slab.slice(start + CHECKSUM_BYTES, out.used - start - CHECKSUM_BYTES);
    slab.words.setUint32(start, crc32(checked, seedOf(location)));
    return out.used - start;
  }
}

/** Returns the length that the block at `start` claims to have. It has not been verified. */
export function blockLengthAt(bytes: Buffer, start: number): number {
  return bytes.readUInt32BE(start + CHECKSUM_BYTES);
}

/** A block whose checksum has been verified. */
export class Block {
  private unpacked: Buffer | undefined;
  private prefixBytes = 0;

  /** Throws `CorruptionError` if `bytes` is not the block that was written at this location. */
  constructor(
    private readonly bytes: Buffer,
    readonly location: BlockLocation,
  ) {
    const isValid =
      bytes.length > BLOCK_HEADER_BYTES && ((!this.isLegacy && this.matches(crc32)) || this.matches(crc32c));
    if (!isValid) throw corruptBlock(location, 'checksum mismatch');
  }

  rows(): BlockRow[] {
    if (this.isLegacy) return this.legacyRows();
    const input = new ByteReader(decompressSnappy(this.bytes, BLOCK_HEADER_BYTES + 1));
    const rows: BlockRow[] = [];
    while (input.remaining > 0)
      rows.push({ position: input.position, key: input.bytes(), value: input.bytes() });
    return rows;
  }

  /** Decompresses at least a prefix of the rows, for the calls to `borrowValue` that follow before the next decompression. */
  unpack(prefixBytes = Number.POSITIVE_INFINITY): void {
    if (!this.isLegacy)
      this.unpacked =
        borrowStored(this.bytes, BLOCK_HEADER_BYTES + 1) ??
        borrowDecompressed(this.bytes, BLOCK_HEADER_BYTES + 1, prefixBytes);
    this.prefixBytes = prefixBytes;
  }

  /** The result is valid until the next read of any block or table. Throws `CorruptionError` if another row is at the position. */
  borrowValue(key: Buffer, { position, valueBytes }: ValueExtent): Buffer {
    const end = position + ROW_OVERHEAD_BYTES + key.length + valueBytes;
    if (end > this.prefixBytes) this.unpack(end);
    const found = this.unpacked
      ? findValue(this.unpacked, key, position, valueBytes)
      : this.legacyValue(key, position);
    if (found?.length !== valueBytes)
      throw corruptBlock(
        this.location,
        'the value log is corrupt; the value stored here belongs to a different key than the one requested',
      );
    return found;
  }

  private matches(checksum: typeof crc32): boolean {
    return (
      checksum(sliceOf(this.bytes, CHECKSUM_BYTES), seedOf(this.location)) === this.bytes.readUInt32BE(0)
    );
  }

  private get isLegacy(): boolean {
    return this.bytes[BLOCK_HEADER_BYTES] !== 0;
  }

  private legacyValue(key: Buffer, index: number): Buffer | undefined {
    const row = this.legacyRows(borrowDecompressed)[index];
    return row?.key.equals(key) ? row.value : undefined;
  }

  private legacyRows(decompress: typeof borrowDecompressed = decompressSnappy): BlockRow[] {
    const input = new ByteReader(this.bytes, BLOCK_HEADER_BYTES);
    const entries: (readonly [key: Buffer, valueBytes: number])[] = [];
    for (let count = input.varint(); count > 0; count--) entries.push([input.bytes(), input.varint()]);
    const values = new ByteReader(decompress(this.bytes, input.position, Infinity));
    return entries.map(([key, valueBytes], position) => ({ position, key, value: values.raw(valueBytes) }));
  }
}

/** Returns undefined unless the row at the position has this key, and a value of this length. */
function findValue(rows: Buffer, key: Buffer, position: number, valueBytes: number): Buffer | undefined {
  const keyStart = skipLength(rows, position, key.length);
  const valueStart = skipLength(rows, keyStart + key.length, valueBytes);
  if (valueStart + valueBytes > rows.length) return undefined;
  for (let at = key.length - 1; at >= 0; at--) if (rows[keyStart + at] !== key[at]) return undefined;
  return sliceOf(rows, valueStart, valueBytes);
}

/** Returns the offset after the varint, or one beyond the rows if it is not the expected one. */
function skipLength(rows: Buffer, start: number, expected: number): number {
  let at = start;
  let rest = expected;
  for (; rest >= 128 && rows[at] === ((rest & 127) | 128); rest >>>= 7) at++;
  return rest < 128 && rows[at] === rest ? at + 1 : rows.length + 1;
}

export function corruptBlock({ file, offset }: BlockLocation, problem: string): CorruptionError {
  return new CorruptionError(`${valueFilePath(file)} at offset ${offset}: ${problem}`);
}

function seedOf({ file, offset }: BlockLocation): number {
  return (Math.imul(file, 0x9e3779b1) + offset) >>> 0;
}
