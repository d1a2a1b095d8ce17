/**
 * What a stream is made of: its head, and rows in one order, each kind by its first byte. Stored, so never changed, only added to.
 *
 *   head   u128 last id | u128 highest id ever deleted | u64 entries ever added
 *   entry  u8 9 | u128 id  ->  its words, each with its length as a varint
 *
 * Entries are the last rows, so that those added leave full pages behind. Before them come groups (group-rows.ts) and producers
 * (producer-rows.ts).
 */

import { array, bulk, type Reply } from '../../resp/reply.js';
import type { Pair, Stream, View } from '../../slot/model/txn.js';
import { ByteReader, ByteWriter } from '../../util/bytes.js';
import { existsAs } from '../collections/collection.js';
import { formatId, ID_BYTES, ID_MAX, type IdRange, readId, type StreamId, writeId } from './id.js';

const ENTRY = 9;

export interface StreamHeader {
  readonly lastId: StreamId;
  /** Largest id that XDEL has removed; trimming doesn't count. */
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

/** undefined where nothing is; WRONGTYPE where there is something else. */
export function openStream(view: View, key: Buffer): Stream | undefined {
  return existsAs(view, key, 'stream') ? view.stream(key) : undefined;
}

export function entryKey(id: StreamId): Buffer {
  const key = Buffer.allocUnsafe(1 + ID_BYTES);
  key[0] = ENTRY;
  writeId(key, id, 1);
  return key;
}

/** Every row that is about an entry ends with its id. */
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

/** An id and its words, as all commands show entries. */
export function entryReply(row: Pair): Reply {
  return array([bulk(formatId(rowEntryId(row))), array(decodeEntryFields(row.value).map(bulk))]);
}

/** Ranks of rows, without the last. */
export interface RowRange {
  readonly from: number;
  readonly to: number;
}

/** The range of the entries, which are the last rows. */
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

/** The id of the first entry; 0 where there is none. */
export function firstId({ rows }: Stream): StreamId {
  const first = rows.at(rows.countBelow(FIRST_ENTRY));
  return first === undefined ? 0n : rowEntryId(first);
}

/** The id after which only the last entry follows, which is what `+` means to XREAD. */
export function idBeforeLastEntry(stream: Stream): StreamId {
  const { from, to } = allEntries(stream);
  return from < to ? rowEntryId(stream.rows.at(to - 1)!) - 1n : 0n;
}
