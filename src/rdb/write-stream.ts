/**
 * Encodes Redis streams as RDB data, in the format described in `rdb/read-stream.ts`. The caller chooses
 * which optional fields to include.
 */
import type { ByteWriter } from '../util/bytes.js';
import { ListpackWriter } from './listpack-writer.js';
import type { StreamLayout } from './read-stream.js';
import { writeLength, writeLong, writeString } from './strings.js';
import type { StreamEntry, StreamGroup, StreamMetadata } from './value.js';

/** The default number of entries per node in Redis (`stream-node-max-entries`). */
const NODE_ENTRIES = 100;
const SAME_FIELDS = 2n;
const SEQUENCE_BITS = 64n;
const NEVER = -1;

export function* streamWriters(
  entries: Iterable<StreamEntry>,
  metadata: StreamMetadata,
  layout: StreamLayout,
): Generator<(out: ByteWriter) => void, void> {
  yield (out) => writeLength(out, Math.ceil(metadata.count / NODE_ENTRIES));
  let node: StreamEntry[] = [];
  for (const entry of entries) {
    node.push(entry);
    if (node.length < NODE_ENTRIES) continue;
    const full = node;
    node = [];
    yield (out) => writeNode(out, full);
  }
  if (node.length > 0) yield (out) => writeNode(out, node);
  yield (out) => writeMetadata(out, metadata, layout);
}

function writeNode(out: ByteWriter, entries: readonly StreamEntry[]): void {
  const [first] = entries;
  const fields = first!.fieldsAndValues.filter((_, at) => at % 2 === 0);
  const listpack = new ListpackWriter();
  for (const number of [entries.length, 0, fields.length]) listpack.addInteger(BigInt(number));
  for (const field of fields) listpack.addString(field);
  listpack.addInteger(0n);
  for (const entry of entries) writeEntry(listpack, entry, first!.id, fields);
  writeString(out, encodeRawId(first!.id));
  writeString(out, listpack.finish());
}

function writeEntry(
  listpack: ListpackWriter,
  { id, fieldsAndValues }: StreamEntry,
  firstId: bigint,
  fields: readonly Buffer[],
): void {
  const hasSameFields =
    fieldsAndValues.length === 2 * fields.length &&
    fields.every((field, at) => field.equals(fieldsAndValues[2 * at]!));
  const countBefore = listpack.count;
  listpack.addInteger(hasSameFields ? SAME_FIELDS : 0n);
  listpack.addInteger(BigInt.asIntN(64, (id >> SEQUENCE_BITS) - (firstId >> SEQUENCE_BITS)));
  listpack.addInteger(BigInt.asIntN(64, id - firstId));
  if (!hasSameFields) listpack.addInteger(BigInt(fieldsAndValues.length / 2));
  fieldsAndValues.forEach((item, at) => {
    if (!hasSameFields || at % 2 === 1) listpack.addString(item);
  });
  listpack.addInteger(BigInt(listpack.count - countBefore));
}

function writeMetadata(out: ByteWriter, metadata: StreamMetadata, layout: StreamLayout): void {
  const { count, lastId, counters, groups } = metadata;
  writeLength(out, count);
  writeId(out, lastId);
  if (layout.hasCounters) {
    writeId(out, counters!.firstId);
    writeId(out, counters!.maxDeletedId);
    writeLong(out, BigInt.asUintN(64, counters!.entriesAdded));
  }
  writeLength(out, groups.length);
  for (const group of groups) writeGroup(out, group, layout);
}

function writeGroup(out: ByteWriter, group: StreamGroup, { hasCounters, hasActive }: StreamLayout): void {
  const { name, lastId, entriesRead, pending, consumers } = group;
  writeString(out, name);
  writeId(out, lastId);
  if (hasCounters) writeLong(out, BigInt.asUintN(64, entriesRead!));
  writeLength(out, pending.length);
  for (const { id, deliveredMs, deliveries } of pending) {
    out.raw(encodeRawId(id)).raw(encodeTimestamp(deliveredMs));
    writeLong(out, BigInt.asUintN(64, deliveries));
  }
  writeLength(out, consumers.length);
  for (const consumer of consumers) {
    writeString(out, consumer.name);
    out.raw(encodeTimestamp(consumer.seenMs));
    if (hasActive) out.raw(encodeTimestamp(consumer.activeMs ?? NEVER));
    writeLength(out, consumer.ids.length);
    for (const id of consumer.ids) out.raw(encodeRawId(id));
  }
}

function writeId(out: ByteWriter, id: bigint): void {
  writeLong(out, id >> SEQUENCE_BITS);
  writeLong(out, BigInt.asUintN(64, id));
}

function encodeRawId(id: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(16);
  bytes.writeBigUInt64BE(id >> SEQUENCE_BITS, 0);
  bytes.writeBigUInt64BE(BigInt.asUintN(64, id), 8);
  return bytes;
}

export function encodeTimestamp(timeMs: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64LE(BigInt(timeMs));
  return bytes;
}
