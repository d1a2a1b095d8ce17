/**
 * Streams between their rows here and Redis' own serialization (src/rdb), for DUMP and RESTORE.
 */

import { STREAMS_8_LEVEL } from '../../cluster/features.js';
import {
  isReleasePlaceholder,
  type Part,
  type StreamConsumer,
  type StreamEntry,
  type StreamGroup,
  type StreamProducers,
  type StreamRest,
  type Value,
} from '../../rdb/value.js';
import type { Change, EditableStream, Stream, Txn } from '../../slot/model/txn.js';
import { packed } from '../../util/bytes.js';
import { within } from '../collections/collection.js';
import { extentOf, readUpTo } from './group-lag.js';
import {
  consumerRow,
  consumersOf,
  countOf,
  groupRow,
  groupsOf,
  isReleased,
  PendingEdits,
  pendingEntries,
  pendingRange,
  releasedEntry,
} from './group-rows.js';
import { ALL_IDS } from './id.js';
import { PRODUCER_LIMITS_MAX, rememberMessage, setProducerLimits } from './producer-rows.js';
import { allEntries, encodeHead, encodeWords, entryKey, idOfRow, wordsOf } from './storage-format.js';

export function streamValue(stream: Stream): Value {
  const { count, lastId, firstId, maxDeletedId, entriesAdded } = extentOf(stream);
  const counters = { firstId, maxDeletedId, entriesAdded };
  const groups = groupsOf(stream).map(
    (group): StreamGroup => ({ ...group, ...deliveriesOf(stream, group.name) }),
  );
  return {
    kind: 'stream',
    entries: entriesOf(stream),
    rest: { count: Number(count), lastId, counters, groups },
  };
}

function* entriesOf(stream: Stream): Generator<StreamEntry, void> {
  for (const row of within(stream.rows, allEntries(stream))) {
    yield { id: idOfRow(row), words: wordsOf(row.value) };
  }
}

function deliveriesOf(stream: Stream, group: Buffer): Pick<StreamGroup, 'pending' | 'consumers'> {
  const pending = [
    ...pendingEntries(stream, group, undefined, ALL_IDS, countOf(pendingRange(stream, group))),
  ];
  const owned = new Map<string, bigint[]>();
  const consumers = consumersOf(stream, group).map((consumer) => {
    const ids: bigint[] = [];
    owned.set(packed(consumer.name), ids);
    return { ...consumer, ids };
  });
  if (pending.some(isReleased) && !owned.has('')) {
    const ids: bigint[] = [];
    owned.set('', ids);
    consumers.push({ name: Buffer.alloc(0), seenMs: 0, activeMs: undefined, ids });
  }
  for (const { id, consumer } of pending) owned.get(packed(consumer))!.push(id);
  return { pending: pending.map((one) => (isReleased(one) ? { ...one, deliveredMs: 0 } : one)), consumers };
}

/** False where the parts contradict each other; then what was written must go. */
export function storeStream(
  txn: Txn,
  key: Buffer,
  parts: readonly Part[],
  nowMs: number,
  rules: number,
): boolean {
  const entries = parts.flatMap((part) => (part.kind === 'stream' ? part.entries : []));
  const last = parts.at(-1);
  const rest = last?.kind === 'stream' ? last.rest : undefined;
  if (rest === undefined || !isInOrder(entries, rest)) return false;
  const { lastId, counters } = rest;
  const { maxDeletedId, entriesAdded } = counters ?? { maxDeletedId: 0n, entriesAdded: BigInt(rest.count) };
  const stream = txn.editStream(key);
  stream.write(
    entries.map(({ id, words }) => ({ key: entryKey(id), value: encodeWords(words) })),
    encodeHead({ lastId, maxDeletedId, entriesAdded }),
  );
  const groups = rest.groups.map((group) => rowsOf(stream, group, rules));
  const names = new Set(rest.groups.map(({ name }) => packed(name)));
  if (names.size < groups.length || groups.includes(undefined)) return false;
  stream.write(groups.flatMap((rows) => rows!));
  return (
    rules < STREAMS_8_LEVEL || rest.producers === undefined || storeProducers(stream, rest.producers, nowMs)
  );
}

function storeProducers(stream: EditableStream, producers: StreamProducers, nowMs: number): boolean {
  const { seconds, messagesMax, messages } = producers;
  if (seconds > PRODUCER_LIMITS_MAX.seconds || messagesMax > PRODUCER_LIMITS_MAX.messages) return false;
  setProducerLimits(stream, { seconds, messages: messagesMax });
  for (const message of messages) rememberMessage(stream, message, nowMs);
  return true;
}

function isInOrder(entries: readonly StreamEntry[], { count, lastId }: StreamRest): boolean {
  if (entries.length !== count) return false;
  return entries.every(({ id }, at) => id <= lastId && (at === 0 || entries[at - 1]!.id < id));
}

/** undefined where not each pending entry has one consumer. */
function rowsOf(
  stream: EditableStream,
  { name, lastId, entriesRead, pending, consumers }: StreamGroup,
  rules: number,
): readonly Change[] | undefined {
  const edits = new PendingEdits(stream.rows, name);
  edits.load(pending.map(({ id }) => id));
  const unowned = new Map(pending.map((one) => [one.id, one]));
  let isSound = unowned.size === pending.length;
  const placeholders = new Set<StreamConsumer>();
  for (const consumer of consumers) {
    const holdsReleased = rules >= STREAMS_8_LEVEL && isReleasePlaceholder(consumer);
    if (holdsReleased) placeholders.add(consumer);
    for (const id of consumer.ids) {
      const one = unowned.get(id);
      if (one === undefined) return undefined;
      const isOwned = !holdsReleased || one.deliveredMs !== 0;
      if (isOwned) placeholders.delete(consumer);
      edits.set(id, isOwned ? { ...one, consumer: consumer.name } : releasedEntry(one.deliveries));
      unowned.delete(id);
    }
  }
  isSound &&=
    unowned.size === 0 && new Set(consumers.map((one) => packed(one.name))).size === consumers.length;
  const read = entriesRead ?? readUpTo(extentOf(stream), lastId);
  const group = groupRow({ name, lastId, entriesRead: read });
  const consumerRows = consumers.filter((one) => !placeholders.has(one)).map((one) => consumerRow(name, one));
  return isSound ? [group, ...consumerRows, ...edits.changes()] : undefined;
}
