/**
 * Blocking pops from lists and sorted sets: BLPOP, BRPOP, BLMPOP, BLMOVE, BRPOPLPUSH, BZPOPMIN, BZPOPMAX and
 * BZMPOP.
 *
 * The handlers never block. They pop an available element or return a null reply. The node and the slot's
 * leader do the blocking, based on each command's `BlockingSpec` (`commands/core/blocking-spec.ts`).
 */
import { array, bulk, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import type { BlockingSpec } from '../core/blocking-spec.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type WriteCommand } from '../core/command-spec.js';
import { countedKeys, keyAt, keys, keysBetween } from '../core/key-specs.js';
import { MOVE_SPEC, moveItem, parseListEnd } from '../lists/move-and-position.js';
import { decodeScoredMember } from '../sorted-sets/score.js';
import { scoreReply } from '../sorted-sets/zadd.js';
import { parseLongDouble } from '../util/long-double.js';
import { elementsInRange, existsAs } from './collection.js';
import { LIST_ENDS, parseMultiPop, popFromList, popFromSortedSet, SCORE_ENDS } from './multi-pop.js';

const TIMEOUT_MAX_MS = 2 ** 63;

/**
 * Parses a timeout in (possibly fractional) seconds and returns it in milliseconds. A timeout of 0 means no
 * limit and is returned as infinity.
 */
function secondsArgument(bytes: Buffer): number {
  const seconds = parseLongDouble(bytes);
  if (seconds === undefined) throw new CommandError('ERR timeout is not a float or out of range');
  const isNegative = bytes[0] === 45;
  const magnitude = seconds.kind === 'infinite' ? Number.POSITIVE_INFINITY : absoluteValue(seconds);
  const ms = Math.ceil(isNegative ? -magnitude * 1000 : magnitude * 1000);
  if (ms >= TIMEOUT_MAX_MS) throw new CommandError('ERR timeout is out of range');
  if (ms < 0) throw new CommandError('ERR timeout is negative');
  return ms === 0 ? Number.POSITIVE_INFINITY : ms;
}

function absoluteValue({
  mantissa,
  exponent,
}: {
  readonly mantissa: bigint;
  readonly exponent: number;
}): number {
  return Math.abs(Number(mantissa)) * 2 ** exponent;
}

const LISTS = {
  queueName: () => 'list',
  availableCount: (view: View, _args: Args, key: Buffer) =>
    view.get(key)?.kind === 'list' ? view.items(key).count : 0,
} as const;

const SORTED_SETS = {
  queueName: () => 'zset',
  availableCount: (view: View, _args: Args, key: Buffer) =>
    view.get(key)?.kind === 'zset' ? view.sorted(key).scores.count : 0,
} as const;

/** Blocking behavior of commands of the form `key ... timeout`. */
const SINGLE_POP = {
  timeoutMs: (args: Args) => secondsArgument(args.at(-1)!),
  consumeCount: () => 1,
  forKeys: (args: Args, keyIndexes: readonly number[]) => [
    args[0]!,
    ...keyIndexes.map((keyIndex) => args[1 + keyIndex]!),
    args.at(-1)!,
  ],
} as const satisfies Partial<BlockingSpec>;

/** Returns the blocking behavior of commands of the form `timeout numkeys key ... end [COUNT count]`. */
function multiPopBlocking(ends: readonly [string, string]) {
  return {
    timeoutMs: (args: Args) => secondsArgument(args[1]!),
    consumeCount: (args: Args) => parseMultiPop(args, 2, ends).count,
    forKeys(args: Args, keyIndexes: readonly number[]) {
      const afterKeys = 3 + parseMultiPop(args, 2, ends).keys.length;
      const selectedKeys = keyIndexes.map((keyIndex) => args[3 + keyIndex]!);
      return [
        args[0]!,
        args[1]!,
        Buffer.from(String(keyIndexes.length)),
        ...selectedKeys,
        ...args.slice(afterKeys),
      ];
    },
  } as const satisfies Partial<BlockingSpec>;
}

const POPPED_KEYS = keys(keysBetween(1, -2, 'RW', 'access', 'delete'));

function validateTimeout(args: Args): void {
  secondsArgument(args.at(-1)!);
}

function listPopCommand(name: 'blpop' | 'brpop', summary: string): WriteCommand {
  const fromStart = name === 'blpop';
  return {
    name,
    summary,
    since: '2.0.0',
    level: 2,
    group: 'list',
    complexity: 'O(N) where N is the number of provided keys.',
    arity: -3,
    ...flagsAndCategories(['list', 'blocking'], ['write', 'blocking']),
    keys: POPPED_KEYS,
    blocking: { ...LISTS, ...SINGLE_POP },
    validate: validateTimeout,
    write(txn, args) {
      const key = firstExistingKey(txn, args.slice(1, -1), 'list');
      if (key === undefined) return NULL_ARRAY;
      const list = txn.editItems(key);
      const rank = fromStart ? 0 : list.count - 1;
      const item = list.at(rank)!;
      list.deleteRange(rank, rank + 1);
      return array([bulk(key), bulk(item)]);
    },
  };
}

function sortedSetPopCommand(name: 'bzpopmin' | 'bzpopmax', summary: string): WriteCommand {
  const fromStart = name === 'bzpopmin';
  return {
    name,
    summary,
    since: '5.0.0',
    level: 2,
    group: 'sorted-set',
    complexity: 'O(log(N)) with N being the number of elements in the sorted set.',
    arity: -3,
    ...flagsAndCategories(['sortedset', 'blocking'], ['write', 'fast', 'blocking']),
    keys: POPPED_KEYS,
    blocking: { ...SORTED_SETS, ...SINGLE_POP },
    validate: validateTimeout,
    write(txn, args) {
      const key = firstExistingKey(txn, args.slice(1, -1), 'zset');
      if (key === undefined) return NULL_ARRAY;
      const set = txn.editSorted(key);
      const from = fromStart ? 0 : set.scores.count - 1;
      const [pair] = elementsInRange(set.scores, { from, to: from + 1 });
      const { member, score } = decodeScoredMember(pair!.key);
      set.deleteRange(from, from + 1);
      return array([bulk(key), bulk(member), scoreReply(score)]);
    },
  };
}

/** Returns the first key that exists. Throws WRONGTYPE if that key holds another type. */
function firstExistingKey(txn: Txn, names: readonly Buffer[], kind: 'list' | 'zset'): Buffer | undefined {
  txn.prefetch(names);
  return names.find((key) => existsAs(txn, key, kind));
}

const MULTI_POP = {
  since: '7.0.0',
  level: 2,
  complexity:
    'O(N+M*log(K)) where N is the number of keys, M the number of elements popped, K the size of the collection.',
  arity: -5,
  keys: keys(countedKeys(2, ['RW', 'access', 'delete'])),
} as const;

function validateMultiPop(ends: readonly [string, string]): (args: Args) => void {
  return (args) => {
    parseMultiPop(args, 2, ends);
    secondsArgument(args[1]!);
  };
}

const blmpop = {
  name: 'blmpop',
  summary:
    'Pops elements from the first non-empty list. Blocks until an element is available otherwise. Deletes the list if the last element was popped.',
  group: 'list',
  ...flagsAndCategories(['list', 'blocking'], ['write', 'blocking']),
  ...MULTI_POP,
  blocking: { ...LISTS, ...multiPopBlocking(LIST_ENDS) },
  validate: validateMultiPop(LIST_ENDS),
  write(txn, args): Reply {
    const options = parseMultiPop(args, 2, LIST_ENDS);
    const key = firstExistingKey(txn, options.keys, 'list');
    return key === undefined ? NULL_ARRAY : popFromList(txn, key, options);
  },
} as const satisfies WriteCommand;

const bzmpop = {
  name: 'bzmpop',
  summary:
    'Removes and returns members by score from the first non-empty sorted set. Blocks until a member is available otherwise. Deletes the sorted set if the last member was popped.',
  group: 'sorted-set',
  ...flagsAndCategories(['sortedset', 'blocking'], ['write', 'blocking']),
  ...MULTI_POP,
  blocking: { ...SORTED_SETS, ...multiPopBlocking(SCORE_ENDS) },
  validate: validateMultiPop(SCORE_ENDS),
  write(txn, args): Reply {
    const options = parseMultiPop(args, 2, SCORE_ENDS);
    const key = firstExistingKey(txn, options.keys, 'zset');
    return key === undefined ? NULL_ARRAY : popFromSortedSet(txn, key, options);
  },
} as const satisfies WriteCommand;

/** The client blocks on the source list only, not on the destination. */
const MOVE_BLOCKING = {
  ...LISTS,
  timeoutMs: (args: Args) => secondsArgument(args.at(-1)!),
  keys: (args: Args) => [args[1]!],
  consumeCount: () => 1,
} as const satisfies BlockingSpec;

const MOVE_SUMMARY_SUFFIX =
  'Blocks until an element is available otherwise. Deletes the list if the last element was moved.';

const blmove = {
  ...MOVE_SPEC,
  name: 'blmove',
  summary: `Pops an element from a list, pushes it to another list and returns it. ${MOVE_SUMMARY_SUFFIX}`,
  since: '6.2.0',
  level: 2,
  arity: 6,
  ...flagsAndCategories(['list', 'blocking'], ['write', 'denyoom', 'blocking']),
  keys: keys(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'RW', 'insert')),
  blocking: MOVE_BLOCKING,
  validate(args: Args) {
    parseListEnd(args[3]!);
    parseListEnd(args[4]!);
    validateTimeout(args);
  },
  write: (txn, args) => moveItem(txn, args[1]!, args[2]!, parseListEnd(args[3]!), parseListEnd(args[4]!)),
} as const satisfies WriteCommand;

const brpoplpush = {
  ...MOVE_SPEC,
  name: 'brpoplpush',
  summary: `Pops an element from the tail of a list, pushes it to the head of another list and returns it. ${MOVE_SUMMARY_SUFFIX}`,
  since: '2.2.0',
  level: 2,
  arity: 4,
  ...flagsAndCategories(['list', 'blocking'], ['write', 'denyoom', 'blocking']),
  blocking: MOVE_BLOCKING,
  validate: validateTimeout,
  write: (txn, args) => moveItem(txn, args[1]!, args[2]!, 'right', 'left'),
} as const satisfies WriteCommand;

const POP_SUMMARY_SUFFIX =
  'Blocks until an element is available otherwise. Deletes the key if the last element was popped.';

export const blockingPopCommands = [
  listPopCommand(
    'blpop',
    `Removes and returns the first element of the first non-empty list. ${POP_SUMMARY_SUFFIX}`,
  ),
  listPopCommand(
    'brpop',
    `Removes and returns the last element of the first non-empty list. ${POP_SUMMARY_SUFFIX}`,
  ),
  blmpop,
  blmove,
  brpoplpush,
  sortedSetPopCommand(
    'bzpopmin',
    `Removes and returns the member with the lowest score from the first non-empty sorted set. ${POP_SUMMARY_SUFFIX}`,
  ),
  sortedSetPopCommand(
    'bzpopmax',
    `Removes and returns the member with the highest score from the first non-empty sorted set. ${POP_SUMMARY_SUFFIX}`,
  ),
  bzmpop,
] as const satisfies readonly WriteCommand[];
