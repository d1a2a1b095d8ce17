/**
 * The storage format of the rows that make XADD idempotent. A producer gives each message a name (its
 * idempotent ID), and the stream remembers that name for a limited time and for a limited number of messages.
 * The format is persisted, so it may be extended but never changed.
 *
 * A stream is stored as a sorted map of key-value pairs, called *rows*, and the first byte of a row's key
 * gives its kind. Each message is indexed three times: by name to detect a duplicate, by producer to enforce
 * the limit per producer, and by age to delete expired messages. The rows, written as key -> value, are:
 *
 * - limits: u8 5 -> u32 seconds | u32 messages per producer
 * - by name: u8 6 | u32 length, producer | name -> u128 entry ID
 * - by producer: u8 7 | u32 length, producer | u128 entry ID | name -> empty
 * - by age: u8 8 | u128 entry ID | u32 length, producer | name -> empty
 *
 * Invariant: every remembered message has all three rows. As in Redis, its age is determined by the time in
 * its entry ID.
 */
import type { Change, EditableStream, Stream } from '../../slot/model/txn.js';
import { elementsInRange } from '../collections/collection.js';
import { encodeRowKey, prefixRange, rangeLength } from './group-rows.js';
import { createId, ID_BYTES, readId, type StreamId } from './id.js';
import type { RowRange } from './storage-format.js';

const LIMITS = Buffer.of(5);
const BY_NAME = 6;
const BY_PRODUCER = 7;
const BY_AGE = 8;
const EMPTY = Buffer.alloc(0);
/**
 * A write deletes at most this many expired messages. It adds only one, so expired messages do not pile up.
 */
const PURGED_PER_WRITE = 16;

export interface ProducerLimits {
  readonly seconds: number;
  readonly messages: number;
}

export const PRODUCER_LIMITS_MAX: ProducerLimits = { seconds: 86_400, messages: 10_000 };
const DEFAULT_LIMITS: ProducerLimits = { seconds: 100, messages: 100 };

export interface IdempotentMessage {
  readonly producer: Buffer;
  readonly name: Buffer;
}

interface RememberedMessage extends IdempotentMessage {
  readonly id: StreamId;
}

export function producerLimits({ rows }: Stream): ProducerLimits {
  const value = rows.get(LIMITS);
  return value ? { seconds: value.readUInt32BE(0), messages: value.readUInt32BE(4) } : DEFAULT_LIMITS;
}

/** Sets the limits. Changing them discards all remembered messages. */
export function setProducerLimits(stream: EditableStream, { seconds, messages }: ProducerLimits): void {
  const old = producerLimits(stream);
  if (old.seconds === seconds && old.messages === messages) return;
  const { from, to } = rangeOfKinds(stream, BY_NAME, BY_AGE);
  if (from < to) stream.deleteRange(from, to);
  const value = Buffer.allocUnsafe(8);
  value.writeUInt32BE(seconds, 0);
  value.writeUInt32BE(messages, 4);
  stream.write([{ key: LIMITS, value }]);
}

/** Returns the ID of the entry that the message created, if the stream still remembers the message. */
export function findMessage(stream: Stream, message: IdempotentMessage, nowMs: number): StreamId | undefined {
  const id = storedId(stream, message);
  return id !== undefined && id >= oldestLiveId(stream, nowMs) ? id : undefined;
}

/** Records a message, and deletes messages that have expired or exceed the producer's limit. */
export function rememberMessage(stream: EditableStream, message: RememberedMessage, nowMs: number): void {
  const { rows } = stream;
  const expired = { from: rangeOfKinds(stream, BY_AGE, BY_AGE).from, to: liveRange(stream, nowMs).from };
  const purged = { ...expired, to: Math.min(expired.to, expired.from + PURGED_PER_WRITE) };
  const evicted = [...elementsInRange(rows, purged)].map(({ key }) => parseAgeKey(key));
  const earlierId = storedId(stream, message);
  if (earlierId !== undefined) evicted.push({ ...message, id: earlierId });
  stream.write([...evicted.flatMap(messageDeletions), ...messageRows(message)]);

  const prefix = encodeRowKey(BY_PRODUCER, [message.producer]);
  const producerRange = prefixRange(stream.rows, prefix);
  if (rangeLength(producerRange) <= producerLimits(stream).messages) return;
  const { key } = stream.rows.at(producerRange.from)!;
  const name = key.subarray(prefix.length + ID_BYTES);
  stream.write(messageDeletions({ producer: message.producer, name, id: readId(key, prefix.length) }));
}

export interface ProducerSummary extends ProducerLimits {
  readonly producers: number;
  readonly remembered: number;
}

/**
 * Returns the idempotency statistics for XINFO, or undefined if the stream does not use idempotent messages.
 */
export function summarizeProducers(stream: Stream, nowMs: number): ProducerSummary | undefined {
  if (rangeLength(rangeOfKinds(stream, LIMITS[0]!, BY_AGE)) === 0) return undefined;
  const oldestId = oldestLiveId(stream, nowMs);
  const { from, to } = rangeOfKinds(stream, BY_PRODUCER, BY_PRODUCER);
  let producers = 0;
  // Visits the newest message of each producer.
  for (let end = to; end > from;) {
    const { key } = stream.rows.at(end - 1)!;
    const prefix = key.subarray(0, 5 + key.readUInt32BE(1));
    if (readId(key, prefix.length) >= oldestId) producers++;
    end = stream.rows.countBelow(prefix);
  }
  return { ...producerLimits(stream), producers, remembered: rangeLength(liveRange(stream, nowMs)) };
}

function storedId({ rows }: Stream, message: IdempotentMessage): StreamId | undefined {
  const value = rows.get(nameKey(message));
  return value && readId(value, 0);
}

function oldestLiveId(stream: Stream, nowMs: number): StreamId {
  return createId(BigInt(Math.max(0, nowMs - producerLimits(stream).seconds * 1000 + 1)), 0n);
}

/** Returns the range of by-age rows for the messages that have not expired. */
function liveRange(stream: Stream, nowMs: number): RowRange {
  const from = stream.rows.countBelow(encodeRowKey(BY_AGE, [], oldestLiveId(stream, nowMs)));
  return { from, to: rangeOfKinds(stream, BY_AGE, BY_AGE).to };
}

/** Returns the range of row indexes that covers the row kinds `first` through `last`. */
function rangeOfKinds({ rows }: Stream, first: number, last: number): RowRange {
  return { from: rows.countBelow(Buffer.of(first)), to: rows.countBelow(Buffer.of(last + 1)) };
}

function nameKey({ producer, name }: IdempotentMessage): Buffer {
  return Buffer.concat([encodeRowKey(BY_NAME, [producer]), name]);
}

function messageRows(message: RememberedMessage): readonly Change[] {
  const { producer, name, id } = message;
  const byNameKey = nameKey(message);
  const byAgeKey = encodeRowKey(BY_AGE, [], id);
  return [
    { key: byNameKey, value: byAgeKey.subarray(1) },
    { key: Buffer.concat([encodeRowKey(BY_PRODUCER, [producer], id), name]), value: EMPTY },
    { key: Buffer.concat([byAgeKey, byNameKey.subarray(1)]), value: EMPTY },
  ];
}

function messageDeletions(message: RememberedMessage): readonly Change[] {
  return messageRows(message).map(({ key }) => ({ key, value: undefined }));
}

function parseAgeKey(key: Buffer): RememberedMessage {
  const producerAt = 1 + ID_BYTES + 4;
  const nameAt = producerAt + key.readUInt32BE(producerAt - 4);
  return { id: readId(key, 1), producer: key.subarray(producerAt, nameAt), name: key.subarray(nameAt) };
}
