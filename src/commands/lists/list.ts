/**
 * List commands: pushes, pops and access by index.
 *
 * Indexes count from the head. Negative indexes count from the tail, so -1 is the last element.
 */
import { buildList } from '../../resp/packer.js';
import { array, bulk, integer, NULL, NULL_ARRAY, OK, type Reply } from '../../resp/reply.js';
import type { EditableItems, Items, Txn, View } from '../../slot/model/txn.js';
import {
  countArgument,
  elementsInRange,
  existsAs,
  mapIterable,
  rankRange,
} from '../collections/collection.js';
import { indexArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { syntaxError, wrongArity } from '../core/errors.js';
import {
  DELETE_KEY,
  INSERT_KEY,
  INSPECT_KEY,
  READ_DELETE_KEY,
  READ_KEY,
  UPDATE_KEY,
} from '../core/key-specs.js';

const READ_SPEC = { group: 'list', ...flagsAndCategories('list', ['readonly']), keys: READ_KEY } as const;
const WRITE_SPEC = { group: 'list', ...flagsAndCategories('list', ['write']), keys: DELETE_KEY } as const;
const GROWING_WRITE = {
  group: 'list',
  ...flagsAndCategories('list', ['write', 'denyoom']),
  keys: UPDATE_KEY,
} as const;
const PUSH = {
  group: 'list',
  ...flagsAndCategories('list', ['write', 'denyoom', 'fast']),
  keys: INSERT_KEY,
} as const;
const POP = {
  group: 'list',
  ...flagsAndCategories('list', ['write', 'fast']),
  keys: READ_DELETE_KEY,
} as const;

type End = 'head' | 'tail';

function openList(view: View, key: Buffer): Items | undefined {
  return existsAs(view, key, 'list') ? view.items(key) : undefined;
}

function editList(txn: Txn, key: Buffer): EditableItems | undefined {
  return existsAs(txn, key, 'list') ? txn.editItems(key) : undefined;
}

function pushCommand(
  name: string,
  end: End,
  requiresExisting: boolean,
  since: string,
  summary: string,
): WriteCommand {
  return {
    name,
    summary,
    since,
    level: 1,
    complexity: 'O(log(N)) for each item, with N being the length of the list.',
    arity: -3,
    ...PUSH,
    write(txn, args) {
      const exists = existsAs(txn, args[1]!, 'list');
      if (requiresExisting && !exists) return integer(0);
      const list = txn.editItems(args[1]!);
      const items = args.slice(2);
      // Each element is pushed in front of the previous one.
      if (end === 'head') list.insert(0, items.reverse());
      else list.insert(list.count, items);
      return integer(list.count);
    },
  };
}

const PUSH_SUMMARY_SUFFIX = "Creates the key if it doesn't exist.";
const lpush = pushCommand(
  'lpush',
  'head',
  false,
  '1.0.0',
  `Prepends one or more elements to a list. ${PUSH_SUMMARY_SUFFIX}`,
);
const rpush = pushCommand(
  'rpush',
  'tail',
  false,
  '1.0.0',
  `Appends one or more elements to a list. ${PUSH_SUMMARY_SUFFIX}`,
);
const lpushx = pushCommand(
  'lpushx',
  'head',
  true,
  '2.2.0',
  'Prepends one or more elements to a list only when the list exists.',
);
const rpushx = pushCommand(
  'rpushx',
  'tail',
  true,
  '2.2.0',
  'Appends one or more elements to a list only when the list exists.',
);

function popCommand(name: string, end: End, summary: string): WriteCommand {
  return {
    name,
    summary,
    since: '1.0.0',
    level: 1,
    complexity: 'O(M*log(N)) with M being the number of items popped.',
    arity: -2,
    ...POP,
    validate(args) {
      if (args.length > 3) throw new CommandError(wrongArity(name));
      if (args.length === 3) countArgument(args[2]!);
    },
    write: (txn, args) => pop(txn, args, end),
  };
}

function pop(txn: Txn, args: Args, end: End): Reply {
  const list = editList(txn, args[1]!);
  const [, , countArg] = args;
  if (list === undefined) return countArg === undefined ? NULL : NULL_ARRAY;
  const { count } = list;
  const popCount = countArg === undefined ? 1 : Math.min(countArgument(countArg), count);
  const range = end === 'head' ? { from: 0, to: popCount } : { from: count - popCount, to: count };
  const popped = [...elementsInRange(list, range, end === 'head' ? 'up' : 'down')].map(bulk);
  list.deleteRange(range.from, range.to);
  return countArg === undefined ? popped[0]! : array(popped);
}

const POP_SUMMARY_SUFFIX = 'Deletes the list if the last element was popped.';
const lpop = popCommand(
  'lpop',
  'head',
  `Returns and removes the first elements of a list. ${POP_SUMMARY_SUFFIX}`,
);
const rpop = popCommand(
  'rpop',
  'tail',
  `Returns and removes the last elements of a list. ${POP_SUMMARY_SUFFIX}`,
);

const llen = {
  name: 'llen',
  summary: 'Returns the length of a list.',
  since: '1.0.0',
  level: 1,
  group: 'list',
  complexity: 'O(1)',
  arity: 2,
  ...flagsAndCategories('list', ['readonly', 'fast']),
  keys: INSPECT_KEY,
  read: (view, args) => integer(openList(view, args[1]!)?.count ?? 0),
} as const satisfies ReadCommand;

const lindex = {
  name: 'lindex',
  summary: 'Returns an element from a list by its index.',
  since: '1.0.0',
  level: 1,
  complexity: 'O(log(N))',
  arity: 3,
  ...READ_SPEC,
  read(view, args) {
    const list = openList(view, args[1]!);
    if (list === undefined) return NULL;
    const index = indexArgument(args[2]!);
    const item = list.at(index < 0 ? index + list.count : index);
    return item === undefined ? NULL : bulk(item);
  },
} as const satisfies ReadCommand;

const lrange = {
  name: 'lrange',
  summary: 'Returns a range of elements from a list.',
  since: '1.0.0',
  level: 1,
  complexity: 'O(log(N)+M) with M being the number of elements in the range.',
  arity: 4,
  ...READ_SPEC,
  validate: checkIndexes,
  read(view, args) {
    const list = openList(view, args[1]!);
    if (list === undefined) return array([]);
    return buildList('array', mapIterable(elementsInRange(list, parseRange(args, list.count)), bulk));
  },
} as const satisfies ReadCommand;

function checkIndexes(args: Args): void {
  indexArgument(args[2]!);
  indexArgument(args[3]!);
}

function parseRange(args: Args, count: number): { readonly from: number; readonly to: number } {
  return rankRange(indexArgument(args[2]!), indexArgument(args[3]!), count);
}

const lset = {
  name: 'lset',
  summary: 'Sets the value of an element in a list by its index.',
  since: '1.0.0',
  level: 1,
  complexity: 'O(log(N))',
  arity: 4,
  ...GROWING_WRITE,
  write(txn, args) {
    const list = editList(txn, args[1]!);
    if (list === undefined) throw new CommandError('ERR no such key');
    const index = indexArgument(args[2]!);
    const rank = index < 0 ? index + list.count : index;
    if (rank < 0 || rank >= list.count) throw new CommandError('ERR index out of range');
    list.set(rank, args[3]!);
    return OK;
  },
} as const satisfies WriteCommand;

const ltrim = {
  name: 'ltrim',
  summary:
    'Removes elements from both ends of a list, keeping a range. Deletes the list if all elements were trimmed.',
  since: '1.0.0',
  level: 1,
  complexity: 'O(log(N)) plus the number of pages removed, where N is the length of the list.',
  arity: 4,
  ...WRITE_SPEC,
  validate: checkIndexes,
  write(txn, args) {
    const list = editList(txn, args[1]!);
    if (list === undefined) return OK;
    const { from, to } = parseRange(args, list.count);
    list.deleteRange(to, list.count);
    list.deleteRange(0, from);
    return OK;
  },
} as const satisfies WriteCommand;

const lrem = {
  name: 'lrem',
  summary: 'Removes elements from a list. Deletes the list if the last element was removed.',
  since: '1.0.0',
  level: 1,
  complexity: 'O(N+M*log(N)) where N is the length of the list and M the number of elements removed.',
  arity: 4,
  ...WRITE_SPEC,
  validate: (args: Args) => void indexArgument(args[2]!),
  write: runLrem,
} as const satisfies WriteCommand;

/** Runs LREM. A negative count removes matches starting from the tail, and zero removes all matches. */
function runLrem(txn: Txn, args: Args): Reply {
  const count = indexArgument(args[2]!);
  const list = editList(txn, args[1]!);
  if (list === undefined) return integer(0);
  const limit = count === 0 ? Infinity : Math.abs(count);
  const ranks = findRanks(list, args[3]!, limit, count < 0);
  // Delete from the tail first, so that the remaining ranks stay valid.
  for (const rank of ranks.sort((a, b) => b - a)) list.deleteRange(rank, rank + 1);
  return integer(ranks.length);
}

function findRanks(list: Items, target: Buffer, limit: number, fromTail: boolean): number[] {
  const ranks: number[] = [];
  const all = fromTail ? list.ranksOf(target, list.count - 1, 'down') : list.ranksOf(target, 0, 'up');
  for (const rank of all) {
    ranks.push(rank);
    if (ranks.length >= limit) break;
  }
  return ranks;
}

const linsert = {
  name: 'linsert',
  summary: 'Inserts an element before or after another element in a list.',
  since: '2.2.0',
  level: 1,
  complexity: 'O(N) where N is the number of elements before the pivot.',
  arity: 5,
  ...GROWING_WRITE,
  keys: INSERT_KEY,
  validate: (args: Args) => void isAfter(args),
  write(txn, args) {
    const after = isAfter(args);
    const list = editList(txn, args[1]!);
    if (list === undefined) return integer(0);
    const [rank] = findRanks(list, args[3]!, 1, false);
    if (rank === undefined) return integer(-1);
    list.insert(after ? rank + 1 : rank, [args[4]!]);
    return integer(list.count);
  },
} as const satisfies WriteCommand;

function isAfter(args: Args): boolean {
  if (isKeyword(args[2]!, 'after')) return true;
  if (isKeyword(args[2]!, 'before')) return false;
  throw syntaxError();
}

export const listCommands = [
  lpush,
  rpush,
  lpushx,
  rpushx,
  lpop,
  rpop,
  llen,
  lindex,
  lrange,
  lset,
  ltrim,
  lrem,
  linsert,
] as const;
