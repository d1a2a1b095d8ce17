/** Builds and reads RDB files in memory. */
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { type RdbItem, RdbReader } from '../../src/rdb/file-reader.js';
import { withRdbTrailer } from '../../src/rdb/file-writer.js';

/** Joins the parts, header first, and appends the end marker and the checksum. */
export function rdbFile(...parts: readonly Buffer[]): Promise<Buffer> {
  return buffer(withRdbTrailer(Readable.from(parts)));
}

export function readRdbFile(file: Buffer, chunkBytes: number): readonly RdbItem[] {
  const reader = new RdbReader();
  const items: RdbItem[] = [];
  for (let at = 0; at < file.length; at += chunkBytes) {
    reader.feed(file.subarray(at, at + chunkBytes));
    for (let item = reader.next(); item !== undefined; item = reader.next()) items.push(item);
  }
  return items;
}
