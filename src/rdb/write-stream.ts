/**
 * Writes streams in the layouts of read-stream.ts: in the oldest that holds all that is known of the stream, up to the one that is asked for.
 */
import type { ByteWriter } from '../util/bytes.js';
import { ListpackWriter } from './listpack-writer.js';
import type { StreamLayout } from './read-stream.js';
import { writeLength, writeLong, writeString } from './strings.js';
import type { StreamEntry, StreamGroup, StreamRest } from './value.js';

/** Redis' default number of entries in a node. */
const NODE_ENTRIES = 100;
const SAME_FIELDS = 2n;
const HALF = 64n;
const NEVER = -1;

export function* streamParts(
  entries: Iterable<StreamEntry>,
  rest: StreamRest,
  layout: StreamLayout,
): Generator<(out: ByteWriter) => void, void> {
  yield (out) => writeLength(out, Math.ceil(rest.count / NODE_ENTRIES));
  let node: StreamEntry[] = [];
  for (const entry of entries) {
    node.push(entry);
    if (node.length < NODE_ENTRIES) continue;
    const full = node;
    node = [];
    yield (out) => writeNode(out, full);
  }
  if (node.length > 0) yield (out) => writeNode(out, node);
  yield (out) => writeRest(out, rest, layout);
}

function writeNode(out: ByteWriter, entries: readonly StreamEntry[]): void {
  const [first] = entries;
  const fields = first!.words.filter((_, at) => at % 2 === 0);
  const list = new ListpackWriter();
  for (const number of [entries.length, 0, fields.length]) list.number(BigInt(number));
  for (const field of fields) list.text(field);
  list.number(0n);
  for (const entry of entries) writeEntry(list, entry, first!.id, fields);
  writeString(out, rawId(first!.id));
  writeString(out, list.finish());
}

function writeEntry(
  list: ListpackWriter,
  { id, words }: StreamEntry,
  firstId: bigint,
  fields: readonly Buffer[],
): void {
  const isSame =
    words.length === 2 * fields.length && fields.every((field, at) => field.equals(words[2 * at]!));
  const before = list.count;
  list.number(isSame ? SAME_FIELDS : 0n);
  list.number(BigInt.asIntN(64, (id >> HALF) - (firstId >> HALF)));
  list.number(BigInt.asIntN(64, id - firstId));
  if (!isSame) list.number(BigInt(words.length / 2));
  words.forEach((word, at) => {
    if (!isSame || at % 2 === 1) list.text(word);
  });
  list.number(BigInt(list.count - before));
}

function writeRest(out: ByteWriter, rest: StreamRest, layout: StreamLayout): void {
  const { count, lastId, counters, groups } = rest;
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
    out.raw(rawId(id)).raw(timeBytes(deliveredMs));
    writeLong(out, BigInt.asUintN(64, deliveries));
  }
  writeLength(out, consumers.length);
  for (const consumer of consumers) {
    writeString(out, consumer.name);
    out.raw(timeBytes(consumer.seenMs));
    if (hasActive) out.raw(timeBytes(consumer.activeMs ?? NEVER));
    writeLength(out, consumer.ids.length);
    for (const id of consumer.ids) out.raw(rawId(id));
  }
}

function writeId(out: ByteWriter, id: bigint): void {
  writeLong(out, id >> HALF);
  writeLong(out, BigInt.asUintN(64, id));
}

function rawId(id: bigint): Buffer {
  const bytes = Buffer.allocUnsafe(16);
  bytes.writeBigUInt64BE(id >> HALF, 0);
  bytes.writeBigUInt64BE(BigInt.asUintN(64, id), 8);
  return bytes;
}

export function timeBytes(timeMs: number): Buffer {
  const bytes = Buffer.allocUnsafe(8);
  bytes.writeBigInt64LE(BigInt(timeMs));
  return bytes;
}
