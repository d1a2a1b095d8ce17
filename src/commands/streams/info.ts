/**
 * XINFO: what a stream, its groups and their consumers look like.
 *
 * There is no radix tree here; its figures are those that Redis would have of as many small entries.
 */

import { array, bulk, error, integer, map, NULL, type Reply } from '../../resp/reply.js';
import type { ReadContext, Stream, View } from '../../slot/model/txn.js';
import { within } from '../collections/collection.js';
import { inInt64, integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type LocalRow, type ReadRow } from '../core/command-spec.js';
import { SYNTAX_ERROR } from '../core/errors.js';
import { keyAt, keys } from '../core/key-specs.js';
import { helpReply } from '../core/text-replies.js';
import { noGroupForKey, subcommandError } from './group.js';
import { type Extent, extentOf, lagOf } from './group-lag.js';
import {
  type Consumer,
  consumerCount,
  consumersOf,
  countOf,
  type Group,
  groupAt,
  groupCount,
  groupsOf,
  ownedRange,
  type PendingEntry,
  pendingEntries,
  pendingRange,
  UNKNOWN,
} from './group-rows.js';
import { ALL_IDS, idText, type StreamId } from './id.js';
import { summarizeProducers } from './producer-rows.js';
import { allEntries, entryReply, streamAt } from './storage-format.js';

const SHARED = {
  group: 'stream',
  since: '5.0.0',
  level: 2,
  ...traits('stream', ['readonly']),
  keys: keys(keyAt(2, 'RO', 'access')),
} as const;

function streamOf(view: View, key: Buffer): Stream {
  const stream = streamAt(view, key);
  if (stream === undefined) throw new CommandError('ERR no such key');
  return stream;
}

type Field = readonly [name: string, value: Reply];

function record(fields: readonly Field[]): Reply {
  return map(fields.map(([name, value]) => [bulk(name), value] as const));
}

const idReply = (id: StreamId): Reply => bulk(idText(id));
/** Counters are 64 bits with a sign. */
const count64 = (value: bigint | undefined): Reply =>
  value === undefined ? NULL : integer(inInt64(BigInt.asIntN(64, value))!);

const stream = {
  ...SHARED,
  name: 'xinfo|stream',
  summary: 'Returns information about a stream.',
  complexity: 'O(log(N)), and O(M) for the M entries shown by FULL.',
  arity: -3,
  read(view, args, { nowMs }) {
    const found = streamOf(view, args[2]!);
    const most = fullCount(args);
    const extent = extentOf(found);
    return record([
      ...extentFields(extent),
      ...producerFields(found, nowMs),
      ...(most === undefined ? ends(found) : full(found, extent, most)),
    ]);
  },
} as const satisfies ReadRow;

const FULL_COUNT = 10;

/** `FULL [COUNT n]`: how many of everything are shown; undefined without FULL. */
function fullCount(args: Args): number | undefined {
  if (args.length === 3) return undefined;
  const isFull = isWord(args[3]!, 'full') && (args.length === 4 || args.length === 6);
  if (!isFull || (args.length === 6 && !isWord(args[4]!, 'count'))) throw subcommandError(args);
  const count = args.length === 4 ? FULL_COUNT : Number(integerArgument(args[5]!));
  if (count === 0) return Number.POSITIVE_INFINITY;
  return count < 0 ? FULL_COUNT : count;
}

/** Entries in one node of Redis' radix tree by default. */
const NODE_ENTRIES = 100;

function extentFields({ count, lastId, maxDeletedId, entriesAdded, firstId }: Extent): readonly Field[] {
  const nodes = Math.ceil(Number(count) / NODE_ENTRIES);
  return [
    ['length', count64(count)],
    ['radix-tree-keys', integer(nodes)],
    ['radix-tree-nodes', integer(nodes + 1)],
    ['last-generated-id', idReply(lastId)],
    ['max-deleted-entry-id', idReply(maxDeletedId)],
    ['entries-added', count64(entriesAdded)],
    ['recorded-first-entry-id', idReply(firstId)],
  ];
}

/** Only a stream that uses idempotent messages has these fields, because older clients parse the reply by position. */
function producerFields(found: Stream, nowMs: number): readonly Field[] {
  const summary = summarizeProducers(found, nowMs);
  if (summary === undefined) return [];
  return [
    ['idmp-duration', integer(summary.seconds)],
    ['idmp-maxsize', integer(summary.messages)],
    ['pids-tracked', integer(summary.producers)],
    ['iids-tracked', integer(summary.remembered)],
  ];
}

function ends(found: Stream): readonly Field[] {
  const { from, to } = allEntries(found);
  const entryAt = (rank: number): Reply => (from < to ? entryReply(found.rows.at(rank)!) : NULL);
  return [
    ['groups', integer(groupCount(found))],
    ['first-entry', entryAt(from)],
    ['last-entry', entryAt(to - 1)],
  ];
}

function full(found: Stream, extent: Extent, most: number): readonly Field[] {
  const { from, to } = allEntries(found);
  const entries = [...within(found.rows, { from, to: Math.min(to, from + most) })].map(entryReply);
  const groups = groupsOf(found).map((group) => fullGroup(found, extent, group, most));
  return [
    ['entries', array(entries)],
    ['groups', array(groups)],
  ];
}

function fullGroup(found: Stream, extent: Extent, group: Group, most: number): Reply {
  const pending = firstPending(found, group.name, undefined, most);
  const consumers = consumersOf(found, group.name);
  const pendingCount = countOf(pendingRange(found, group.name));
  const owned = consumers.reduce((sum, { name }) => sum + countOf(ownedRange(found, group.name, name)), 0);
  return record([
    ['name', bulk(group.name)],
    ['last-delivered-id', idReply(group.lastId)],
    ...progressFields(extent, group),
    ['pel-count', integer(pendingCount)],
    ...(owned < pendingCount ? [['nacked-count', integer(pendingCount - owned)] as const] : []),
    ['pending', array(pending.map((one) => array([idReply(one.id), bulk(one.consumer), ...delivery(one)])))],
    ['consumers', array(consumers.map((consumer) => fullConsumer(found, group.name, consumer, most)))],
  ]);
}

function fullConsumer(found: Stream, group: Buffer, consumer: Consumer, most: number): Reply {
  const { name, seenMs, activeMs } = consumer;
  const pending = firstPending(found, group, name, most);
  return record([
    ['name', bulk(name)],
    ['seen-time', integer(seenMs)],
    ['active-time', integer(activeMs ?? -1)],
    ['pel-count', integer(countOf(ownedRange(found, group, name)))],
    ['pending', array(pending.map((one) => array([idReply(one.id), ...delivery(one)])))],
  ]);
}

function firstPending(
  found: Stream,
  group: Buffer,
  consumer: Buffer | undefined,
  most: number,
): readonly PendingEntry[] {
  const first: PendingEntry[] = [];
  for (const pending of pendingEntries(found, group, consumer, ALL_IDS, most)) {
    first.push(pending);
    if (first.length === most) break;
  }
  return first;
}

function delivery({ deliveredMs, deliveries }: PendingEntry): readonly Reply[] {
  return [integer(Math.max(0, deliveredMs)), count64(deliveries)];
}

function progressFields(extent: Extent, group: Group): readonly Field[] {
  const { entriesRead } = group;
  return [
    ['entries-read', count64(entriesRead === UNKNOWN ? undefined : entriesRead)],
    ['lag', count64(lagOf(extent, group))],
  ];
}

const groups = {
  ...SHARED,
  name: 'xinfo|groups',
  summary: 'Returns a list of the consumer groups of a stream.',
  complexity: 'O(M*log(N)) for M groups.',
  arity: 3,
  read(view, args) {
    const found = streamOf(view, args[2]!);
    const extent = extentOf(found);
    return array(
      groupsOf(found).map((group) =>
        record([
          ['name', bulk(group.name)],
          ['consumers', integer(consumerCount(found, group.name))],
          ['pending', integer(countOf(pendingRange(found, group.name)))],
          ['last-delivered-id', idReply(group.lastId)],
          ...progressFields(extent, group),
        ]),
      ),
    );
  },
} as const satisfies ReadRow;

const consumers = {
  ...SHARED,
  name: 'xinfo|consumers',
  summary: 'Returns a list of the consumers in a consumer group.',
  complexity: 'O(M*log(N)) for M consumers.',
  arity: 4,
  read(view, args, ctx) {
    const [, , key, group] = args as [Buffer, Buffer, Buffer, Buffer];
    const found = streamOf(view, key);
    if (groupAt(found, group) === undefined) throw noGroupForKey(group, key);
    return array(consumersOf(found, group).map((consumer) => consumerReply(found, group, consumer, ctx)));
  },
} as const satisfies ReadRow;

function consumerReply(found: Stream, group: Buffer, consumer: Consumer, { nowMs }: ReadContext): Reply {
  const { name, seenMs, activeMs } = consumer;
  return record([
    ['name', bulk(name)],
    ['pending', integer(countOf(ownedRange(found, group, name)))],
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
  ...traits('stream', ['loading', 'stale']),
  local: () =>
    helpReply('xinfo', [
      'CONSUMERS <key> <group>',
      '    Show the consumers of the group.',
      'GROUPS <key>',
      '    Show the groups of the stream.',
      'STREAM <key> [FULL [COUNT <count>]]',
      '    Show the stream; with FULL also entries, groups and what is pending.',
    ]),
} as const satisfies LocalRow;

const xinfo = {
  name: 'xinfo',
  summary: 'A container for stream introspection commands.',
  since: '5.0.0',
  group: 'stream',
  complexity: 'Depends on subcommand.',
  arity: -2,
  ...traits([], []),
  subcommands: [consumers, groups, help, stream],
  local: () => error(SYNTAX_ERROR),
} as const satisfies LocalRow;

export const streamInfoRows = [xinfo] as const;
