/**
 * Several sets at once: SINTER, SUNION, SDIFF, their STORE forms, SINTERCARD, SMOVE.
 *
 * An intersection walks the smallest set and looks its members up in the others, all of them together; a difference does the cheaper of
 * the two for each set that is taken away. Names are strings of one character a byte, which a Set can hold.
 */

import { integer, latin1, type Reply } from '../../resp/reply.js';
import { keyOf, nameOf } from '../../slot/model/key-encoding.js';
import type { Fields, Pair, Txn, View } from '../../slot/model/txn.js';
import { pushAll } from '../../util/lists.js';
import { isThere } from '../collections/collection.js';
import { storeSet } from '../collections/store-result.js';
import { isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { countOfKeys, positiveOption } from '../core/count-arguments.js';
import { syntaxError } from '../core/errors.js';
import { countedKeys, keyAt, keys, keysFrom } from '../core/key-specs.js';

interface Operation {
  compute(sets: readonly (Fields | undefined)[]): readonly string[];
  /** It reads all members of all sets. */
  readonly readsAll: boolean;
}

const EMPTY = Buffer.alloc(0);

/** All of them are looked at before the first is read: a key of another type is an error wherever it stands. */
function setsAt(view: View, names: readonly Buffer[]): (Fields | undefined)[] {
  view.prefetch(names);
  return names.map((key) => (isThere(view, key, 'set') ? view.fields(key) : undefined));
}

function namesOf(set: Fields): string[] {
  const names: string[] = [];
  for (const { key } of set.all()) names.push(nameOf(key));
  return names;
}

/** The names that are in the set, or those that aren't. */
function chosen(names: readonly string[], set: Fields, areIn: boolean): string[] {
  const found = set.getAll(names.map(keyOf));
  return names.filter((_, at) => (found[at] !== undefined) === areIn);
}

/** Members looked up together when only some are wanted; each further time twice as many. */
const FIRST_LOOKED_UP = 1024;

/** At least `most` where there are as many. */
function commonMembers(sets: readonly (Fields | undefined)[], most: number): readonly string[] {
  const there = sets.filter((set) => set !== undefined);
  if (there.length < sets.length) return [];
  const [smallest, ...others] = there.sort((one, other) => one.count - other.count);
  if (most >= smallest!.count) return others.reduce<readonly string[]>(intersect, namesOf(smallest!));
  const found: string[] = [];
  let position: number | undefined = 0;
  for (let count = FIRST_LOOKED_UP; position !== undefined && found.length < most; count *= 2) {
    const page = smallest!.scan(position, count);
    pushAll(
      found,
      others.reduce<readonly string[]>(
        intersect,
        page.pairs.map(({ key }) => nameOf(key)),
      ),
    );
    position = page.next;
  }
  return found;
}

function intersect(names: readonly string[], set: Fields): readonly string[] {
  return names.length === 0 ? names : chosen(names, set, true);
}

function union(sets: readonly (Fields | undefined)[]): readonly string[] {
  const names = new Set<string>();
  for (const set of sets) for (const name of set === undefined ? [] : namesOf(set)) names.add(name);
  return [...names];
}

function difference([first, ...others]: readonly (Fields | undefined)[]): readonly string[] {
  let left = first === undefined ? [] : namesOf(first);
  for (const set of others) {
    if (set === undefined || left.length === 0) continue;
    if (set.count > left.length) {
      left = chosen(left, set, false);
    } else {
      const gone = new Set(namesOf(set));
      left = left.filter((name) => !gone.has(name));
    }
  }
  return left;
}

const INTER: Operation = {
  compute: (sets) => commonMembers(sets, Number.POSITIVE_INFINITY),
  readsAll: false,
};
const UNION: Operation = { compute: union, readsAll: true };
const DIFF: Operation = { compute: difference, readsAll: false };

function result(view: View, names: readonly Buffer[], { compute, readsAll }: Operation): readonly string[] {
  const sets = setsAt(view, names);
  if (readsAll) view.prefetchMembers(names);
  return compute(sets);
}

function readRow(name: string, summary: string, complexity: string, operation: Operation): ReadRow {
  return {
    name,
    summary,
    since: '1.0.0',
    level: 2,
    group: 'set',
    complexity,
    arity: -2,
    ...traits('set', ['readonly']),
    keys: keys(keysFrom(1, 'RO', 'access')),
    read: (view, args) => ({ kind: 'set', items: result(view, args.slice(1), operation).map(latin1) }),
  };
}

function storeRow(
  name: string,
  summary: string,
  complexity: string,
  flag: 'RW' | 'OW',
  operation: Operation,
): WriteRow {
  return {
    name,
    summary,
    since: '1.0.0',
    level: 2,
    group: 'set',
    complexity,
    arity: -3,
    ...traits('set', ['write', 'denyoom']),
    keys: keys(keyAt(1, flag, 'update'), keysFrom(2, 'RO', 'access')),
    write(txn, args) {
      txn.prefetch(args.slice(1));
      const members = result(txn, args.slice(2), operation);
      return integer(storeSet(txn, args[1]!, members.map(keyOf)));
    },
  };
}

const INTER_COST =
  'O(N*M*log(K)) with N the size of the smallest set, M the number of sets, K the size of the largest.';
const ALL_COST = 'O(N) where N is the number of members in all given sets.';

/** What a union needs of its members is how they are kept: names would have to be made, looked up and hashed for nothing. */
const sunionstore = {
  ...storeRow('sunionstore', 'Stores the union of multiple sets in a key.', ALL_COST, 'OW', UNION),
  write(txn, args) {
    const names = args.slice(2);
    txn.prefetch(args.slice(1));
    const sets = setsAt(txn, names);
    txn.prefetchMembers(names);
    const members: Pair[] = [];
    for (const set of sets) for (const member of set?.kept() ?? []) members.push(member);
    txn.delete(args[1]!);
    return integer(txn.editFields(args[1]!, 'set').putKept(members));
  },
} as const satisfies WriteRow;

const sintercard = {
  name: 'sintercard',
  summary: 'Returns the number of members of the intersect of multiple sets.',
  since: '7.0.0',
  level: 2,
  group: 'set',
  complexity: INTER_COST,
  arity: -3,
  ...traits('set', ['readonly']),
  keys: keys(countedKeys(1, ['RO', 'access'])),
  validate: (args: Args) => void limitOf(args),
  read(view, args): Reply {
    const limit = limitOf(args);
    const names = args.slice(2, 2 + countOfKeys(args, 1));
    return integer(Math.min(limit, commonMembers(setsAt(view, names), limit).length));
  },
} as const satisfies ReadRow;

/** Infinity where none is given; 0 says the same. */
function limitOf(args: Args): number {
  const count = countOfKeys(args, 1);
  if (count > args.length - 2) {
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  }
  let limit = 0;
  for (let at = 2 + count; at < args.length; at += 2) {
    if (!isWord(args[at]!, 'limit') || at + 1 === args.length) throw syntaxError();
    limit = positiveOption(args[at + 1]!, 'LIMIT');
  }
  return limit === 0 ? Number.POSITIVE_INFINITY : limit;
}

const smove = {
  name: 'smove',
  summary: 'Moves a member from one set to another.',
  since: '1.0.0',
  level: 2,
  group: 'set',
  complexity: 'O(log(N))',
  arity: 4,
  ...traits('set', ['write', 'fast']),
  keys: keys(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'RW', 'insert')),
  write: (txn, args) => integer(move(txn, args) ? 1 : 0),
} as const satisfies WriteRow;

function move(txn: Txn, [, from, to, member]: Args): boolean {
  txn.prefetch([from!, to!]);
  if (!isThere(txn, from!, 'set')) return false;
  isThere(txn, to!, 'set');
  const source = txn.editFields(from!, 'set');
  if (from!.equals(to!)) return source.get(member!) !== undefined;
  if (source.delete(member!) === undefined) return false;
  txn.editFields(to!, 'set').put(member!, EMPTY);
  return true;
}

export const setAlgebraRows = [
  readRow('sinter', 'Returns the intersect of multiple sets.', INTER_COST, INTER),
  storeRow('sinterstore', 'Stores the intersect of multiple sets in a key.', INTER_COST, 'RW', INTER),
  sintercard,
  readRow('sunion', 'Returns the union of multiple sets.', ALL_COST, UNION),
  sunionstore,
  readRow('sdiff', 'Returns the difference of multiple sets.', ALL_COST, DIFF),
  storeRow('sdiffstore', 'Stores the difference of multiple sets in a key.', ALL_COST, 'OW', DIFF),
  smove,
] as const;
