/**
 * LMPOP and ZMPOP, which pop elements from the first non-empty key of several. The blocking variants share
 * this code.
 */
import { array, bulk, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import type { Args, WriteCommand } from '../core/command-spec.js';
import { parseNumKeys, parsePositiveCount } from '../core/count-arguments.js';
import { syntaxError } from '../core/errors.js';
import { countedKeys, keys } from '../core/key-specs.js';
import { decodeScoredMember } from '../sorted-sets/score.js';
import { scoreReply } from '../sorted-sets/zadd.js';
import { elementsInRange, existsAs } from './collection.js';

export interface MultiPopOptions {
  readonly keys: readonly Buffer[];
  /** If true, pops from the head of a list or the lowest scores of a sorted set. */
  readonly fromStart: boolean;
  readonly count: number;
}

/**
 * Parses `numkeys key ... LEFT|RIGHT [COUNT n]`. `at` is the index of `numkeys`, and `start` and `end` are
 * the data type's keywords for its two ends.
 */
export function parseMultiPop(
  args: Args,
  at: number,
  [start, end]: readonly [string, string],
): MultiPopOptions {
  const endAt = at + 1 + parseNumKeys(args, at);
  const endArg = args[endAt];
  if (endArg === undefined) throw syntaxError();
  const fromStart = isKeyword(endArg, start);
  if (!fromStart && !isKeyword(endArg, end)) throw syntaxError();
  let count: number | undefined;
  for (let option = endAt + 1; option < args.length; option += 2) {
    if (count !== undefined || !isKeyword(args[option]!, 'count') || option + 1 === args.length) {
      throw syntaxError();
    }
    count = parsePositiveCount(args[option + 1]!, 'count');
  }
  return { keys: args.slice(at + 1, endAt), fromStart, count: count ?? 1 };
}

export const LIST_ENDS = ['left', 'right'] as const;
export const SCORE_ENDS = ['min', 'max'] as const;

export function popFromList(txn: Txn, key: Buffer, { fromStart, count }: MultiPopOptions): Reply {
  const list = txn.editItems(key);
  const range = rangeAtEnd(list.count, fromStart, count);
  const items = [...elementsInRange(list, range, fromStart ? 'up' : 'down')].map(bulk);
  list.deleteRange(range.from, range.to);
  return array([bulk(key), array(items)]);
}

/** Pops members from a sorted set. The reply has nested member-score pairs in both RESP2 and RESP3. */
export function popFromSortedSet(txn: Txn, key: Buffer, { fromStart, count }: MultiPopOptions): Reply {
  const set = txn.editSorted(key);
  const range = rangeAtEnd(set.scores.count, fromStart, count);
  const popped = [...elementsInRange(set.scores, range, fromStart ? 'up' : 'down')].map((pair) => {
    const { member, score } = decodeScoredMember(pair.key);
    return array([bulk(member), scoreReply(score)]);
  });
  set.deleteRange(range.from, range.to);
  return array([bulk(key), array(popped)]);
}

function rangeAtEnd(total: number, fromStart: boolean, count: number) {
  const popCount = Math.min(count, total);
  return fromStart ? { from: 0, to: popCount } : { from: total - popCount, to: total };
}

const COMMON = {
  since: '7.0.0',
  level: 2,
  complexity:
    'O(N+M*log(K)) where N is the number of keys, M the number of elements popped, K the size of the collection.',
  arity: -4,
  keys: keys(countedKeys(1, ['RW', 'access', 'delete'])),
} as const;

export const multiPopCommands = [
  {
    name: 'lmpop',
    summary:
      'Removes and returns elements from the first non-empty list. Deletes the list if the last element was popped.',
    group: 'list',
    ...flagsAndCategories('list', ['write']),
    ...COMMON,
    validate: (args: Args) => void parseMultiPop(args, 1, LIST_ENDS),
    write(txn, args) {
      const options = parseMultiPop(args, 1, LIST_ENDS);
      txn.prefetch(options.keys);
      const key = options.keys.find((candidate) => existsAs(txn, candidate, 'list'));
      return key === undefined ? NULL_ARRAY : popFromList(txn, key, options);
    },
  },
  {
    name: 'zmpop',
    summary:
      'Removes and returns the lowest- or highest-scoring members of the first non-empty sorted set. Deletes the sorted set if the last member was popped.',
    group: 'sorted-set',
    ...flagsAndCategories('sortedset', ['write']),
    ...COMMON,
    validate: (args: Args) => void parseMultiPop(args, 1, SCORE_ENDS),
    write(txn, args) {
      const options = parseMultiPop(args, 1, SCORE_ENDS);
      txn.prefetch(options.keys);
      const key = options.keys.find((candidate) => existsAs(txn, candidate, 'zset'));
      return key === undefined ? NULL_ARRAY : popFromSortedSet(txn, key, options);
    },
  },
] as const satisfies readonly WriteCommand[];
