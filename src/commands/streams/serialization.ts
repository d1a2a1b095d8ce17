/**
 * Converts streams between Talus' storage format, a sorted map of key-value pairs called rows, and Redis' RDB
 * serialization (src/rdb), for DUMP and RESTORE.
 *
 * An entry that XNACK has *released* is pending but has no consumer, which Redis 7 cannot load. Such entries
 * are serialized with a delivery time of 0 under a *placeholder* consumer that has an empty name, and are
 * turned back into released entries on RESTORE.
 */

import { STREAMS_8_LEVEL } from '../../cluster/features.js';
import {
  isReleasePlaceholder,
  type StreamConsumer,
  type StreamEntry,
  type StreamGroup,
  type StreamMetadata,
  type StreamProducers,
  type Value,
  type ValuePart,
} from '../../rdb/value.js';
import type { Change, EditableStream, Stream, Txn } from '../../slot/model/txn.js';
import { BigIntMap } from '../../util/bigint-map.js';
import { toLatin1 } from '../../util/bytes.js';
import { elementsInRange } from '../collections/collection.js';
import { entriesAddedUpTo, readExtent } from './group-lag.js';
import {
  consumerRow,
  groupRow,
  isReleased,
  listConsumers,
  listGroups,
  PendingEdits,
  pendingEntries,
  pendingRange,
  rangeLength,
  releasedEntry,
} from './group-rows.js';
import { ALL_IDS } from './id.js';
import { PRODUCER_LIMITS_MAX, rememberMessage, setProducerLimits } from './producer-rows.js';
import {
  allEntries,
  decodeEntryFields,
  encodeEntryFields,
  encodeStreamHeader,
  entryKey,
  rowEntryId,
} from './storage-format.js';

export function streamToRdbValue(stream: Stream): Value {
  const { count, lastId, firstId, maxDeletedId, entriesAdded } = readExtent(stream);
  const counters = { firstId, maxDeletedId, entriesAdded };
  const groups = listGroups(stream).map(
    (group): StreamGroup => ({ ...group, ...readDeliveries(stream, group.name) }),
  );
  return {
    kind: 'stream',
    entries: readEntries(stream),
    metadata: { count: Number(count), lastId, counters, groups },
  };
}

function* readEntries(stream: Stream): Generator<StreamEntry, void> {
  for (const row of elementsInRange(stream.rows, allEntries(stream))) {
    yield { id: rowEntryId(row), fieldsAndValues: decodeEntryFields(row.value) };
  }
}

function readDeliveries(stream: Stream, group: Buffer): Pick<StreamGroup, 'pending' | 'consumers'> {
  const pending = [
    ...pendingEntries(stream, group, undefined, ALL_IDS, rangeLength(pendingRange(stream, group))),
  ];
  const owned = new Map<string, bigint[]>();
  const consumers = listConsumers(stream, group).map((consumer) => {
    const ids: bigint[] = [];
    owned.set(toLatin1(consumer.name), ids);
    return { ...consumer, ids };
  });
  if (pending.some(isReleased) && !owned.has('')) {
    const ids: bigint[] = [];
    owned.set('', ids);
    consumers.push({ name: Buffer.alloc(0), seenMs: 0, activeMs: undefined, ids });
  }
  for (const { id, consumer } of pending) owned.get(toLatin1(consumer))!.push(id);
  return {
    pending: pending.map((item) => (isReleased(item) ? { ...item, deliveredMs: 0 } : item)),
    consumers,
  };
}

/**
 * Stores a deserialized stream. Returns false if the data is inconsistent, in which case the caller must
 * discard the writes.
 *
 * `featureLevel` is the version of behavior recorded in the log entry. Below `STREAMS_8_LEVEL`, idempotent
 * producers are dropped and the placeholder is stored as an ordinary consumer, as older replicas do.
 */
export function storeStream(
  txn: Txn,
  key: Buffer,
  parts: readonly ValuePart[],
  nowMs: number,
  featureLevel: number,
): boolean {
  const entries = parts.flatMap((part) => (part.kind === 'stream' ? part.entries : []));
  const last = parts.at(-1);
  const metadata = last?.kind === 'stream' ? last.metadata : undefined;
  if (metadata === undefined || !isInOrder(entries, metadata)) return false;
  const { lastId, counters } = metadata;
  const { maxDeletedId, entriesAdded } = counters ?? {
    maxDeletedId: 0n,
    entriesAdded: BigInt(metadata.count),
  };
  const stream = txn.editStream(key);
  stream.write(
    entries.map(({ id, fieldsAndValues }) => ({
      key: entryKey(id),
      value: encodeEntryFields(fieldsAndValues),
    })),
    encodeStreamHeader({ lastId, maxDeletedId, entriesAdded }),
  );
  const groups = metadata.groups.map((group) => encodeGroupRows(stream, group, featureLevel));
  const names = new Set(metadata.groups.map(({ name }) => toLatin1(name)));
  if (names.size < groups.length || groups.includes(undefined)) return false;
  stream.write(groups.flatMap((rows) => rows!));
  return (
    featureLevel < STREAMS_8_LEVEL ||
    metadata.producers === undefined ||
    storeProducers(stream, metadata.producers, nowMs)
  );
}

function storeProducers(stream: EditableStream, producers: StreamProducers, nowMs: number): boolean {
  const { seconds, messagesMax, messages } = producers;
  if (seconds > PRODUCER_LIMITS_MAX.seconds || messagesMax > PRODUCER_LIMITS_MAX.messages) return false;
  setProducerLimits(stream, { seconds, messages: messagesMax });
  for (const message of messages) rememberMessage(stream, message, nowMs);
  return true;
}

function isInOrder(entries: readonly StreamEntry[], { count, lastId }: StreamMetadata): boolean {
  if (entries.length !== count) return false;
  return entries.every(({ id }, at) => id <= lastId && (at === 0 || entries[at - 1]!.id < id));
}

/**
 * Returns the rows of a consumer group, or undefined unless every pending entry belongs to exactly one
 * consumer.
 */
function encodeGroupRows(
  stream: EditableStream,
  { name, lastId, entriesRead, pending, consumers }: StreamGroup,
  featureLevel: number,
): readonly Change[] | undefined {
  const edits = new PendingEdits(stream.rows, name);
  edits.load(pending.map(({ id }) => id));
  const unowned = new BigIntMap(pending.map((item) => [item.id, item]));
  let isValid = unowned.size === pending.length;
  const placeholders = new Set<StreamConsumer>();
  for (const consumer of consumers) {
    const holdsReleased = featureLevel >= STREAMS_8_LEVEL && isReleasePlaceholder(consumer);
    if (holdsReleased) placeholders.add(consumer);
    for (const id of consumer.ids) {
      const item = unowned.get(id);
      if (item === undefined) return undefined;
      const isOwned = !holdsReleased || item.deliveredMs !== 0;
      if (isOwned) placeholders.delete(consumer);
      edits.set(id, isOwned ? { ...item, consumer: consumer.name } : releasedEntry(item.deliveries));
      unowned.delete(id);
    }
  }
  isValid &&=
    unowned.size === 0 && new Set(consumers.map((item) => toLatin1(item.name))).size === consumers.length;
  const read = entriesRead ?? entriesAddedUpTo(readExtent(stream), lastId);
  const group = groupRow({ name, lastId, entriesRead: read });
  const consumerRows = consumers
    .filter((item) => !placeholders.has(item))
    .map((item) => consumerRow(name, item));
  return isValid ? [group, ...consumerRows, ...edits.changes()] : undefined;
}
