/**
 * XINFO, which describes a stream, its consumer groups and their consumers.
 *
 * Talus does not store streams in a radix tree. The radix tree statistics are those that Redis would report
 * for the same number of small entries.
 */

import { array, bulk, error, integer, map, NULL, type Reply } from '../../resp/reply.js';
import type { ReadContext, Stream, View } from '../../slot/model/txn.js';
import { elementsInRange } from '../collections/collection.js';
import { integerArgument, isKeyword, narrowInt64 } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type LocalCommand, type ReadCommand } from '../core/command-spec.js';
import { SYNTAX_ERROR } from '../core/errors.js';
import { keyAt, keys } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import { noGroupForKeyError, subcommandError } from './group.js';
import { computeLag, readExtent, type StreamExtent } from './group-lag.js';
import {
  type Consumer,
  type ConsumerGroup,
  consumerCount,
  findGroup,
  groupCount,
  listConsumers,
  listGroups,
  ownedRange,
  type PendingEntry,
  pendingEntries,
  pendingRange,
  rangeLength,
  UNKNOWN_ENTRIES_READ,
} from './group-rows.js';
import { ALL_IDS, formatId, type StreamId } from './id.js';
import { summarizeProducers } from './producer-rows.js';
import { allEntries, entryReply, openStream } from './storage-format.js';

const COMMON = {
  group: 'stream',
  since: '5.0.0',
  level: 2,
  ...flagsAndCategories('stream', ['readonly']),
  keys: keys(keyAt(2, 'RO', 'access')),
} as const;

function requireStream(view: View, key: Buffer): Stream {
  const stream = openStream(view, key);
  if (stream === undefined) throw new CommandError('ERR no such key');
  return stream;
}

type Field = readonly [name: string, value: Reply];

function fieldsReply(fields: readonly Field[]): Reply {
  return map(fields.map(([name, value]) => [bulk(name), value] as const));
}

const idReply = (id: StreamId): Reply => bulk(formatId(id));
/** Counters are reported as signed 64-bit integers. */
const counterReply = (value: bigint | undefined): Reply =>
  value === undefined ? NULL : integer(narrowInt64(BigInt.asIntN(64, value))!);

const stream = {
  ...COMMON,
  name: 'xinfo|stream',
  summary: 'Returns information about a stream.',
  complexity: 'O(log(N)), plus O(M) for the M entries returned by FULL.',
  arity: -3,
  read(view, args, { nowMs }) {
    const target = requireStream(view, args[2]!);
    const limit = parseFullCount(args);
    const extent = readExtent(target);
    return fieldsReply([
      ...extentFields(extent),
      ...producerFields(target, nowMs),
      ...(limit === undefined ? summaryFields(target) : fullFields(target, extent, limit)),
    ]);
  },
} as const satisfies ReadCommand;

const FULL_COUNT_DEFAULT = 10;

/**
 * Parses `FULL [COUNT n]`. Returns the maximum length of each list in the reply, or undefined if FULL was not
 * given.
 */
function parseFullCount(args: Args): number | undefined {
  if (args.length === 3) return undefined;
  const isFull = isKeyword(args[3]!, 'full') && (args.length === 4 || args.length === 6);
  if (!isFull || (args.length === 6 && !isKeyword(args[4]!, 'count'))) throw subcommandError(args);
  const count = args.length === 4 ? FULL_COUNT_DEFAULT : Number(integerArgument(args[5]!));
  if (count === 0) return Number.POSITIVE_INFINITY;
  return count < 0 ? FULL_COUNT_DEFAULT : count;
}

/** The default number of entries per node in Redis' radix tree. */
const NODE_ENTRIES = 100;

function extentFields({
  count,
  lastId,
  maxDeletedId,
  entriesAdded,
  firstId,
}: StreamExtent): readonly Field[] {
  const nodes = Math.ceil(Number(count) / NODE_ENTRIES);
  return [
    ['length', counterReply(count)],
    ['radix-tree-keys', integer(nodes)],
    ['radix-tree-nodes', integer(nodes + 1)],
    ['last-generated-id', idReply(lastId)],
    ['max-deleted-entry-id', idReply(maxDeletedId)],
    ['entries-added', counterReply(entriesAdded)],
    ['recorded-first-entry-id', idReply(firstId)],
  ];
}

/**
 * Returns the idempotency fields. They are included only for a stream that uses idempotent messages, because
 * older clients parse the reply by position.
 */
function producerFields(target: Stream, nowMs: number): readonly Field[] {
  const summary = summarizeProducers(target, nowMs);
  if (summary === undefined) return [];
  return [
    ['idmp-duration', integer(summary.seconds)],
    ['idmp-maxsize', integer(summary.messages)],
    ['pids-tracked', integer(summary.producers)],
    ['iids-tracked', integer(summary.remembered)],
  ];
}

function summaryFields(target: Stream): readonly Field[] {
  const { from, to } = allEntries(target);
  const entryAt = (rank: number): Reply => (from < to ? entryReply(target.rows.at(rank)!) : NULL);
  return [
    ['groups', integer(groupCount(target))],
    ['first-entry', entryAt(from)],
    ['last-entry', entryAt(to - 1)],
  ];
}

function fullFields(target: Stream, extent: StreamExtent, limit: number): readonly Field[] {
  const { from, to } = allEntries(target);
  const entries = [...elementsInRange(target.rows, { from, to: Math.min(to, from + limit) })].map(entryReply);
  const groups = listGroups(target).map((group) => fullGroup(target, extent, group, limit));
  return [
    ['entries', array(entries)],
    ['groups', array(groups)],
  ];
}

function fullGroup(target: Stream, extent: StreamExtent, group: ConsumerGroup, limit: number): Reply {
  const pending = firstPending(target, group.name, undefined, limit);
  const consumers = listConsumers(target, group.name);
  const pendingCount = rangeLength(pendingRange(target, group.name));
  const owned = consumers.reduce(
    (sum, { name }) => sum + rangeLength(ownedRange(target, group.name, name)),
    0,
  );
  return fieldsReply([
    ['name', bulk(group.name)],
    ['last-delivered-id', idReply(group.lastId)],
    ...progressFields(extent, group),
    ['pel-count', integer(pendingCount)],
    ...(owned < pendingCount ? [['nacked-count', integer(pendingCount - owned)] as const] : []),
    [
      'pending',
      array(
        pending.map((entry) => array([idReply(entry.id), bulk(entry.consumer), ...deliveryReplies(entry)])),
      ),
    ],
    ['consumers', array(consumers.map((consumer) => fullConsumer(target, group.name, consumer, limit)))],
  ]);
}

function fullConsumer(target: Stream, group: Buffer, consumer: Consumer, limit: number): Reply {
  const { name, seenMs, activeMs } = consumer;
  const pending = firstPending(target, group, name, limit);
  return fieldsReply([
    ['name', bulk(name)],
    ['seen-time', integer(seenMs)],
    ['active-time', integer(activeMs ?? -1)],
    ['pel-count', integer(rangeLength(ownedRange(target, group, name)))],
    ['pending', array(pending.map((entry) => array([idReply(entry.id), ...deliveryReplies(entry)])))],
  ]);
}

function firstPending(
  target: Stream,
  group: Buffer,
  consumer: Buffer | undefined,
  limit: number,
): readonly PendingEntry[] {
  const first: PendingEntry[] = [];
  for (const pending of pendingEntries(target, group, consumer, ALL_IDS, limit)) {
    first.push(pending);
    if (first.length === limit) break;
  }
  return first;
}

function deliveryReplies({ deliveredMs, deliveries }: PendingEntry): readonly Reply[] {
  return [integer(Math.max(0, deliveredMs)), counterReply(deliveries)];
}

function progressFields(extent: StreamExtent, group: ConsumerGroup): readonly Field[] {
  const { entriesRead } = group;
  return [
    ['entries-read', counterReply(entriesRead === UNKNOWN_ENTRIES_READ ? undefined : entriesRead)],
    ['lag', counterReply(computeLag(extent, group))],
  ];
}

const groups = {
  ...COMMON,
  name: 'xinfo|groups',
  summary: 'Returns a list of the consumer groups of a stream.',
  complexity: 'O(M*log(N)) for M groups.',
  arity: 3,
  read(view, args) {
    const target = requireStream(view, args[2]!);
    const extent = readExtent(target);
    return array(
      listGroups(target).map((group) =>
        fieldsReply([
          ['name', bulk(group.name)],
          ['consumers', integer(consumerCount(target, group.name))],
          ['pending', integer(rangeLength(pendingRange(target, group.name)))],
          ['last-delivered-id', idReply(group.lastId)],
          ...progressFields(extent, group),
        ]),
      ),
    );
  },
} as const satisfies ReadCommand;

const consumers = {
  ...COMMON,
  name: 'xinfo|consumers',
  summary: 'Returns a list of the consumers in a consumer group.',
  complexity: 'O(M*log(N)) for M consumers.',
  arity: 4,
  read(view, args, ctx) {
    const [, , key, group] = args as [Buffer, Buffer, Buffer, Buffer];
    const target = requireStream(view, key);
    if (findGroup(target, group) === undefined) throw noGroupForKeyError(group, key);
    return array(listConsumers(target, group).map((consumer) => consumerReply(target, group, consumer, ctx)));
  },
} as const satisfies ReadCommand;

function consumerReply(target: Stream, group: Buffer, consumer: Consumer, { nowMs }: ReadContext): Reply {
  const { name, seenMs, activeMs } = consumer;
  return fieldsReply([
    ['name', bulk(name)],
    ['pending', integer(rangeLength(ownedRange(target, group, name)))],
    ['idle', integer(Math.max(0, nowMs - seenMs))],
    ['inactive', integer(activeMs === undefined ? -1 : Math.max(0, nowMs - activeMs))],
  ]);
}

const help = {
  name: 'xinfo|help',
  summary: 'Returns helpful text about the different subcommands.',
  since: '5.0.0',
  group: 'stream',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('stream', ['loading', 'stale']),
  local: () =>
    helpReply('xinfo', [
      'CONSUMERS <key> <group>',
      '    Show the consumers of <group>.',
      'GROUPS <key>',
      "    Show the stream's consumer groups.",
      'STREAM <key> [FULL [COUNT <count>]]',
      '    Show information about the stream. FULL adds its entries, groups and pending entries.',
    ]),
} as const satisfies LocalCommand;

const xinfo = {
  name: 'xinfo',
  summary: 'A container for stream introspection commands.',
  since: '5.0.0',
  group: 'stream',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...flagsAndCategories([], []),
  subcommands: [consumers, groups, help, stream],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalCommand;

export const streamInfoCommands = [xinfo] as const;
