/**
 * The commands for everything of a stream except its entries: counters, groups, consumers, and the pending entries of each.
 */
import {
  isReleasePlaceholder,
  type StreamGroup,
  type StreamProducers,
  type StreamRest,
} from '../../rdb/value.js';
import type { Argv } from '../client/command-encoding.js';

const HALF = 64n;

export function idText(id: bigint): string {
  return `${id >> HALF}-${BigInt.asUintN(64, id)}`;
}

export function* streamRestCommands(key: Buffer, { lastId, counters, groups }: StreamRest): Generator<Argv> {
  const counted =
    counters === undefined
      ? []
      : ['ENTRIESADDED', String(counters.entriesAdded), 'MAXDELETEDID', idText(counters.maxDeletedId)];
  yield ['XSETID', key, idText(lastId), ...counted];
  for (const group of groups) yield* groupCommands(key, group);
}

function* groupCommands(key: Buffer, group: StreamGroup): Generator<Argv> {
  const { name, lastId, entriesRead, pending, consumers } = group;
  const read = entriesRead === undefined ? [] : ['ENTRIESREAD', String(entriesRead)];
  yield ['XGROUP', 'CREATE', key, name, idText(lastId), ...read];
  const deliveries = new Map(pending.map((one) => [one.id, one]));
  for (const owner of consumers) {
    const { name: consumer, ids } = owner;
    const holdsReleased = isReleasePlaceholder(owner);
    if (!holdsReleased) yield ['XGROUP', 'CREATECONSUMER', key, name, consumer];
    for (const id of ids) {
      const { deliveredMs, deliveries: count } = deliveries.get(id)!;
      if (holdsReleased && deliveredMs === 0) {
        yield ['XNACK', key, name, 'FAIL', 'IDS', 1, idText(id), 'RETRYCOUNT', String(count), 'FORCE'];
        continue;
      }
      const times = ['TIME', deliveredMs, 'RETRYCOUNT', String(count)];
      yield ['XCLAIM', key, name, consumer, 0, idText(id), ...times, 'JUSTID', 'FORCE'];
    }
  }
}

/** The limits that a new stream has in Talus and, by default, in Redis. */
const DEFAULT_PRODUCER_LIMIT = 100;

export function* producerCommands(
  key: Buffer,
  { seconds, messagesMax, messages }: StreamProducers,
): Generator<Argv> {
  if (seconds !== DEFAULT_PRODUCER_LIMIT || messagesMax !== DEFAULT_PRODUCER_LIMIT)
    yield ['XCFGSET', key, 'IDMP-DURATION', seconds, 'IDMP-MAXSIZE', messagesMax];
  for (const { producer, name, id } of messages) yield ['XIDMPRECORD', key, producer, name, idText(id)];
}
