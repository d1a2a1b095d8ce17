/**
 * Incremental decoder for the log entries in a backup. Entries are stored in frames, each prefixed with its
 * length as a u32. The input may be split at any byte.
 */
import type { BinlogEntry } from '../../storage/binlog/binlog.js';
import { decodeEntries } from '../../storage/binlog/record.js';

const LENGTH_PREFIX_BYTES = 4;

export class EntryFrameDecoder {
  private chunks: Buffer[] = [];
  private bytes = 0;
  /** The size of the first buffered frame or, until that is known, of its prefix. */
  private neededBytes = LENGTH_PREFIX_BYTES;

  /** Buffers the chunk and returns the entries of all frames that it completes. */
  add(chunk: Buffer): readonly BinlogEntry[] {
    this.chunks.push(chunk);
    this.bytes += chunk.length;
    if (this.bytes < this.neededBytes) return [];
    const buffered = this.chunks.length === 1 ? chunk : Buffer.concat(this.chunks, this.bytes);
    const entries: BinlogEntry[] = [];
    let at = 0;
    for (let end = frameEnd(buffered, at); end <= buffered.length; end = frameEnd(buffered, at)) {
      for (const entry of decodeEntries(buffered.subarray(at + LENGTH_PREFIX_BYTES, end)))
        entries.push(entry);
      at = end;
    }
    this.chunks = at === buffered.length ? [] : [buffered.subarray(at)];
    this.neededBytes = frameEnd(buffered, at) - at;
    this.bytes = buffered.length - at;
    return entries;
  }
}

function frameEnd(bytes: Buffer, at: number): number {
  return bytes.length - at < LENGTH_PREFIX_BYTES
    ? at + LENGTH_PREFIX_BYTES
    : at + LENGTH_PREFIX_BYTES + bytes.readUInt32BE(at);
}
