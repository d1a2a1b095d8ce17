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
import { crc32c } from '@node-rs/crc32';
import { FormatError } from '../../util/bytes.js';
import { plural } from '../../util/plural.js';

export interface Row {
  readonly key: Buffer;
  readonly value: Buffer;
}

const HEADER_BYTES = 8;
/** Larger than any row that a log entry can produce, even if every byte of its key is escaped. */
const ROW_BYTES_MAX = 256 * 1024 * 1024;

export class RowChunker {
  rows = 0;
  /** CRC32C of all chunks returned so far. */
  checksum = 0;
  private buffers: Buffer[] = [];
  private bytes = 0;

  constructor(private readonly chunkBytes: number) {}

  add({ key, value }: Row): void {
    const header = Buffer.allocUnsafe(HEADER_BYTES);
    header.writeUInt32BE(key.length, 0);
    header.writeUInt32BE(value.length, 4);
    this.buffers.push(header, key, value);
    this.bytes += HEADER_BYTES + key.length + value.length;
    this.rows++;
  }

  /** Yields the full chunks that are buffered. If `flush` is set, also yields the final partial chunk. */
  *takeChunks(flush: boolean): Iterable<Buffer> {
    const data = Buffer.concat(this.buffers, this.bytes);
    let at = 0;
    while (data.length - at >= this.chunkBytes || (flush && at < data.length)) {
      const chunk = data.subarray(at, at + this.chunkBytes);
      at += chunk.length;
      this.checksum = crc32c(chunk, this.checksum);
      yield chunk;
    }
    this.buffers = [data.subarray(at)];
    this.bytes = data.length - at;
  }

  /** The buffered bytes as a fraction of a chunk. */
  get fill(): number {
    return this.bytes / this.chunkBytes;
  }

  /**
   * Whether a full chunk is buffered. Callers check this before `takeChunks`, to avoid copying the buffered
   * data after every row.
   */
  get hasFullChunk(): boolean {
    return this.bytes >= this.chunkBytes;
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
    this.checksum = crc32c(chunk, this.checksum);
    this.buffers.push(chunk);
    this.bytes += chunk.length;
    if (this.bytes < this.neededBytes) return [];
    const data = Buffer.concat(this.buffers, this.bytes);
    const rows: Row[] = [];
    let at = 0;
    for (let end = this.rowEnd(data, at); end <= data.length; end = this.rowEnd(data, at)) {
      const keyEnd = at + HEADER_BYTES + data.readUInt32BE(at);
      rows.push({ key: data.subarray(at + HEADER_BYTES, keyEnd), value: data.subarray(keyEnd, end) });
      at = end;
    }
    this.neededBytes = this.rowEnd(data, at) - at;
    this.buffers = [data.subarray(at)];
    this.bytes = data.length - at;
    this.rows += rows.length;
    return rows;
  }

  /** True if no partial row is buffered. */
  get isComplete(): boolean {
    return this.bytes === 0;
  }

  /** Returns the end offset of the row at `at`, or the end of its header if the header is incomplete. */
  private rowEnd(bytes: Buffer, at: number): number {
    if (bytes.length - at < HEADER_BYTES) return at + HEADER_BYTES;
    const keyBytes = bytes.readUInt32BE(at);
    const length = HEADER_BYTES + keyBytes + bytes.readUInt32BE(at + 4);
    if (keyBytes < 2 || length > ROW_BYTES_MAX)
      throw new FormatError(
        `invalid snapshot row: ${plural(length, 'byte')} in total, key of ${plural(keyBytes, 'byte')}`,
      );
    return at + length;
  }
}
