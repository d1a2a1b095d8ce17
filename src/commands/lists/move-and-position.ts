/**
 * List commands that move an element between lists (LMOVE, RPOPLPUSH) or find an element's position (LPOS).
 */
import { array, bulk, EMPTY_ARRAY, integer, NULL, type Reply } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { existsAs } from '../collections/collection.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { parseNonNegativeOption } from '../core/count-arguments.js';
import { syntaxError } from '../core/errors.js';
import { keyAt, keys, READ_KEY } from '../core/key-specs.js';

export type End = 'left' | 'right';

export const MOVE_SPEC = {
  group: 'list',
  complexity: 'O(log(N))',
  ...flagsAndCategories('list', ['write', 'denyoom']),
  keys: keys(keyAt(1, 'RW', 'access', 'delete'), keyAt(2, 'RW', 'insert')),
} as const;

const lmove = {
  name: 'lmove',
  summary:
    'Returns an element after popping it from one list and pushing it to another. Deletes the list if the last element was moved.',
  since: '6.2.0',
  level: 2,
  arity: 5,
  ...MOVE_SPEC,
  validate(args: Args) {
    parseListEnd(args[3]!);
    parseListEnd(args[4]!);
  },
  write: (txn, args) => moveItem(txn, args[1]!, args[2]!, parseListEnd(args[3]!), parseListEnd(args[4]!)),
} as const satisfies WriteCommand;

const rpoplpush = {
  name: 'rpoplpush',
  summary:
    'Returns the last element of a list after removing and pushing it to another list. Deletes the list if the last element was popped.',
  since: '1.2.0',
  level: 2,
  arity: 3,
  ...MOVE_SPEC,
  write: (txn, args) => moveItem(txn, args[1]!, args[2]!, 'right', 'left'),
} as const satisfies WriteCommand;

export function parseListEnd(keyword: Buffer): End {
  if (isKeyword(keyword, 'left')) return 'left';
  if (isKeyword(keyword, 'right')) return 'right';
  throw syntaxError();
}

/**
 * Pops an element from one list and pushes it to another. If both keys are the same, this rotates the list.
 */
export function moveItem(txn: Txn, from: Buffer, to: Buffer, fromEnd: End, toEnd: End): Reply {
  txn.prefetch([from, to]);
  if (!existsAs(txn, from, 'list')) return NULL;
  existsAs(txn, to, 'list');
  const source = txn.editItems(from);
  const rank = fromEnd === 'left' ? 0 : source.count - 1;
  const item = source.at(rank)!;
  source.deleteRange(rank, rank + 1);
  const target = txn.editItems(to);
  target.insert(toEnd === 'left' ? 0 : target.count, [item]);
  return bulk(item);
}

const lpos = {
  name: 'lpos',
  summary: 'Returns the index of matching elements in a list.',
  since: '6.0.6',
  level: 2,
  group: 'list',
  complexity: 'O(N) where N is the number of elements compared.',
  arity: -3,
  ...flagsAndCategories('list', ['readonly']),
  keys: READ_KEY,
  validate: (args: Args) => void parseLposOptions(args),
  read: runLpos,
} as const satisfies ReadCommand;

interface LposOptions {
  /** The number of the first match to return. A negative rank searches from the tail. */
  readonly rank: number;
  /**
   * The number of matches to return, or 0 for all. If undefined, the reply is a single index instead of an
   * array.
   */
  readonly count: number | undefined;
  /** The maximum number of elements to compare, or 0 for no limit. */
  readonly maxlen: number;
}

const RANK_ZERO =
  "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list";
const RANK_OUT_OF_RANGE =
  'ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807';

function parseLposOptions(args: Args): LposOptions {
  let options: LposOptions = { rank: 1, count: undefined, maxlen: 0 };
  for (let at = 3; at < args.length; at += 2) {
    const keyword = args[at]!;
    const value = args[at + 1];
    if (value === undefined) throw syntaxError();
    if (isKeyword(keyword, 'rank')) options = { ...options, rank: rankArgument(value) };
    else if (isKeyword(keyword, 'count'))
      options = { ...options, count: parseNonNegativeOption(value, 'COUNT') };
    else if (isKeyword(keyword, 'maxlen'))
      options = { ...options, maxlen: parseNonNegativeOption(value, 'MAXLEN') };
    else throw syntaxError();
  }
  return options;
}

function rankArgument(value: Buffer): number {
  const rank = integerArgument(value);
  if (rank === -9223372036854775808n) throw new CommandError(RANK_OUT_OF_RANGE);
  if (rank === 0) throw new CommandError(RANK_ZERO);
  return Number(rank);
}

function runLpos(view: View, args: Args): Reply {
  const { rank, count, maxlen } = parseLposOptions(args);
  if (!existsAs(view, args[1]!, 'list')) return count === undefined ? NULL : EMPTY_ARRAY;
  const list = view.items(args[1]!);
  const fromHead = rank > 0;
  const scanLimit = maxlen === 0 ? list.count : Math.min(maxlen, list.count);
  const maxResults = count === 0 ? Number.POSITIVE_INFINITY : (count ?? 1);
  const found: Reply[] = [];
  let matches = 0;
  for (const at of list.ranksOf(
    args[2]!,
    fromHead ? 0 : list.count - 1,
    fromHead ? 'up' : 'down',
    scanLimit,
  )) {
    if (++matches >= Math.abs(rank)) found.push(integer(at));
    if (found.length >= maxResults) break;
  }
  return count === undefined ? (found[0] ?? NULL) : array(found);
}

export const listMoveAndPositionCommands = [lmove, rpoplpush, lpos] as const;
