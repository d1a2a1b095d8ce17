/**
 * The storage format of a stream: a header, and a sorted map of key-value pairs, called *rows*, in which the
 * first byte of a row's key gives its kind. The format is persisted, so it may be extended but never changed.
 *
 * - header: u128 last ID | u128 highest ID ever deleted | u64 entries ever added
 * - entry: u8 9 | u128 ID -> the entry's fields and values, each prefixed with its length as a varint
 *
 * A large stream keeps its rows in a B+tree. Entries sort last, so that XADD always appends at the end of the
 * tree and the earlier pages stay full. The entries are preceded by the rows of consumer groups
 * (`group-rows.ts`) and idempotent producers (`producer-rows.ts`).
 */

import { array, bulk, type Reply } from '../../resp/reply.js';
import type { Pair, Stream, View } from '../../slot/model/txn.js';
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { existsAs } from '../collections/collection.js';
import { formatId, ID_BYTES, ID_MAX, type IdRange, readId, type StreamId, writeId } from './id.js';

const ENTRY = 9;

export interface StreamHeader {
  readonly lastId: StreamId;
  /** The largest ID that XDEL has removed. Trimming does not affect it. */
  readonly maxDeletedId: StreamId;
  readonly entriesAdded: bigint;
}

export const EMPTY_STREAM_HEADER: StreamHeader = { lastId: 0n, maxDeletedId: 0n, entriesAdded: 0n };

export function encodeStreamHeader({ lastId, maxDeletedId, entriesAdded }: StreamHeader): Buffer {
  const out = Buffer.allocUnsafe(2 * ID_BYTES + 8);
  writeId(out, lastId, 0);
  writeId(out, maxDeletedId, ID_BYTES);
  out.writeBigUInt64BE(BigInt.asUintN(64, entriesAdded), 2 * ID_BYTES);
  return out;
}

export function readStreamHeader({ head }: Stream): StreamHeader {
  if (head === undefined) return EMPTY_STREAM_HEADER;
  return {
    lastId: readId(head, 0),
    maxDeletedId: readId(head, ID_BYTES),
    entriesAdded: head.readBigUInt64BE(2 * ID_BYTES),
  };
}

/**
 * Returns the stream at `key`, or undefined if the key does not exist. Throws WRONGTYPE if it holds another
 * type.
 */
export function openStream(view: View, key: Buffer): Stream | undefined {
  return existsAs(view, key, 'stream') ? view.stream(key) : undefined;
}

export function entryKey(id: StreamId): Buffer {
  const key = Buffer.allocUnsafe(1 + ID_BYTES);
  key[0] = ENTRY;
  writeId(key, id, 1);
  return key;
}

/**
 * Returns the entry ID at the end of a row's key. This works for entry rows and for the rows that index
 * pending entries by group and by consumer.
 */
export function rowEntryId({ key }: Pair): StreamId {
  return readId(key, key.length - ID_BYTES);
}

export function encodeEntryFields(fieldsAndValues: readonly Buffer[]): Buffer {
  const out = new ByteWriter(fieldsAndValues.reduce((sum, item) => sum + item.length + 4, 0));
  for (const item of fieldsAndValues) out.bytes(item);
  return out.finish();
}

export function decodeEntryFields(value: Buffer): Buffer[] {
  const input = new ByteReader(value);
  const fieldsAndValues: Buffer[] = [];
  while (input.remaining > 0) fieldsAndValues.push(input.bytes());
  return fieldsAndValues;
}

/** Builds the reply for an entry: its ID followed by its fields and values. */
export function entryReply(row: Pair): Reply {
  return array([bulk(formatId(rowEntryId(row))), array(decodeEntryFields(row.value).map(bulk))]);
}

/** A half-open range of row ranks. A row's *rank* is its index in key order. */
export interface RowRange {
  readonly from: number;
  readonly to: number;
}

/** Returns the range of all entries, which are the last rows. */
export function allEntries({ rows }: Stream): RowRange {
  return { from: rows.countBelow(FIRST_ENTRY), to: rows.count };
}

const FIRST_ENTRY = entryKey(0n);

export function entryCount(stream: Stream): number {
  const { from, to } = allEntries(stream);
  return to - from;
}

export function entriesBetween({ rows }: Stream, { from, to }: IdRange): RowRange {
  if (from > to) return { from: 0, to: 0 };
  return {
    from: rows.countBelow(entryKey(from)),
    to: to === ID_MAX ? rows.count : rows.countBelow(entryKey(to + 1n)),
  };
}

/** Returns the ID of the first entry, or 0 if the stream is empty. */
export function firstId({ rows }: Stream): StreamId {
  const first = rows.at(rows.countBelow(FIRST_ENTRY));
  return first === undefined ? 0n : rowEntryId(first);
}

/** Returns the ID just before the last entry's ID. XREAD reads after this ID when it is given `+`. */
export function idBeforeLastEntry(stream: Stream): StreamId {
  const { from, to } = allEntries(stream);
  return from < to ? rowEntryId(stream.rows.at(to - 1)!) - 1n : 0n;
}
