/**
 * Commands on several sets: SINTER, SUNION, SDIFF, their STORE variants, SINTERCARD and SMOVE.
 *
 * An intersection iterates over the smallest set and looks its members up in the others in batches. For each
 * set that it subtracts, a difference either iterates over that set or does lookups in it, whichever is
 * cheaper. Members are held as strings with one character per byte, so that they can be kept in a JavaScript
 * `Set`.
 */

import { integer, latin1, type Reply } from '../../resp/reply.js';
import { fromKeyName, toKeyName } from '../../slot/model/key-encoding.js';
import type { Fields, Pair, Txn, View } from '../../slot/model/txn.js';
import { pushAll } from '../../util/lists.js';
import { existsAs } from '../collections/collection.js';
import { storeSet } from '../collections/store-result.js';
import { isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { parseNonNegativeOption, parseNumKeys } from '../core/count-arguments.js';
import { syntaxError } from '../core/errors.js';
import { countedKeys, keyAt, keys, keysFrom } from '../core/key-specs.js';

interface Operation {
  compute(sets: readonly (Fields | undefined)[]): readonly string[];
  /** True if the operation reads every member of every set. */
  readonly readsAll: boolean;
}

const EMPTY = Buffer.alloc(0);

/**
 * Opens all sets before any is read, so that a key of the wrong type is an error regardless of its position.
 */
function openSets(view: View, names: readonly Buffer[]): (Fields | undefined)[] {
  view.prefetch(names);
  return names.map((key) => (existsAs(view, key, 'set') ? view.fields(key) : undefined));
}

function memberNames(set: Fields): string[] {
  const names: string[] = [];
  for (const { key } of set.all()) names.push(toKeyName(key));
  return names;
}

/** Returns the names that are in `set` if `isMember` is true, and those that are not otherwise. */
function filterByMembership(names: readonly string[], set: Fields, isMember: boolean): string[] {
  const found = set.getAll(names.map(fromKeyName));
  return names.filter((_, at) => (found[at] !== undefined) === isMember);
}

/**
 * The size of the first batch of lookups for an intersection with a limit. Each later batch is twice as
 * large.
 */
const INITIAL_BATCH_SIZE = 1024;

/** Returns members of the intersection. May stop early once it has found at least `limit`. */
function commonMembers(sets: readonly (Fields | undefined)[], limit: number): readonly string[] {
  const existing = sets.filter((set) => set !== undefined);
  if (existing.length < sets.length) return [];
  const [smallest, ...others] = existing.sort((a, b) => a.count - b.count);
  if (limit >= smallest!.count) return others.reduce<readonly string[]>(intersect, memberNames(smallest!));
  const found: string[] = [];
  let position: number | undefined = 0;
  for (let count = INITIAL_BATCH_SIZE; position !== undefined && found.length < limit; count *= 2) {
    const page = smallest!.scan(position, count);
    pushAll(
      found,
      others.reduce<readonly string[]>(
        intersect,
        page.pairs.map(({ key }) => toKeyName(key)),
      ),
    );
    position = page.next;
  }
  return found;
}

function intersect(names: readonly string[], set: Fields): readonly string[] {
  return names.length === 0 ? names : filterByMembership(names, set, true);
}

function union(sets: readonly (Fields | undefined)[]): readonly string[] {
  const names = new Set<string>();
  for (const set of sets) for (const name of set === undefined ? [] : memberNames(set)) names.add(name);
  return [...names];
}

function difference([first, ...others]: readonly (Fields | undefined)[]): readonly string[] {
  let remaining = first === undefined ? [] : memberNames(first);
  for (const set of others) {
    if (set === undefined || remaining.length === 0) continue;
    if (set.count > remaining.length) {
      remaining = filterByMembership(remaining, set, false);
    } else {
      const removed = new Set(memberNames(set));
      remaining = remaining.filter((name) => !removed.has(name));
    }
  }
  return remaining;
}

const INTER: Operation = {
  compute: (sets) => commonMembers(sets, Number.POSITIVE_INFINITY),
  readsAll: false,
};
const UNION: Operation = { compute: union, readsAll: true };
const DIFF: Operation = { compute: difference, readsAll: false };

function runOperation(
  view: View,
  names: readonly Buffer[],
  { compute, readsAll }: Operation,
): readonly string[] {
  const sets = openSets(view, names);
  if (readsAll) view.prefetchMembers(names);
  return compute(sets);
}

function readCommand(name: string, summary: string, complexity: string, operation: Operation): ReadCommand {
  return {
    name,
    summary,
    since: '1.0.0',
    level: 2,
    group: 'set',
    complexity,
    arity: -2,
    ...flagsAndCategories('set', ['readonly']),
    keys: keys(keysFrom(1, 'RO', 'access')),
    read: (view, args) => ({ kind: 'set', items: runOperation(view, args.slice(1), operation).map(latin1) }),
  };
}

function storeCommand(
  name: string,
  summary: string,
  complexity: string,
  flag: 'RW' | 'OW',
  operation: Operation,
): WriteCommand {
  return {
    name,
    summary,
    since: '1.0.0',
    level: 2,
    group: 'set',
    complexity,
    arity: -3,
    ...flagsAndCategories('set', ['write', 'denyoom']),
    keys: keys(keyAt(1, flag, 'update'), keysFrom(2, 'RO', 'access')),
    write(txn, args) {
      txn.prefetch(args.slice(1));
      const members = runOperation(txn, args.slice(2), operation);
      return integer(storeSet(txn, args[1]!, members.map(fromKeyName)));
    },
  };
}

const INTER_COMPLEXITY =
  'O(N*M*log(K)) with N the size of the smallest set, M the number of sets, K the size of the largest.';
const LINEAR_COMPLEXITY = 'O(N) where N is the number of members in all given sets.';

/** Copies members in their stored form, which avoids decoding, looking up and rehashing each name. */
const sunionstore = {
  ...storeCommand(
    'sunionstore',
    'Stores the union of multiple sets in a key.',
    LINEAR_COMPLEXITY,
    'OW',
    UNION,
  ),
  write(txn, args) {
    const names = args.slice(2);
    txn.prefetch(args.slice(1));
    const sets = openSets(txn, names);
    txn.prefetchMembers(names);
    const members: Pair[] = [];
    for (const set of sets) for (const member of set?.storedPairs() ?? []) members.push(member);
    txn.delete(args[1]!);
    return integer(txn.editFields(args[1]!, 'set').putStored(members));
  },
} as const satisfies WriteCommand;

const sintercard = {
  name: 'sintercard',
  summary: 'Returns the number of members in the intersection of multiple sets.',
  since: '7.0.0',
  level: 2,
  group: 'set',
  complexity: INTER_COMPLEXITY,
  arity: -3,
  ...flagsAndCategories('set', ['readonly']),
  keys: keys(countedKeys(1, ['RO', 'access'])),
  validate: (args: Args) => void parseLimit(args),
  read(view, args): Reply {
    const limit = parseLimit(args);
    const names = args.slice(2, 2 + parseNumKeys(args, 1));
    return integer(Math.min(limit, commonMembers(openSets(view, names), limit).length));
  },
} as const satisfies ReadCommand;

/** Parses the LIMIT option of SINTERCARD. Returns infinity if it is absent or 0. */
function parseLimit(args: Args): number {
  const count = parseNumKeys(args, 1);
  if (count > args.length - 2) {
    throw new CommandError("ERR Number of keys can't be greater than number of args");
  }
  let limit = 0;
  for (let at = 2 + count; at < args.length; at += 2) {
    if (!isKeyword(args[at]!, 'limit') || at + 1 === args.length) throw syntaxError();
    limit = parseNonNegativeOption(args[at + 1]!, 'LIMIT');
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
  ...flagsAndCategories('set', ['write', 'fast']),
  keys: keys(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'RW', 'insert')),
  write: (txn, args) => integer(move(txn, args) ? 1 : 0),
} as const satisfies WriteCommand;

function move(txn: Txn, [, from, to, member]: Args): boolean {
  txn.prefetch([from!, to!]);
  if (!existsAs(txn, from!, 'set')) return false;
  existsAs(txn, to!, 'set');
  const source = txn.editFields(from!, 'set');
  if (from!.equals(to!)) return source.get(member!) !== undefined;
  if (source.delete(member!) === undefined) return false;
  txn.editFields(to!, 'set').put(member!, EMPTY);
  return true;
}

export const setOperationCommands = [
  readCommand('sinter', 'Returns the intersection of multiple sets.', INTER_COMPLEXITY, INTER),
  storeCommand(
    'sinterstore',
    'Stores the intersection of multiple sets in a key.',
    INTER_COMPLEXITY,
    'RW',
    INTER,
  ),
  sintercard,
  readCommand('sunion', 'Returns the union of multiple sets.', LINEAR_COMPLEXITY, UNION),
  sunionstore,
  readCommand('sdiff', 'Returns the difference of multiple sets.', LINEAR_COMPLEXITY, DIFF),
  storeCommand(
    'sdiffstore',
    'Stores the difference of multiple sets in a key.',
    LINEAR_COMPLEXITY,
    'OW',
    DIFF,
  ),
  smove,
] as const;
