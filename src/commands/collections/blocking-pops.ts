/**
 * Pops from lists and sorted sets that wait for an element: BLPOP and its kin.
 *
 * The handlers take what is there, or say that there is nothing; who waits, and how, is not theirs to know (commands/streams/blocking-reads.ts).
 */
import { array, bulk, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import type { Waits } from '../core/blocking-spec.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type WriteRow } from '../core/command-spec.js';
import { countedKeys, keyAt, keys, keysBetween } from '../core/key-specs.js';
import { endNamed, MOVING, moveItem } from '../lists/move-and-position.js';
import { scoredOf } from '../sorted-sets/score.js';
import { scoreReply } from '../sorted-sets/zadd.js';
import { parseLongDouble } from '../util/long-double.js';
import { isThere, within } from './collection.js';
import { LIST_ENDS, popItems, popScored, popWanted, SCORE_ENDS } from './multi-pop.js';

const TIMEOUT_MAX_MS = 2 ** 63;

/** Seconds, with a fraction, as milliseconds; 0 is for ever. */
function secondsArgument(bytes: Buffer): number {
  const seconds = parseLongDouble(bytes);
  if (seconds === undefined) throw new CommandError('ERR timeout is not a float or out of range');
  const isNegative = bytes[0] === 45;
  const size = seconds.kind === 'infinite' ? Number.POSITIVE_INFINITY : sizeOf(seconds);
  const ms = Math.ceil(isNegative ? -size * 1000 : size * 1000);
  if (ms >= TIMEOUT_MAX_MS) throw new CommandError('ERR timeout is out of range');
  if (ms < 0) throw new CommandError('ERR timeout is negative');
  return ms === 0 ? Number.POSITIVE_INFINITY : ms;
}

function sizeOf({ mantissa, exponent }: { readonly mantissa: bigint; readonly exponent: number }): number {
  return Math.abs(Number(mantissa)) * 2 ** exponent;
}

const LISTS = {
  queue: () => 'list',
  stock: (view: View, _args: Args, key: Buffer) =>
    view.get(key)?.kind === 'list' ? view.items(key).count : 0,
} as const;

const SORTED_SETS = {
  queue: () => 'zset',
  stock: (view: View, _args: Args, key: Buffer) =>
    view.get(key)?.kind === 'zset' ? view.sorted(key).scores.count : 0,
} as const;

/** `key ... timeout` */
const ONE_OF_KEYS = {
  timeoutMs: (args: Args) => secondsArgument(args.at(-1)!),
  takes: () => 1,
  forKeys: (args: Args, places: readonly number[]) => [
    args[0]!,
    ...places.map((place) => args[1 + place]!),
    args.at(-1)!,
  ],
} as const satisfies Partial<Waits>;

/** `timeout numkeys key ... end [COUNT count]` */
function manyOfKeys(ends: readonly [string, string]) {
  return {
    timeoutMs: (args: Args) => secondsArgument(args[1]!),
    takes: (args: Args) => popWanted(args, 2, ends).count,
    forKeys(args: Args, places: readonly number[]) {
      const afterKeys = 3 + popWanted(args, 2, ends).keys.length;
      const some = places.map((place) => args[3 + place]!);
      return [args[0]!, args[1]!, Buffer.from(String(places.length)), ...some, ...args.slice(afterKeys)];
    },
  } as const satisfies Partial<Waits>;
}

const POPPED_KEYS = keys(keysBetween(1, -2, 'RW', 'access', 'delete'));

function validateTimeout(args: Args): void {
  secondsArgument(args.at(-1)!);
}

function popListRow(name: 'blpop' | 'brpop', summary: string): WriteRow {
  const fromStart = name === 'blpop';
  return {
    name,
    summary,
    since: '2.0.0',
    level: 2,
    group: 'list',
    complexity: 'O(N) where N is the number of provided keys.',
    arity: -3,
    ...traits(['list', 'blocking'], ['write', 'blocking']),
    keys: POPPED_KEYS,
    waits: { ...LISTS, ...ONE_OF_KEYS },
    validate: validateTimeout,
    write(txn, args) {
      const key = firstThere(txn, args.slice(1, -1), 'list');
      if (key === undefined) return NULL_ARRAY;
      const list = txn.editItems(key);
      const rank = fromStart ? 0 : list.count - 1;
      const item = list.at(rank)!;
      list.deleteRange(rank, rank + 1);
      return array([bulk(key), bulk(item)]);
    },
  };
}

function popScoredRow(name: 'bzpopmin' | 'bzpopmax', summary: string): WriteRow {
  const fromStart = name === 'bzpopmin';
  return {
    name,
    summary,
    since: '5.0.0',
    level: 2,
    group: 'sorted-set',
    complexity: 'O(log(N)) with N being the number of elements in the sorted set.',
    arity: -3,
    ...traits(['sortedset', 'blocking'], ['write', 'fast', 'blocking']),
    keys: POPPED_KEYS,
    waits: { ...SORTED_SETS, ...ONE_OF_KEYS },
    validate: validateTimeout,
    write(txn, args) {
      const key = firstThere(txn, args.slice(1, -1), 'zset');
      if (key === undefined) return NULL_ARRAY;
      const set = txn.editSorted(key);
      const from = fromStart ? 0 : set.scores.count - 1;
      const [pair] = within(set.scores, { from, to: from + 1 });
      const { member, score } = scoredOf(pair!.key);
      set.deleteRange(from, from + 1);
      return array([bulk(key), bulk(member), scoreReply(score)]);
    },
  };
}

/** A key of another type before it is the user's mistake. */
function firstThere(txn: Txn, names: readonly Buffer[], kind: 'list' | 'zset'): Buffer | undefined {
  txn.prefetch(names);
  return names.find((key) => isThere(txn, key, kind));
}

const MANY = {
  since: '7.0.0',
  level: 2,
  complexity:
    'O(N+M*log(K)) where N is the number of keys, M the number of elements popped, K the size of the collection.',
  arity: -5,
  keys: keys(countedKeys(2, ['RW', 'access', 'delete'])),
} as const;

function validateMany(ends: readonly [string, string]): (args: Args) => void {
  return (args) => {
    popWanted(args, 2, ends);
    secondsArgument(args[1]!);
  };
}

const blmpop = {
  name: 'blmpop',
  summary:
    'Pops elements from the first of several lists that has any. Blocks until one is available otherwise. Deletes the list if the last element was popped.',
  group: 'list',
  ...traits(['list', 'blocking'], ['write', 'blocking']),
  ...MANY,
  waits: { ...LISTS, ...manyOfKeys(LIST_ENDS) },
  validate: validateMany(LIST_ENDS),
  write(txn, args): Reply {
    const wanted = popWanted(args, 2, LIST_ENDS);
    const key = firstThere(txn, wanted.keys, 'list');
    return key === undefined ? NULL_ARRAY : popItems(txn, key, wanted);
  },
} as const satisfies WriteRow;

const bzmpop = {
  name: 'bzmpop',
  summary:
    'Removes and returns members by score from the first of several sorted sets that has any. Blocks until one is available otherwise. Deletes the sorted set if the last member was popped.',
  group: 'sorted-set',
  ...traits(['sortedset', 'blocking'], ['write', 'blocking']),
  ...MANY,
  waits: { ...SORTED_SETS, ...manyOfKeys(SCORE_ENDS) },
  validate: validateMany(SCORE_ENDS),
  write(txn, args): Reply {
    const wanted = popWanted(args, 2, SCORE_ENDS);
    const key = firstThere(txn, wanted.keys, 'zset');
    return key === undefined ? NULL_ARRAY : popScored(txn, key, wanted);
  },
} as const satisfies WriteRow;

/** A client waits for the source only, not for the list that the element goes to. */
const ONE_SOURCE = {
  ...LISTS,
  timeoutMs: (args: Args) => secondsArgument(args.at(-1)!),
  keys: (args: Args) => [args[1]!],
  takes: () => 1,
} as const satisfies Waits;

const MOVED =
  'Blocks until an element is available otherwise. Deletes the list if the last element was moved.';

const blmove = {
  ...MOVING,
  name: 'blmove',
  summary: `Pops an element from a list, pushes it to another list and returns it. ${MOVED}`,
  since: '6.2.0',
  level: 2,
  arity: 6,
  ...traits(['list', 'blocking'], ['write', 'denyoom', 'blocking']),
  keys: keys(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'RW', 'insert')),
  waits: ONE_SOURCE,
  validate(args: Args) {
    endNamed(args[3]!);
    endNamed(args[4]!);
    validateTimeout(args);
  },
  write: (txn, args) => moveItem(txn, args[1]!, args[2]!, endNamed(args[3]!), endNamed(args[4]!)),
} as const satisfies WriteRow;

const brpoplpush = {
  ...MOVING,
  name: 'brpoplpush',
  summary: `Pops an element from the tail of a list, pushes it to the head of another list and returns it. ${MOVED}`,
  since: '2.2.0',
  level: 2,
  arity: 4,
  ...traits(['list', 'blocking'], ['write', 'denyoom', 'blocking']),
  waits: ONE_SOURCE,
  validate: validateTimeout,
  write: (txn, args) => moveItem(txn, args[1]!, args[2]!, 'right', 'left'),
} as const satisfies WriteRow;

const EMPTIED = 'Blocks until one is available otherwise. Deletes the key if the last element was popped.';

export const blockingRows = [
  popListRow('blpop', `Removes and returns the first element of the first list that has any. ${EMPTIED}`),
  popListRow('brpop', `Removes and returns the last element of the first list that has any. ${EMPTIED}`),
  blmpop,
  blmove,
  brpoplpush,
  popScoredRow(
    'bzpopmin',
    `Removes and returns the member with the lowest score from the first sorted set that has any. ${EMPTIED}`,
  ),
  popScoredRow(
    'bzpopmax',
    `Removes and returns the member with the highest score from the first sorted set that has any. ${EMPTIED}`,
  ),
  bzmpop,
] as const satisfies readonly WriteRow[];
