/**
 * LMPOP and ZMPOP: from the first of several keys that has anything.
 */
import { array, bulk, NULL_ARRAY, type Reply } from '../../resp/reply.js';
import type { Txn } from '../../slot/model/txn.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import type { Args, WriteRow } from '../core/command-spec.js';
import { atLeastOne, countOfKeys } from '../core/count-arguments.js';
import { syntaxError } from '../core/errors.js';
import { countedKeys, keys } from '../core/key-specs.js';
import { scoredOf } from '../sorted-sets/score.js';
import { scoreReply } from '../sorted-sets/zadd.js';
import { isThere, within } from './collection.js';

export interface Wanted {
  readonly keys: readonly Buffer[];
  /** From the head of a list, or the lowest scores. */
  readonly fromStart: boolean;
  readonly count: number;
}

/** `numkeys key ... LEFT|RIGHT [COUNT n]`, with the type's own words for the two ends; `at` is where the count stands. */
export function popWanted(args: Args, at: number, [start, end]: readonly [string, string]): Wanted {
  const endAt = at + 1 + countOfKeys(args, at);
  const where = args[endAt];
  if (where === undefined) throw syntaxError();
  const fromStart = isWord(where, start);
  if (!fromStart && !isWord(where, end)) throw syntaxError();
  let count: number | undefined;
  for (let option = endAt + 1; option < args.length; option += 2) {
    if (count !== undefined || !isWord(args[option]!, 'count') || option + 1 === args.length) {
      throw syntaxError();
    }
    count = atLeastOne(args[option + 1]!, 'count');
  }
  return { keys: args.slice(at + 1, endAt), fromStart, count: count ?? 1 };
}

export const LIST_ENDS = ['left', 'right'] as const;
export const SCORE_ENDS = ['min', 'max'] as const;

export function popItems(txn: Txn, key: Buffer, { fromStart, count }: Wanted): Reply {
  const list = txn.editItems(key);
  const range = rangeAtEnd(list.count, fromStart, count);
  const items = [...within(list, range, fromStart ? 'up' : 'down')].map(bulk);
  list.deleteRange(range.from, range.to);
  return array([bulk(key), array(items)]);
}

/** Pairs are nested whatever the protocol. */
export function popScored(txn: Txn, key: Buffer, { fromStart, count }: Wanted): Reply {
  const set = txn.editSorted(key);
  const range = rangeAtEnd(set.scores.count, fromStart, count);
  const popped = [...within(set.scores, range, fromStart ? 'up' : 'down')].map((pair) => {
    const { member, score } = scoredOf(pair.key);
    return array([bulk(member), scoreReply(score)]);
  });
  set.deleteRange(range.from, range.to);
  return array([bulk(key), array(popped)]);
}

function rangeAtEnd(total: number, fromStart: boolean, count: number) {
  const most = Math.min(count, total);
  return fromStart ? { from: 0, to: most } : { from: total - most, to: total };
}

const SHARED = {
  since: '7.0.0',
  level: 2,
  complexity:
    'O(N+M*log(K)) where N is the number of keys, M the number of elements popped, K the size of the collection.',
  arity: -4,
  keys: keys(countedKeys(1, ['RW', 'access', 'delete'])),
} as const;

export const popManyRows = [
  {
    name: 'lmpop',
    summary:
      'Returns and removes elements from the first list among several that has any. Deletes the list if the last element was popped.',
    group: 'list',
    ...traits('list', ['write']),
    ...SHARED,
    validate: (args: Args) => void popWanted(args, 1, LIST_ENDS),
    write(txn, args) {
      const wanted = popWanted(args, 1, LIST_ENDS);
      txn.prefetch(wanted.keys);
      const key = wanted.keys.find((each) => isThere(txn, each, 'list'));
      return key === undefined ? NULL_ARRAY : popItems(txn, key, wanted);
    },
  },
  {
    name: 'zmpop',
    summary:
      'Returns and removes the lowest- or highest-scoring members of the first sorted set among several that has any. Deletes the sorted set if the last member was popped.',
    group: 'sorted-set',
    ...traits('sortedset', ['write']),
    ...SHARED,
    validate: (args: Args) => void popWanted(args, 1, SCORE_ENDS),
    write(txn, args) {
      const wanted = popWanted(args, 1, SCORE_ENDS);
      txn.prefetch(wanted.keys);
      const key = wanted.keys.find((each) => isThere(txn, each, 'zset'));
      return key === undefined ? NULL_ARRAY : popScored(txn, key, wanted);
    },
  },
] as const satisfies readonly WriteRow[];
