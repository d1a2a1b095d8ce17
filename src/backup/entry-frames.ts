/** Reads runs of log entries from bytes that are cut anywhere. Each run stands behind a u32 of its length. */
import type { BinlogEntry } from '../storage/binlog/binlog.js';
import { decodeEntries } from '../storage/binlog/record.js';

const HEAD_BYTES = 4;

export class EntryFrames {
  private parts: Buffer[] = [];
  private bytes = 0;

  /** The entries whose runs end with this piece. */
  add(piece: Buffer): readonly BinlogEntry[] {
    this.parts.push(piece);
    this.bytes += piece.length;
    const all = this.parts.length === 1 ? piece : Buffer.concat(this.parts, this.bytes);
    const entries: BinlogEntry[] = [];
    let at = 0;
    for (let end = endOf(all, at); end <= all.length; end = endOf(all, at)) {
      for (const entry of decodeEntries(all.subarray(at + HEAD_BYTES, end))) entries.push(entry);
      at = end;
    }
    this.parts = [all.subarray(at)];
    this.bytes = all.length - at;
    return entries;
  }
}

function endOf(bytes: Buffer, at: number): number {
  return bytes.length - at < HEAD_BYTES ? Number.POSITIVE_INFINITY : at + HEAD_BYTES + bytes.readUInt32BE(at);
}
