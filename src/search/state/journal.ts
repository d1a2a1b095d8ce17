/**
 * An index's *journal* lists the keys that were written since its latest commit. Appending to it is all that a follower
 * does for a write. It is stored in internal records of a few hundred bytes, and a position in it is a byte offset.
 *
 *   record = u48 position of its first entry | entries
 *   entry  = varint number of fields that the index had | varint length | key
 */

import { INDEX_RECORD, type IndexRecords } from '../../slot/model/secondary-index.js';
import { ByteReader, copyIfSmallSlice, varint32Bytes, writeVarint32 } from '../../util/bytes.js';
import { cachedNames } from './records.js';

const HEADER_BYTES = 6;
const RECORD_BYTES = 512;
const EMPTY_TAIL = Buffer.alloc(HEADER_BYTES);

const tailNameOf = cachedNames((indexId) => `${INDEX_RECORD}/journal/${indexId}/`);

export class Journal {
  /** The name of the last record. The others have their position appended to it. */
  private readonly tailName: string;

  constructor(
    private readonly records: IndexRecords,
    indexId: number,
  ) {
    this.tailName = tailNameOf(indexId);
  }

  get end(): number {
    return endOf(this.records.internal(this.tailName) ?? EMPTY_TAIL);
  }

  /** Returns the new end. */
  append(key: string, fieldCount: number): number {
    const { records, tailName } = this;
    let tail = records.internal(tailName) ?? EMPTY_TAIL;
    if (tail.length >= RECORD_BYTES) {
      records.putInternal(tailName + startOf(tail), copyIfSmallSlice(tail));
      tail = headerAt(endOf(tail));
    }
    const longer = Buffer.allocUnsafe(
      tail.length + varint32Bytes(fieldCount) + varint32Bytes(key.length) + key.length,
    );
    longer.set(tail);
    const keyAt = writeVarint32(key.length, longer, writeVarint32(fieldCount, longer, tail.length));
    for (let at = 0; at < key.length; at++) longer[keyAt + at] = key.charCodeAt(at);
    records.putInternal(tailName, longer);
    return endOf(longer);
  }

  /** Returns the keys from a position on, each with the number of fields at its latest write. */
  read(from: number): Map<string, number> {
    const keys = new Map<string, number>();
    for (const name of this.records.internalNames(this.tailName)) {
      const record = this.records.internal(name)!;
      const input = new ByteReader(record, HEADER_BYTES + Math.max(0, from - startOf(record)));
      while (input.remaining > 0) {
        const [fieldCount, key] = [input.varint(), input.latin1()];
        keys.set(key, Math.max(fieldCount, keys.get(key) ?? 0));
      }
    }
    return keys;
  }

  /** Deletes the records that end at or before the position. */
  trim(to: number): void {
    const { records, tailName } = this;
    for (const name of records.internalNames(tailName)) {
      const end = endOf(records.internal(name)!);
      if (end <= to) records.putInternal(name, name === tailName ? headerAt(end) : undefined);
    }
  }

  /** Starts over at position 0. */
  replace(keys: Iterable<readonly [string, number]> = []): void {
    for (const name of this.records.internalNames(this.tailName)) this.records.putInternal(name, undefined);
    for (const [key, fieldCount] of keys) this.append(key, fieldCount);
  }
}

function headerAt(position: number): Buffer {
  const header = Buffer.allocUnsafe(HEADER_BYTES);
  header.writeUIntBE(position, 0, HEADER_BYTES);
  return header;
}

function startOf(record: Buffer): number {
  return record.readUIntBE(0, HEADER_BYTES);
}

function endOf(record: Buffer): number {
  return startOf(record) + record.length - HEADER_BYTES;
}
