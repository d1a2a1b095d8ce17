/**
 * Sorted sets by member, and what takes members out: ZSCORE, ZREM, ZPOPMIN, ZREMRANGEBYSCORE and their relatives.
 *
 * A sorted set is kept in two orders, by member and by score; the handle edits both at once. Minus zero is kept as zero.
 */
import { formatDouble } from '../../resp/number.js';
import { array, bulk, EMPTY_ARRAY, integer, pairs, type Reply } from '../../resp/reply.js';
import { scoreOfSortKey } from '../../slot/model/key-encoding.js';
import type { Sorted, Txn, View } from '../../slot/model/txn.js';
import {
  countArgument,
  isThere,
  mapped,
  pickOptions,
  picksReply,
  rankRange,
  WALKED_NOTHING,
  walk,
  within,
} from '../collections/collection.js';
import { indexArgument } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import type { Args, CommandRow, ReadRow, WriteRow } from '../core/command-spec.js';
import { syntaxError } from '../core/errors.js';
import { DELETE_KEY, READ_KEY, SEEN_KEY, TAKE_KEY } from '../core/key-specs.js';
import { scanCursor } from '../keys/scan.js';
import { type Bounds, lexBounds, scoreBounds, scoredOf } from './score.js';
import { scoreReply } from './zadd.js';

const READ = { group: 'sorted-set', ...traits('sortedset', ['readonly']), keys: READ_KEY } as const;
const FAST_READ = {
  group: 'sorted-set',
  ...traits('sortedset', ['readonly', 'fast']),
  keys: READ_KEY,
} as const;
const WRITE = { group: 'sorted-set', ...traits('sortedset', ['write']), keys: DELETE_KEY } as const;
const FAST_WRITE = {
  group: 'sorted-set',
  ...traits('sortedset', ['write', 'fast']),
  keys: TAKE_KEY,
} as const;

export function sortedAt(view: View, key: Buffer): Sorted | undefined {
  return isThere(view, key, 'zset') ? view.sorted(key) : undefined;
}

const zrem = {
  name: 'zrem',
  summary:
    'Removes one or more members from a sorted set. Deletes the sorted set if all members were removed.',
  since: '1.2.0',
  level: 1,
  complexity: 'O(M*log(N)) with M being the number of elements to be removed.',
  arity: -3,
  ...FAST_WRITE,
  keys: DELETE_KEY,
  write(txn, args) {
    isThere(txn, args[1]!, 'zset');
    return integer(txn.editSorted(args[1]!).deleteAll(args.slice(2)));
  },
} as const satisfies WriteRow;

const zcard = {
  name: 'zcard',
  summary: 'Returns the number of members in a sorted set.',
  since: '1.2.0',
  level: 1,
  complexity: 'O(1)',
  arity: 2,
  ...FAST_READ,
  keys: SEEN_KEY,
  read: (view, args) => integer(sortedAt(view, args[1]!)?.scores.count ?? 0),
} as const satisfies ReadRow;

const zscore = {
  name: 'zscore',
  summary: 'Returns the score of a member in a sorted set.',
  since: '1.2.0',
  level: 1,
  complexity: 'O(log(N))',
  arity: 3,
  ...FAST_READ,
  read: (view, args) => memberScore(sortedAt(view, args[1]!)?.members.get(args[2]!)),
} as const satisfies ReadRow;

const zmscore = {
  name: 'zmscore',
  summary: 'Returns the scores of one or more members in a sorted set.',
  since: '6.2.0',
  level: 1,
  complexity: 'O(M*log(N)) with M being the number of members requested.',
  arity: -3,
  ...FAST_READ,
  read(view, args) {
    const members = args.slice(2);
    const scores = sortedAt(view, args[1]!)?.members.getAll(members);
    return array(members.map((_, i) => memberScore(scores?.[i])));
  },
} as const satisfies ReadRow;

function memberScore(stored: Buffer | undefined): Reply {
  return scoreReply(stored && scoreOfSortKey(stored));
}

function popRow(name: string, summary: string, lowest: boolean): WriteRow {
  return {
    name,
    summary,
    since: '5.0.0',
    level: 1,
    complexity: 'O(M*log(N)) with M being the number of elements popped.',
    arity: -2,
    ...FAST_WRITE,
    validate(args) {
      if (args.length > 3) throw syntaxError();
      if (args.length === 3) countArgument(args[2]!);
    },
    write: (txn, args) => pop(txn, args, lowest),
  };
}

function pop(txn: Txn, args: Args, lowest: boolean): Reply {
  if (!isThere(txn, args[1]!, 'zset')) return EMPTY_ARRAY;
  const set = txn.editSorted(args[1]!);
  const { count } = set.scores;
  const most = args[2] === undefined ? 1 : Math.min(countArgument(args[2]), count);
  const range = lowest ? { from: 0, to: most } : { from: count - most, to: count };
  const popped = pairs([...mapped(within(set.scores, range, lowest ? 'up' : 'down'), memberAndScore)]);
  set.deleteRange(range.from, range.to);
  // The one that is popped without a count isn't nested, whatever the protocol.
  return args[2] === undefined ? array(popped.entries.flat()) : popped;
}

/** As a key in the order of scores tells them. */
export function memberAndScore({ key }: { readonly key: Buffer }): [Reply, Reply] {
  const { member, score } = scoredOf(key);
  return [bulk(member), scoreReply(score)];
}

const POPPED = 'Deletes the sorted set if the last member was popped.';
const zpopmin = popRow(
  'zpopmin',
  `Returns the lowest-scoring members of a sorted set after removing them. ${POPPED}`,
  true,
);
const zpopmax = popRow(
  'zpopmax',
  `Returns the highest-scoring members of a sorted set after removing them. ${POPPED}`,
  false,
);

type RangeOf = (args: Args) => Bounds;

function removeRow(name: string, since: string, what: string, rangeOf: RangeOf): WriteRow {
  return {
    name,
    summary: `Removes members in a sorted set within a range of ${what}. Deletes the sorted set if all members were removed.`,
    since,
    level: 1,
    complexity: 'O(log(N)+M*log(N)) with M being the number of elements removed.',
    arity: 4,
    ...WRITE,
    validate: (args) => void rangeOf(args),
    write(txn, args) {
      const bounds = rangeOf(args);
      if (!isThere(txn, args[1]!, 'zset')) return integer(0);
      const set = txn.editSorted(args[1]!);
      const { from, to } = bounds.ranks(set.scores);
      set.deleteRange(from, to);
      return integer(Math.max(0, to - from));
    },
  };
}

function indexBounds(args: Args): Bounds {
  const start = indexArgument(args[2]!);
  const stop = indexArgument(args[3]!);
  return { ranks: ({ count }) => rankRange(start, stop, count) };
}

const zremrangebyrank = removeRow('zremrangebyrank', '2.0.0', 'indexes', indexBounds);
const zremrangebyscore = removeRow('zremrangebyscore', '1.2.0', 'scores', (args) =>
  scoreBounds(args[2]!, args[3]!),
);
const zremrangebylex = removeRow('zremrangebylex', '2.8.9', 'members', (args) =>
  lexBounds(args[2]!, args[3]!),
);

const zrandmember = {
  name: 'zrandmember',
  isRandom: true,
  summary: 'Returns one or more random members from a sorted set.',
  since: '6.2.0',
  level: 1,
  complexity: 'O(M*log(N)) with M being the number of members returned.',
  arity: -2,
  ...READ,
  validate: (args: Args) => void pickOptions(args, 'withscores'),
  read(view, args, ctx) {
    const members = sortedAt(view, args[1]!)?.members;
    const showScore = (value: Buffer) => scoreReply(scoreOfSortKey(value));
    return picksReply(pickOptions(args, 'withscores'), members, showScore, ctx);
  },
} as const satisfies ReadRow;

const zscan = {
  name: 'zscan',
  summary: 'Iterates over members and scores of a sorted set.',
  since: '2.8.0',
  level: 1,
  complexity:
    'O(1) for every call. O(N) for a complete iteration, including enough command calls for the cursor to return back to 0.',
  arity: -3,
  ...READ,
  validate: (args: Args) => void scanCursor(args[2]!),
  read(view, args) {
    const members = sortedAt(view, args[1]!)?.members;
    if (members === undefined) return WALKED_NOTHING;
    return walk(args, members, ({ key, value }) => [bulk(key), bulk(formatDouble(scoreOfSortKey(value)))]);
  },
} as const satisfies ReadRow;

export const sortedSetRows: readonly CommandRow[] = [
  zrem,
  zcard,
  zscore,
  zmscore,
  zpopmin,
  zpopmax,
  zremrangebyrank,
  zremrangebyscore,
  zremrangebylex,
  zrandmember,
  zscan,
];
