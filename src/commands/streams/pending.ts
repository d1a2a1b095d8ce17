/**
 * XPENDING, which reports the entries that were delivered to a consumer group but not yet acknowledged,
 * either as a summary or entry by entry.
 */
import { array, bulk, integer, NULL, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Stream } from '../../slot/model/txn.js';
import { integerArgument, isKeyword, narrowInt64 } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, ReadCommand } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { READ_KEY } from '../core/key-specs.js';
import { noGroupError } from './claim.js';
import {
  findGroup,
  hasIdled,
  isReleased,
  listConsumers,
  ownedRange,
  type PendingEntry,
  pendingEntries,
  pendingRange,
  rangeLength,
} from './group-rows.js';
import { formatId, type IdRange, rangeArguments } from './id.js';
import { openStream, rowEntryId } from './storage-format.js';

const xpending = {
  name: 'xpending',
  summary: "Returns the information and entries from a stream consumer group's pending entries list.",
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)) for each consumer, or O(log(N)+M) with M being the number of entries scanned.',
  arity: -3,
  ...flagsAndCategories('stream', ['readonly']),
  keys: READ_KEY,
  validate: (args: Args) => void parsePendingOptions(args),
  read(view, args, { nowMs }) {
    const [, key, group] = args as [Buffer, Buffer, Buffer];
    const options = parsePendingOptions(args);
    const stream = openStream(view, key);
    if (stream === undefined || findGroup(stream, group) === undefined) throw noGroupError(key, group);
    return options === undefined ? summaryReply(stream, group) : entriesReply(stream, group, options, nowMs);
  },
} as const satisfies ReadCommand;

interface PendingOptions {
  readonly minIdleMs: number;
  readonly ids: IdRange;
  readonly count: number;
  /** The consumer to filter by, or undefined for all consumers. */
  readonly consumer: Buffer | undefined;
}

/**
 * Parses `[[IDLE ms] start end count [consumer]]`. Returns undefined if no options are given, which selects
 * the summary form.
 */
function parsePendingOptions(args: Args): PendingOptions | undefined {
  if (args.length === 3) return undefined;
  if (args.length < 6 || args.length > 9) throw syntaxError();
  const hasIdle = isKeyword(args[3]!, 'idle');
  const minIdleMs = hasIdle ? Number(integerArgument(args[4]!)) : 0;
  if (hasIdle && args.length < 8) throw syntaxError();
  const at = hasIdle ? 5 : 3;
  const count = Math.max(0, Number(integerArgument(args[at + 2]!)));
  return { minIdleMs, count, ids: rangeArguments(args[at]!, args[at + 1]!), consumer: args[at + 3] };
}

function summaryReply(stream: Stream, group: Buffer): Reply {
  const range = pendingRange(stream, group);
  if (rangeLength(range) === 0) return array([integer(0), NULL, NULL, NULL_ARRAY]);
  const idAt = (rank: number): Reply => bulk(formatId(rowEntryId(stream.rows.at(rank)!)));
  const owners = listConsumers(stream, group)
    .map(({ name }) => ({ name, ownedCount: rangeLength(ownedRange(stream, group, name)) }))
    .filter(({ ownedCount }) => ownedCount > 0);
  return array([
    integer(rangeLength(range)),
    idAt(range.from),
    idAt(range.to - 1),
    array(owners.map(({ name, ownedCount }) => array([bulk(name), bulk(String(ownedCount))]))),
  ]);
}

function entriesReply(stream: Stream, group: Buffer, options: PendingOptions, nowMs: number): Reply {
  const { ids, count, consumer, minIdleMs } = options;
  const replies: Reply[] = [];
  if (count === 0) return array(replies);
  for (const pending of pendingEntries(stream, group, consumer, ids, count)) {
    if (hasIdled(pending, minIdleMs, Math.max(nowMs, pending.deliveredMs)))
      replies.push(pendingReply(pending, nowMs));
    if (replies.length === count) break;
  }
  return array(replies);
}

function pendingReply(pending: PendingEntry, nowMs: number): Reply {
  const { id, consumer, deliveredMs, deliveries } = pending;
  const idleMs = isReleased(pending) ? -1 : Math.max(0, nowMs - deliveredMs);
  return array([bulk(formatId(id)), bulk(consumer), integer(idleMs), integer(narrowInt64(deliveries)!)]);
}

export const streamPendingCommands = [xpending] as const;
