/** XPENDING: what a group was given and has not acknowledged, in short or entry by entry. */
import { array, bulk, integer, NULL, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Stream } from '../../slot/model/txn.js';
import { inInt64, integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import type { Args, ReadRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { READ_KEY } from '../core/key-specs.js';
import { noGroup } from './claim.js';
import {
  consumersOf,
  countOf,
  groupAt,
  hasIdled,
  isReleased,
  ownedRange,
  type PendingEntry,
  pendingEntries,
  pendingRange,
} from './group-rows.js';
import { type IdRange, idText, rangeArguments } from './id.js';
import { idOfRow, streamAt } from './storage-format.js';

const xpending = {
  name: 'xpending',
  summary: "Returns the information and entries from a stream consumer group's pending entries list.",
  since: '5.0.0',
  level: 2,
  group: 'stream',
  complexity: 'O(log(N)) for each consumer, or O(log(N)+M) with M being the number of entries looked at.',
  arity: -3,
  ...traits('stream', ['readonly']),
  keys: READ_KEY,
  validate: (args: Args) => void pendingOptions(args),
  read(view, args, { nowMs }) {
    const [, key, group] = args as [Buffer, Buffer, Buffer];
    const options = pendingOptions(args);
    const stream = streamAt(view, key);
    if (stream === undefined || groupAt(stream, group) === undefined) throw noGroup(key, group);
    return options === undefined ? summary(stream, group) : list(stream, group, options, nowMs);
  },
} as const satisfies ReadRow;

interface PendingOptions {
  readonly minIdleMs: number;
  readonly ids: IdRange;
  readonly count: number;
  /** undefined: all. */
  readonly consumer: Buffer | undefined;
}

/** `[[IDLE ms] start end count [consumer]]`; undefined where there is none of it. */
function pendingOptions(args: Args): PendingOptions | undefined {
  if (args.length === 3) return undefined;
  if (args.length < 6 || args.length > 9) throw syntaxError();
  const hasIdle = isWord(args[3]!, 'idle');
  const minIdleMs = hasIdle ? Number(integerArgument(args[4]!)) : 0;
  if (hasIdle && args.length < 8) throw syntaxError();
  const at = hasIdle ? 5 : 3;
  const count = Math.max(0, Number(integerArgument(args[at + 2]!)));
  return { minIdleMs, count, ids: rangeArguments(args[at]!, args[at + 1]!), consumer: args[at + 3] };
}

function summary(stream: Stream, group: Buffer): Reply {
  const range = pendingRange(stream, group);
  if (countOf(range) === 0) return array([integer(0), NULL, NULL, NULL_ARRAY]);
  const idAt = (rank: number): Reply => bulk(idText(idOfRow(stream.rows.at(rank)!)));
  const holders = consumersOf(stream, group)
    .map(({ name }) => ({ name, held: countOf(ownedRange(stream, group, name)) }))
    .filter(({ held }) => held > 0);
  return array([
    integer(countOf(range)),
    idAt(range.from),
    idAt(range.to - 1),
    array(holders.map(({ name, held }) => array([bulk(name), bulk(String(held))]))),
  ]);
}

function list(stream: Stream, group: Buffer, options: PendingOptions, nowMs: number): Reply {
  const { ids, count, consumer, minIdleMs } = options;
  const found: Reply[] = [];
  if (count === 0) return array(found);
  for (const pending of pendingEntries(stream, group, consumer, ids, count)) {
    if (hasIdled(pending, minIdleMs, Math.max(nowMs, pending.deliveredMs)))
      found.push(pendingReply(pending, nowMs));
    if (found.length === count) break;
  }
  return array(found);
}

function pendingReply(pending: PendingEntry, nowMs: number): Reply {
  const { id, consumer, deliveredMs, deliveries } = pending;
  const idleMs = isReleased(pending) ? -1 : Math.max(0, nowMs - deliveredMs);
  return array([bulk(idText(id)), bulk(consumer), integer(idleMs), integer(inInt64(deliveries)!)]);
}

export const streamPendingRows = [xpending] as const;
