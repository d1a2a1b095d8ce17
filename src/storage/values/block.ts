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
 * The checksum is the CRC32C of everything after it, seeded with the block's location. A block that was
 * written to or read from the wrong place therefore fails verification.
 */
import { crc32c } from '@node-rs/crc32';
import { allocateShortLived, ByteReader, ByteWriter, FormatError, sliceOf } from '../../util/bytes.js';
import { CorruptionError } from '../corruption.js';
import type { Slabs } from '../engine/packed-batch.js';
import { compressedBytesMax, compressSnappy, decompressSnappy, storeAsSnappy } from '../snappy.js';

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

/** Holds the uncompressed rows of the block that is being read, unless it is unusually large. */
const scratch = Buffer.allocUnsafeSlow(128 * 1024);

function scratchFor(bytes: number): Buffer {
  return bytes <= scratch.length ? scratch : Buffer.allocUnsafeSlow(bytes);
}

/** After `blocksMin` blocks in a row have not shrunk to `ratio`, only some small blocks are compressed, until one does. */
const INCOMPRESSIBLE = { ratio: 0.95, blocksMin: 32, retryBlocks: 8, skippedBytesMax: 8 * 1024 };

/** Encodes one block after another. */
export class BlockEncoder {
  private readonly rows = new ByteWriter(8 * 1024);
  /** The number of blocks since one has shrunk. */
  private incompressibleBlocks = 0;

  /** Adds a row to the open block, and returns its position. */
  add(key: Buffer, value: Buffer): number {
    const position = this.rows.length;
    this.rows.bytes(key).bytes(value);
    return position;
  }

  /** Appends the open block to `out`, and returns its length. */
  close(location: BlockLocation, out: Slabs): number {
    const rows = this.rows.take();
    const slab = out.reserve(BLOCK_HEADER_BYTES + 1 + compressedBytesMax(rows.length));
    const start = out.used;
    slab[start + BLOCK_HEADER_BYTES] = 0;
    const { incompressibleBlocks: blocks } = this;
    const isTried =
      blocks < INCOMPRESSIBLE.blocksMin ||
      blocks % INCOMPRESSIBLE.retryBlocks === 0 ||
      rows.length > INCOMPRESSIBLE.skippedBytesMax;
    out.used = (isTried ? compressSnappy : storeAsSnappy)(rows, slab, start + BLOCK_HEADER_BYTES + 1);
    this.incompressibleBlocks = out.used - start < INCOMPRESSIBLE.ratio * rows.length ? 0 : blocks + 1;
    slab.writeUInt32BE(out.used - start, start + CHECKSUM_BYTES);
    slab.writeUInt32BE(
      crc32c(sliceOf(slab, start + CHECKSUM_BYTES, out.used - start - CHECKSUM_BYTES), seedOf(location)),
      start,
    );
    return out.used - start;
  }
}

/** Returns the length that the block at `start` claims to have. It has not been verified. */
export function blockLengthAt(bytes: Buffer, start: number): number {
  return bytes.readUInt32BE(start + CHECKSUM_BYTES);
}

/** A block whose checksum has been verified. */
export class Block {
  /** Throws `CorruptionError` if `bytes` is not the block that was written at this location. */
  constructor(
    private readonly bytes: Buffer,
    readonly location: BlockLocation,
  ) {
    const isValid =
      bytes.length > BLOCK_HEADER_BYTES &&
      crc32c(sliceOf(bytes, CHECKSUM_BYTES), seedOf(location)) === bytes.readUInt32BE(0);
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

  /** Returns a copy of the key's value. Throws `CorruptionError` if another row is at its position. */
  value(key: Buffer, extent: ValueExtent): Buffer {
    const found = this.borrowValue(key, extent);
    const value = allocateShortLived(found.length);
    value.set(found);
    return value;
  }

  /** Like `value`, but the result is valid only until the next read of any block. */
  borrowValue(key: Buffer, extent: ValueExtent): Buffer {
    const end = extent.position + ROW_OVERHEAD_BYTES + key.length + extent.valueBytes;
    const rows = this.isLegacy
      ? undefined
      : new ByteReader(decompressSnappy(this.bytes, BLOCK_HEADER_BYTES + 1, end, scratchFor));
    return this.slice(key, extent, rows);
  }

  /** Like `value`, for several keys. The results may share a larger buffer. */
  values(wanted: readonly { readonly key: Buffer; readonly pointer: ValueExtent }[]): Buffer[] {
    if (wanted.length === 1 || this.isLegacy)
      return wanted.map(({ key, pointer }) => this.value(key, pointer));
    const rows = new ByteReader(
      decompressSnappy(this.bytes, BLOCK_HEADER_BYTES + 1, Infinity, allocateShortLived),
    );
    return wanted.map(({ key, pointer }) => this.slice(key, pointer, rows));
  }

  private slice(key: Buffer, { position, valueBytes }: ValueExtent, rows: ByteReader | undefined): Buffer {
    const found = rows === undefined ? this.legacyValue(key, position) : this.find(rows, key, position);
    if (found?.length !== valueBytes)
      throw corruptBlock(
        this.location,
        'the value log is corrupt; the value stored here belongs to a different key than the one requested',
      );
    return found;
  }

  private find(input: ByteReader, key: Buffer, position: number): Buffer | undefined {
    try {
      input.position = position;
      if (input.varint() !== key.length) return undefined;
      for (let at = 0; at < key.length; at++) if (input.u8() !== key[at]) return undefined;
      return input.bytes();
    } catch (error) {
      if (error instanceof FormatError) return undefined;
      throw error;
    }
  }

  private get isLegacy(): boolean {
    return this.bytes[BLOCK_HEADER_BYTES] !== 0;
  }

  private legacyValue(key: Buffer, index: number): Buffer | undefined {
    const row = this.legacyRows(scratchFor)[index];
    return row?.key.equals(key) ? row.value : undefined;
  }

  private legacyRows(allocate?: (bytes: number) => Buffer): BlockRow[] {
    const input = new ByteReader(this.bytes, BLOCK_HEADER_BYTES);
    const entries: (readonly [key: Buffer, valueBytes: number])[] = [];
    for (let count = input.varint(); count > 0; count--) entries.push([input.bytes(), input.varint()]);
    const values = new ByteReader(decompressSnappy(this.bytes, input.position, Infinity, allocate));
    return entries.map(([key, valueBytes], position) => ({ position, key, value: values.raw(valueBytes) }));
  }
}

export function corruptBlock({ file, offset }: BlockLocation, problem: string): CorruptionError {
  return new CorruptionError(`${valueFilePath(file)} at offset ${offset}: ${problem}`);
}

function seedOf({ file, offset }: BlockLocation): number {
  return (Math.imul(file, 0x9e3779b1) + offset) >>> 0;
}
