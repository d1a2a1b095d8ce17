/**
 * Generates the commands that recreate a stream's metadata during an import: its counters, consumer groups,
 * consumers and pending entries.
 */

import {
  isReleasePlaceholder,
  type StreamGroup,
  type StreamMetadata,
  type StreamPending,
  type StreamProducers,
} from '../../rdb/value.js';
import { BigIntMap } from '../../util/bigint-map.js';
import type { Argv } from '../client/command-encoding.js';

const SEQUENCE_BITS = 64n;

export function formatStreamId(id: bigint): string {
  return `${id >> SEQUENCE_BITS}-${BigInt.asUintN(64, id)}`;
}

export function parseStreamId(text: string): bigint {
  const [milliseconds, sequence] = text.split('-');
  return (BigInt(milliseconds!) << SEQUENCE_BITS) | BigInt(sequence!);
}

export function* streamMetadataCommands(
  key: Buffer,
  { lastId, counters, groups }: StreamMetadata,
): Generator<Argv> {
  const counterArgs =
    counters === undefined
      ? []
      : [
          'ENTRIESADDED',
          String(counters.entriesAdded),
          'MAXDELETEDID',
          formatStreamId(counters.maxDeletedId),
        ];
  yield ['XSETID', key, formatStreamId(lastId), ...counterArgs];
  for (const group of groups) yield* consumerGroupCommands(key, group);
}

/** Returns an upper bound on the pending entries that XCLAIM cannot recreate, because their message is gone. */
export function countPossiblyDeletedPending({ counters, groups }: StreamMetadata): number {
  const mayBeDeleted = ({ id }: StreamPending): boolean =>
    counters === undefined || id < counters.firstId || id <= counters.maxDeletedId;
  return groups.reduce((count, { pending }) => count + pending.filter(mayBeDeleted).length, 0);
}

/**
 * Yields the commands that recreate one group. XCLAIM with FORCE recreates each pending entry. An entry that
 * XNACK has released has no consumer; the RDB data lists it under a placeholder consumer with a delivery time
 * of 0, and it is recreated with XNACK.
 */
function* consumerGroupCommands(key: Buffer, group: StreamGroup): Generator<Argv> {
  const { name, lastId, entriesRead, pending, consumers } = group;
  const entriesReadArgs = entriesRead === undefined ? [] : ['ENTRIESREAD', String(entriesRead)];
  yield ['XGROUP', 'CREATE', key, name, formatStreamId(lastId), ...entriesReadArgs];
  const deliveries = new BigIntMap(pending.map((entry) => [entry.id, entry]));
  for (const owner of consumers) {
    const { name: consumer, ids } = owner;
    const holdsReleased = isReleasePlaceholder(owner);
    if (!holdsReleased) yield ['XGROUP', 'CREATECONSUMER', key, name, consumer];
    for (const id of ids) {
      const { deliveredMs, deliveries: count } = deliveries.get(id)!;
      if (holdsReleased && deliveredMs === 0) {
        yield [
          'XNACK',
          key,
          name,
          'FAIL',
          'IDS',
          1,
          formatStreamId(id),
          'RETRYCOUNT',
          String(count),
          'FORCE',
        ];
        continue;
      }
      const deliveryArgs = ['TIME', deliveredMs, 'RETRYCOUNT', String(count)];
      yield ['XCLAIM', key, name, consumer, 0, formatStreamId(id), ...deliveryArgs, 'JUSTID', 'FORCE'];
    }
  }
}

/** The default of both IDMP-DURATION and IDMP-MAXSIZE for a new stream, in Talus and in Redis. */
const DEFAULT_PRODUCER_LIMIT = 100;

export function* producerCommands(
  key: Buffer,
  { seconds, messagesMax, messages }: StreamProducers,
): Generator<Argv> {
  if (seconds !== DEFAULT_PRODUCER_LIMIT || messagesMax !== DEFAULT_PRODUCER_LIMIT)
    yield ['XCFGSET', key, 'IDMP-DURATION', seconds, 'IDMP-MAXSIZE', messagesMax];
  for (const { producer, name, id } of messages)
    yield ['XIDMPRECORD', key, producer, name, formatStreamId(id)];
}
