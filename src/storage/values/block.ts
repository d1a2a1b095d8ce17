/**
 * The format of a value log file (docs/internals/value-log.md): a sequence of blocks, each of which holds a
 * few rows. Values are compressed together, because small values compress poorly on their own. Keys are not
 * compressed, so that garbage collection can tell which values are live without decompressing them.
 *
 *   block  u32 checksum | u32 block length | varint count | count entries | Snappy-compressed values
 *   entry  varint key length | key | varint value length
 *
 * The checksum is the CRC32C of everything after it, seeded with the block's location. A block that was
 * written to or read from the wrong place therefore fails verification.
 */
import { crc32c } from '@node-rs/crc32';
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { CorruptionError } from '../corruption.js';
import { compressedBytesMax, compressSnappy, decompressSnappy } from '../snappy.js';

const CHECKSUM_BYTES = 4;
export const BLOCK_HEADER_BYTES = CHECKSUM_BYTES + 4;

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
}

/** Holds the uncompressed values of the block that is being encoded or decoded, unless it is unusually large. */
const scratch = Buffer.allocUnsafeSlow(128 * 1024);

function scratchFor(bytes: number): Buffer {
  return bytes <= scratch.length ? scratch : Buffer.allocUnsafeSlow(bytes);
}

/** Returns the space that `encodeBlock` may need. */
export function blockBytesMax(rows: readonly BlockRow[]): number {
  let bytes = 0;
  for (const { key, value } of rows) bytes += 16 + key.length + value.length;
  return BLOCK_HEADER_BYTES + compressedBytesMax(bytes);
}

/** Encodes the rows into `out` at offset `start`, and returns the length of the block. */
export function encodeBlock(
  rows: readonly BlockRow[],
  location: BlockLocation,
  out: Buffer,
  start: number,
): number {
  const entries = new ByteWriter().varint(rows.length);
  let valueBytes = 0;
  for (const { key, value } of rows) {
    entries.bytes(key).varint(value.length);
    valueBytes += value.length;
  }
  const values = scratchFor(valueBytes);
  let filled = 0;
  for (const { value } of rows) {
    values.set(value, filled);
    filled += value.length;
  }
  out.set(entries.finish(), start + BLOCK_HEADER_BYTES);
  const end = compressSnappy(values.subarray(0, filled), out, start + BLOCK_HEADER_BYTES + entries.length);
  out.writeUInt32BE(end - start, start + CHECKSUM_BYTES);
  out.writeUInt32BE(crc32c(out.subarray(start + CHECKSUM_BYTES, end), seedOf(location)), start);
  return end - start;
}

/** Returns the length that the block at `start` claims to have. It has not been verified. */
export function blockLengthAt(bytes: Buffer, start: number): number {
  return bytes.readUInt32BE(start + CHECKSUM_BYTES);
}

/** A block whose checksum has been verified. */
export class Block {
  /** The start and end of each key in `bytes`. */
  private readonly keyOffsets: number[] = [];
  /** The offset of each value in the uncompressed data, followed by the offset of the end. */
  private readonly valueOffsets = [0];
  private readonly compressed: Buffer;
  private decodedKeys: readonly Buffer[] | undefined;

  /** Throws `CorruptionError` if `bytes` is not the block that was written at this location. */
  constructor(
    private readonly bytes: Buffer,
    readonly location: BlockLocation,
  ) {
    const isValid =
      bytes.length > BLOCK_HEADER_BYTES &&
      crc32c(bytes.subarray(CHECKSUM_BYTES), seedOf(location)) === bytes.readUInt32BE(0);
    if (!isValid) throw corruptBlock(location, 'checksum mismatch');
    const input = new ByteReader(bytes, BLOCK_HEADER_BYTES);
    for (let count = input.varint(), offset = 0; count > 0; count--) {
      const keyBytes = input.varint();
      this.keyOffsets.push(input.position, input.position + keyBytes);
      input.position += keyBytes;
      offset += input.varint();
      this.valueOffsets.push(offset);
    }
    this.compressed = input.raw(input.remaining);
  }

  get keys(): readonly Buffer[] {
    const { bytes, keyOffsets } = this;
    this.decodedKeys ??= Array.from({ length: keyOffsets.length / 2 }, (_, index) =>
      bytes.subarray(keyOffsets[2 * index], keyOffsets[2 * index + 1]),
    );
    return this.decodedKeys;
  }

  hasKeyAt(index: number, key: Buffer): boolean {
    const from = this.keyOffsets[2 * index];
    if (from === undefined || this.keyOffsets[2 * index + 1]! - from !== key.length) return false;
    for (let at = 0; at < key.length; at++) if (this.bytes[from + at] !== key[at]) return false;
    return true;
  }

  /** Returns copies of the values with the given indexes. Decompresses only as much as they require. */
  values(indexes: readonly number[]): Buffer[] {
    const { valueOffsets } = this;
    let last = 0;
    for (const index of indexes) last = Math.max(last, index);
    if (last + 1 >= valueOffsets.length) throw corruptBlock(this.location, `no value with index ${last}`);
    const all = decompressSnappy(this.compressed, valueOffsets[last + 1], scratchFor);
    return indexes.map((index) => {
      const value = Buffer.allocUnsafe(valueOffsets[index + 1]! - valueOffsets[index]!);
      value.set(all.subarray(valueOffsets[index], valueOffsets[index + 1]));
      return value;
    });
  }
}

export function corruptBlock({ file, offset }: BlockLocation, problem: string): CorruptionError {
  return new CorruptionError(`${valueFilePath(file)} at offset ${offset}: ${problem}`);
}

function seedOf({ file, offset }: BlockLocation): number {
  return (Math.imul(file, 0x9e3779b1) + offset) >>> 0;
}
