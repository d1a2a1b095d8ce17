/**
 * Parsers for LevelDB's log, MANIFEST and table file formats, which verify their checksums.
 * The formats are defined in LevelDB's `log_format.md`, `table_format.md` and `version_edit.cc`, and all
 * numbers are little-endian. This file does no I/O.
 *
 * Talus verifies the checksums because LevelDB does so only in part. It silently drops log records with a bad
 * checksum and pages of zeros, and does not verify table blocks at all, since classic-level does not expose
 * those options.
 */
import { crc32c } from '@node-rs/crc32';
import { sliceOf } from '../../util/bytes.js';
import { CorruptionError, catchCorruption } from '../corruption.js';
import { decompressSnappy } from '../snappy.js';

export const LOG_BLOCK_BYTES = 32_768;
export const HEADER_BYTES = 7;
export const FULL = 1;
export const FIRST = 2;
export const MIDDLE = 3;
export const LAST = 4;

export interface LogScan {
  readonly records: readonly Buffer[];
  /** The offsets at which records are corrupt or missing even though later records exist. */
  readonly corruption: readonly number[];
}

/**
 * Parses the records of a write-ahead log or a MANIFEST. Invalid bytes at the end are a write that was torn
 * by a power failure and never acknowledged, so they do not count as corruption. The disk may have persisted
 * any subset of that write's pages, so later fragments of the same record prove nothing. A later record does
 * prove corruption, because it was started only after the previous one was on disk.
 */
export function scanLevelLog(bytes: Buffer): LogScan {
  const scanner = new LevelLogScanner();
  return { records: scanner.add(bytes), corruption: scanner.corruption };
}

const ZERO_BLOCK = Buffer.alloc(LOG_BLOCK_BYTES);

/**
 * `scanLevelLog` for a file that is read in chunks. Every chunk but the last must be a whole number of
 * blocks.
 */
export class LevelLogScanner {
  /** The offsets at which records are corrupt or missing even though later records exist. */
  readonly corruption: number[] = [];
  private offset = 0;
  /** The fragments of the record that is being assembled. */
  private fragments: Buffer[] | undefined;
  /** The offset of an invalid fragment, if no record has started after it. */
  private invalidOffset: number | undefined;

  /** True if the bytes so far end with an invalid or incomplete record. */
  get isTorn(): boolean {
    return this.invalidOffset !== undefined || this.fragments !== undefined;
  }

  /** Returns the records that end in this chunk. */
  add(chunk: Buffer): Buffer[] {
    const records: Buffer[] = [];
    for (let at = 0; at < chunk.length; at += LOG_BLOCK_BYTES) {
      const block = chunk.subarray(at, at + LOG_BLOCK_BYTES);
      if (this.invalidOffset === undefined || !block.equals(ZERO_BLOCK)) this.scanBlock(block, records);
      this.offset += block.length;
    }
    return records;
  }

  private scanBlock(block: Buffer, records: Buffer[]): void {
    for (let at = 0; at + HEADER_BYTES <= block.length;) {
      const startsRecord = block[at + 6] === FULL || block[at + 6] === FIRST;
      const fragment = startsRecord || this.invalidOffset === undefined ? readFragment(block, at) : undefined;
      if (fragment === undefined) {
        this.invalidOffset ??= this.offset + at;
        at++;
        continue;
      }
      if (startsRecord) this.beginRecord(this.offset + at);
      const { fragments } = this;
      fragments?.push(fragment.content);
      if (fragments !== undefined && (fragment.type === FULL || fragment.type === LAST)) {
        records.push(fragments.length === 1 ? fragments[0]! : Buffer.concat(fragments));
        this.fragments = undefined;
      }
      at += HEADER_BYTES + fragment.content.length;
    }
  }

  private beginRecord(offset: number): void {
    if (this.invalidOffset !== undefined) this.corruption.push(this.invalidOffset);
    // The previous record was started but never completed.
    else if (this.fragments !== undefined) this.corruption.push(offset);
    this.invalidOffset = undefined;
    this.fragments = [];
  }
}

/**
 * Returns the records of a log that is still being written, from offset `start` on, and the offset after the last one.
 * `bytes` must begin at the start of a block.
 */
export function readCompleteRecords(bytes: Buffer, start: number): { records: Buffer[]; end: number } {
  const records: Buffer[] = [];
  const fragments: Buffer[] = [];
  for (let [at, end] = [start, start]; ;) {
    const restOfBlock = LOG_BLOCK_BYTES - (at % LOG_BLOCK_BYTES);
    if (restOfBlock < HEADER_BYTES) at += restOfBlock;
    const fragment = readFragment(bytes, at);
    if (fragment === undefined) return { records, end };
    fragments.push(fragment.content);
    at += HEADER_BYTES + fragment.content.length;
    if (fragment.type === FIRST || fragment.type === MIDDLE) continue;
    records.push(Buffer.concat(fragments.splice(0)));
    end = at;
  }
}

function readFragment(
  bytes: Buffer,
  at: number,
): { readonly type: number; readonly content: Buffer } | undefined {
  if (at + HEADER_BYTES > bytes.length) return undefined;
  const length = bytes.readUInt16LE(at + 4);
  const type = bytes[at + 6]!;
  const end = at + HEADER_BYTES + length;
  if (
    type < FULL ||
    type > LAST ||
    end > bytes.length ||
    (at % LOG_BLOCK_BYTES) + HEADER_BYTES + length > LOG_BLOCK_BYTES
  )
    return undefined;
  if (maskedCrc32c(bytes.subarray(at + 6, end)) !== bytes.readUInt32LE(at)) return undefined;
  return { type, content: bytes.subarray(at + HEADER_BYTES, end) };
}

/**
 * Returns LevelDB's masked CRC32C. The CRC is rotated and offset, because a plain CRC is weak for data that
 * contains embedded CRCs.
 */
export function maskedCrc32c(bytes: Buffer): number {
  return mask(crc32c(bytes));
}

function mask(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + 0xa282ead8) >>> 0;
}

/**
 * Returns the first sequence number of a logged write batch, and its number of operations. Sequence numbers
 * have no gaps.
 */
export function readBatchHeader(record: Buffer): { readonly first: number; readonly count: number } {
  if (record.length < 12) throw new CorruptionError('write batch is shorter than its header');
  return { first: Number(record.readBigUInt64LE(0)), count: record.readUInt32LE(8) };
}

export const FOOTER_BYTES = 48;
export const TRAILER_BYTES = 5;
export const SNAPPY = 1;
/** The last byte of a filter block, which has one filter per 2^11 bytes of the table. Other blocks end in 0. */
export const FILTER_SPAN_BITS = 11;
export const MAGIC = Buffer.from('57fb808b247547db', 'hex');

export interface BlockHandle {
  readonly offset: number;
  readonly size: number;
}

/**
 * Verifies the checksum of every block in a table file, and throws `CorruptionError` on a mismatch. This
 * covers the data blocks and their index, as well as the Bloom filter and the metaindex that points to it.
 */
export function checkTable(bytes: Buffer): void {
  for (const index of readFooter(bytes))
    for (const { handle } of readIndex(readBlock(bytes, index))) verifyBlock(storedAt(bytes, handle), handle);
}

/** An entry of an index block. In a table's index, `key` is an upper bound of the internal keys in the block. */
export interface IndexEntry {
  readonly key: string;
  readonly handle: BlockHandle;
}

/** Lists the data blocks of a table file. Throws `CorruptionError` if its footer or index is corrupt. */
export function listDataBlocks(bytes: Buffer): (IndexEntry & { readonly isIntact: boolean })[] {
  const [, index] = readFooter(bytes);
  return readIndex(readBlock(bytes, index)).map((entry) => ({
    ...entry,
    isIntact: hasValidChecksum(storedAt(bytes, entry.handle), entry.handle.size),
  }));
}

/** Finds the data blocks without the index, up to the first bad one. `isComplete` is true if the filter follows them. */
export function scanDataBlocks(bytes: Buffer): {
  readonly blocks: IndexEntry[];
  readonly isComplete: boolean;
} {
  const blocks: IndexEntry[] = [];
  for (const handle of scanBlocks(bytes)) {
    const block = readBlock(bytes, handle);
    if (block.at(-1) === FILTER_SPAN_BITS) return { blocks, isComplete: true };
    const last = readEntries(block).at(-1);
    if (last === undefined) break;
    blocks.push({ key: last.key, handle });
  }
  return { blocks, isComplete: false };
}

/** A block ends at the first compression type that is followed by the checksum of the bytes so far. */
function* scanBlocks(bytes: Buffer): Iterable<BlockHandle> {
  let [offset, summedTo, crc] = [0, 0, 0];
  for (let end = 0; end + TRAILER_BYTES <= bytes.length; end++) {
    if (end <= offset || bytes[end]! > SNAPPY) continue;
    crc = crc32c(bytes.subarray(summedTo, end + 1), crc);
    summedTo = end + 1;
    if (mask(crc) !== bytes.readUInt32LE(summedTo)) continue;
    yield { offset, size: end - offset };
    [offset, summedTo, crc] = [end + TRAILER_BYTES, end + TRAILER_BYTES, 0];
  }
}

/** Returns the block with a table's Bloom filters, or undefined if it is missing or corrupt. */
export function readFilterBlock(bytes: Buffer): Buffer | undefined {
  try {
    const [metaIndex] = readFooter(bytes);
    const handle = findFilterBlock(readBlock(bytes, metaIndex));
    return handle && readBlock(bytes, handle);
  } catch (error) {
    return void catchCorruption(error);
  }
}

export function findFilterBlock(metaIndex: Buffer): BlockHandle | undefined {
  return readIndex(metaIndex).find(({ key }) => key === 'filter.leveldb.BuiltinBloomFilter2')?.handle;
}

/** `bytes` is the end of a table file. */
export function readFooter(bytes: Buffer): readonly [metaIndex: BlockHandle, index: BlockHandle] {
  const footer = bytes.subarray(Math.max(0, bytes.length - FOOTER_BYTES));
  if (footer.length < FOOTER_BYTES || !footer.subarray(40).equals(MAGIC))
    throw new CorruptionError('table file has no valid footer');
  const input = new VarintReader(footer.subarray(0, 40));
  return [readBlockHandle(input), readBlockHandle(input)];
}

/**
 * Verifies a block that was read with its trailer, and returns a copy of its contents. `allocate` supplies the memory,
 * and may return more than requested.
 */
export function unpackBlock(
  stored: Buffer,
  handle: BlockHandle,
  allocate: (bytes: number) => Buffer = Buffer.allocUnsafe,
): Buffer {
  verifyBlock(stored, handle);
  const content = stored.subarray(0, handle.size);
  if (stored[handle.size] === SNAPPY) return decompressSnappy(content, 0, Number.POSITIVE_INFINITY, allocate);
  const copy = allocate(handle.size).subarray(0, handle.size);
  copy.set(content);
  return copy;
}

function readBlock(table: Buffer, handle: BlockHandle): Buffer {
  return unpackBlock(storedAt(table, handle), handle);
}

function storedAt(table: Buffer, { offset, size }: BlockHandle): Buffer {
  return table.subarray(offset, offset + size + TRAILER_BYTES);
}

export function verifyBlock(stored: Buffer, { offset, size }: BlockHandle): void {
  const isWhole = stored.length >= size + TRAILER_BYTES;
  if (!isWhole || !hasValidChecksum(stored, size)) throw badBlock(offset, isWhole);
}

function badBlock(offset: number, isWhole: boolean): CorruptionError {
  return new CorruptionError(
    isWhole
      ? `checksum mismatch in the block at offset ${offset}`
      : `block at offset ${offset} extends beyond the end of the table file`,
  );
}

function hasValidChecksum(stored: Buffer, size: number): boolean {
  return maskedCrc32c(sliceOf(stored, 0, size + 1)) === readUint32(stored, size + 1);
}

/** Unlike `Buffer.readUInt32LE`, this does not validate its arguments, which would take longer than the read. */
export function readUint32(bytes: Buffer, at: number): number {
  return (bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24)) >>> 0;
}

function readIndex(index: Buffer): IndexEntry[] {
  return readEntries(index).map(({ key, value }) => ({
    key,
    handle: readBlockHandle(new VarintReader(value)),
  }));
}

interface BlockEntry {
  readonly key: string;
  readonly value: Buffer;
}

function readEntries(block: Buffer): BlockEntry[] {
  if (block.length < 4) throw new CorruptionError('block is truncated');
  const input = new VarintReader(
    block.subarray(0, block.length - 4 - 4 * block.readUInt32LE(block.length - 4)),
  );
  const entries: BlockEntry[] = [];
  for (let key = ''; !input.atEnd;) {
    const [sharedBytes, keyBytes, valueBytes] = [input.varint(), input.varint(), input.varint()];
    key = key.slice(0, sharedBytes) + input.latin1(keyBytes);
    entries.push({ key, value: input.raw(valueBytes) });
  }
  return entries;
}

function readBlockHandle(input: VarintReader): BlockHandle {
  return { offset: input.varint(), size: input.varint() };
}

export class VarintReader {
  private position = 0;

  constructor(private readonly bytes: Buffer) {}

  get atEnd(): boolean {
    return this.position >= this.bytes.length;
  }

  varint(): number {
    let value = 0;
    for (let scale = 1; scale < 2 ** 56; scale *= 128) {
      const byte = this.bytes[this.position++];
      if (byte === undefined) break;
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
    throw new CorruptionError('varint is truncated or too long');
  }

  skip(count: number): void {
    this.position += count;
    if (this.position > this.bytes.length) throw new CorruptionError('unexpected end of data');
  }

  raw(length: number): Buffer {
    this.skip(length);
    return this.bytes.subarray(this.position - length, this.position);
  }

  skipBytes(): void {
    this.skip(this.varint());
  }

  /** Reads length-prefixed bytes as latin1 text, which does not keep the input buffer alive. */
  latin1(length = this.varint()): string {
    this.skip(length);
    return this.bytes.toString('latin1', this.position - length, this.position);
  }
}
