/** Reads runs of log entries from bytes that are cut anywhere. Each run stands behind a u32 of its length. */
import type { BinlogEntry } from '../storage/binlog/binlog.js';
import { decodeEntries } from '../storage/binlog/record.js';

const LENGTH_PREFIX_BYTES = 4;

export class EntryFrameDecoder {
  private chunks: Buffer[] = [];
  private bytes = 0;

  /** The entries whose runs end with this piece. */
  add(chunk: Buffer): readonly BinlogEntry[] {
    this.chunks.push(chunk);
    this.bytes += chunk.length;
    const buffered = this.chunks.length === 1 ? chunk : Buffer.concat(this.chunks, this.bytes);
    const entries: BinlogEntry[] = [];
    let at = 0;
    for (let end = frameEnd(buffered, at); end <= buffered.length; end = frameEnd(buffered, at)) {
      for (const entry of decodeEntries(buffered.subarray(at + LENGTH_PREFIX_BYTES, end)))
        entries.push(entry);
      at = end;
    }
    this.chunks = [buffered.subarray(at)];
    this.bytes = buffered.length - at;
    return entries;
  }
}

function frameEnd(bytes: Buffer, at: number): number {
  return bytes.length - at < LENGTH_PREFIX_BYTES
    ? Number.POSITIVE_INFINITY
    : at + LENGTH_PREFIX_BYTES + bytes.readUInt32BE(at);
}
