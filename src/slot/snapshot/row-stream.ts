/**
 * Serializes a state's rows into a byte stream of fixed-size chunks for a snapshot, and reassembles the rows
 * from the chunks.
 *
 *   row = u32 key length | u32 value length | key without its state id | value
 *
 * A row is a key-value pair in the storage engine, and a state is one version of a replica's data. The state
 * id, which prefixes every key, is local to a node, so the stream omits it.
 *
 * A value can be 64 MiB while a chunk is at most 256 KiB, so a row may span many chunks. This keeps a large
 * value from delaying other traffic on the connection. The receiver buffers one incomplete row of at most
 * `ROW_BYTES_MAX`.
 */

import { FormatError } from '../../util/bytes.js';
import { plural } from '../../util/plural.js';
import { Slab } from '../../util/slab.js';
import { extendChecksum } from './chunk-checksums.js';

export interface Row {
  readonly key: Buffer;
  readonly value: Buffer;
}

const HEADER_BYTES = 8;
/** Larger than any row that a log entry can produce, even if every byte of its key is escaped. */
const ROW_BYTES_MAX = 256 * 1024 * 1024;
const NO_BYTES = Buffer.allocUnsafe(0);
const header = new Slab(Buffer.alloc(HEADER_BYTES));

export class RowChunker {
  rows = 0;
  /** CRC32C of all chunks returned so far. */
  checksum = 0;
  private readonly full: Buffer[] = [];
  /** The chunk that is being filled. It is allocated when it is needed. */
  private chunk = NO_BYTES;
  private used = 0;

  constructor(private readonly chunkBytes: number) {}

  add({ key, value }: Row): void {
    header.words.setUint32(0, key.length);
    header.words.setUint32(4, value.length);
    this.append(header.bytes);
    this.append(key);
    this.append(value);
    this.rows++;
  }

  /** Yields the full chunks that are buffered. If `flush` is set, also yields the final partial chunk. */
  *takeChunks(flush: boolean): Iterable<Buffer> {
    if (flush && this.used > 0) this.closeChunk();
    for (const chunk of this.full.splice(0)) {
      this.checksum = extendChecksum(this.checksum, chunk);
      yield chunk;
    }
  }

  /** The buffered bytes as a fraction of a chunk. */
  get fill(): number {
    return this.full.length + this.used / this.chunkBytes;
  }

  get hasFullChunk(): boolean {
    return this.full.length > 0;
  }

  private append(bytes: Buffer): void {
    if (this.used + bytes.length >= this.chunk.length) return this.appendAcrossChunks(bytes);
    this.chunk.set(bytes, this.used);
    this.used += bytes.length;
  }

  private appendAcrossChunks(bytes: Buffer): void {
    for (let at = 0; at < bytes.length;) {
      if (this.used === 0) this.chunk = Buffer.allocUnsafe(this.chunkBytes);
      const count = Math.min(bytes.length - at, this.chunkBytes - this.used);
      this.chunk.set(count === bytes.length ? bytes : bytes.subarray(at, at + count), this.used);
      at += count;
      this.used += count;
      if (this.used === this.chunkBytes) this.closeChunk();
    }
  }

  private closeChunk(): void {
    this.full.push(this.chunk.subarray(0, this.used));
    this.chunk = NO_BYTES;
    this.used = 0;
  }
}

export class RowAssembler {
  rows = 0;
  checksum = 0;
  private buffers: Buffer[] = [];
  private bytes = 0;
  /** Number of bytes that must be buffered before the next row can be parsed. */
  private neededBytes = HEADER_BYTES;

  /** Adds a chunk and returns the rows that it completes. The rows alias the buffered data. */
  add(chunk: Buffer): Row[] {
    this.checksum = extendChecksum(this.checksum, chunk);
    const rows: Row[] = [];
    for (let at = 0; at < chunk.length;) {
      // Only a row that spans chunks is copied.
      const part = chunk.subarray(at, this.bytes === 0 ? chunk.length : at + this.neededBytes - this.bytes);
      at += part.length;
      this.buffers.push(part);
      this.bytes += part.length;
      if (this.bytes >= this.neededBytes)
        this.parse(this.bytes === part.length ? part : Buffer.concat(this.buffers, this.bytes), rows);
    }
    this.rows += rows.length;
    return rows;
  }

  private parse(data: Buffer, rows: Row[]): void {
    const slab = new Slab(data);
    let at = 0;
    for (let end = this.rowEnd(slab, at); end <= data.length; end = this.rowEnd(slab, at)) {
      const key = slab.slice(at + HEADER_BYTES, slab.words.getUint32(at));
      const keyEnd = at + HEADER_BYTES + key.length;
      rows.push({ key, value: slab.slice(keyEnd, end - keyEnd) });
      at = end;
    }
    this.neededBytes = this.rowEnd(slab, at) - at;
    this.buffers = [data.subarray(at)];
    this.bytes = data.length - at;
  }

  /** True if no partial row is buffered. */
  get isComplete(): boolean {
    return this.bytes === 0;
  }

  /** Returns the end offset of the row at `at`, or the end of its header if the header is incomplete. */
  private rowEnd({ bytes, words }: Slab, at: number): number {
    if (bytes.length - at < HEADER_BYTES) return at + HEADER_BYTES;
    const keyBytes = words.getUint32(at);
    const length = HEADER_BYTES + keyBytes + words.getUint32(at + 4);
    if (keyBytes < 2 || length > ROW_BYTES_MAX)
      throw new FormatError(
        `invalid snapshot row: ${plural(length, 'byte')} in total, key of ${plural(keyBytes, 'byte')}`,
      );
    return at + length;
  }
}
