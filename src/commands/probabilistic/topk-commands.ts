/**
 * Top-k commands (TOPK.*), compatible with Redis 8. A top-k list tracks the most frequent elements.
 *
 * The algorithm is randomized. The random generator is seeded from the log entry, so all replicas compute the
 * same list.
 *
 * A list is stored like a stream, as a header and a sorted map of key-value pairs, which is why the commands
 * use `stream` and `editStream`.
 */
import {
  array,
  boolean,
  bulk,
  double,
  error,
  integer,
  map,
  NULL,
  OK,
  type Reply,
  simple,
} from '../../resp/reply.js';
import type { Txn, View, WriteContext } from '../../slot/model/txn.js';
import { lowerByte, parseInteger } from '../core/arguments.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { INSERT_KEY, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { checkArity, commonSpecFields, doubleArgument, numberArgument, requireKey } from './arguments.js';
import { sketchBytesMax, tooLarge } from './size-limits.js';
import { decodeTopKHeader, EditableTopK, encodeTopKHeader, TopK, type TopKHeader } from './topk.js';
import { topKMemoryUsage } from './topk-serialization.js';

const KIND = 'TopK-TYPE';
const NO_SUCH_KEY = 'TopK: key does not exist';
const DEFAULTS = { width: 8, depth: 7, decay: 0.9 } as const;
const INCREMENT_MAX = 100_000;
/** Drawing this many random numbers costs about as much as processing one argument. */
const DRAWS_PER_ARGUMENT = 100;

const WRITE_SPEC = commonSpecFields('topk', '2.0.0', ['write', 'denyoom']);
const READ_SPEC = commonSpecFields('topk', '2.0.0', ['readonly']);

function parseReserveOptions(args: Args): TopKHeader {
  checkArity(args.length === 3 || args.length === 6, 'topk.reserve');
  const size = (at: number, name: string): number => {
    const value = numberArgument(args[at], `TopK: invalid ${name}`);
    if (value < 1 || value > 0xffffffff) throw new CommandError(`TopK: invalid ${name}`);
    return value;
  };
  const k = size(2, 'k');
  const head =
    args.length === 3
      ? { k, ...DEFAULTS }
      : { k, width: size(3, 'width'), depth: size(4, 'depth'), decay: parseDecay(args[5]!) };
  if (topKMemoryUsage(head) > sketchBytesMax)
    throw tooLarge('ERR Insufficient memory to create topk data structure', sketchBytesMax);
  return head;
}

function parseDecay(bytes: Buffer): number {
  const message = "TopK: invalid decay value. must be '<= 1' & '> 0'";
  const decay = doubleArgument(bytes, message);
  if (decay <= 0 || decay > 1) throw new CommandError(message);
  return decay;
}

const reserve = {
  ...WRITE_SPEC,
  name: 'topk.reserve',
  summary: 'Creates a top-k list.',
  complexity: 'O(1)',
  arity: -3,
  keys: INSERT_KEY,
  validate: (args: Args) => void parseReserveOptions(args),
  write(txn, args) {
    if (txn.get(args[1]!) !== undefined) throw new CommandError('TopK: key already exists');
    txn.editStream(args[1]!, KIND).write([], encodeTopKHeader(parseReserveOptions(args)));
    return OK;
  },
} as const satisfies WriteCommand;

interface Increment {
  readonly element: Buffer;
  /** Undefined if the increment is invalid. */
  readonly amount: number | undefined;
}

const WRONG_INCREMENT =
  'TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100,000';

/** Applies the increments and returns one reply for each. Stops at the first invalid increment. */
function incrementAll(
  txn: Txn,
  key: Buffer,
  increments: readonly Increment[],
  { random }: WriteContext,
): Reply {
  requireKey(txn, key, KIND, NO_SUCH_KEY);
  const value = txn.editStream(key, KIND);
  const list = new EditableTopK(decodeTopKHeader(value.head!), value, random);
  const replies: Reply[] = [];
  for (const { element, amount } of increments) {
    const evicted = amount === undefined ? undefined : list.add(element, amount);
    if (amount === undefined) replies.push(error(WRONG_INCREMENT));
    else replies.push(evicted === undefined ? NULL : bulk(evicted));
    if (amount === undefined) break;
  }
  list.save();
  return array(replies);
}

const add = {
  ...WRITE_SPEC,
  name: 'topk.add',
  summary: 'Adds elements to a top-k list. Returns the elements that were evicted from the list.',
  complexity: 'O(n * depth), where n is the number of elements.',
  arity: -3,
  keys: UPDATE_KEY,
  write: (txn, args, context) =>
    incrementAll(
      txn,
      args[1]!,
      args.slice(2).map((element) => ({ element, amount: 1 })),
      context,
    ),
} as const satisfies WriteCommand;

function parseIncrements(args: Args): readonly Increment[] {
  return Array.from({ length: args.length / 2 - 1 }, (_, i) => {
    const amount = Number(parseInteger(args[2 * i + 3]!) ?? -1);
    return { element: args[2 * i + 2]!, amount: amount < 0 || amount > INCREMENT_MAX ? undefined : amount };
  });
}

const incrby = {
  ...WRITE_SPEC,
  name: 'topk.incrby',
  summary:
    'Increases the counts of elements in a top-k list. Returns the elements that were evicted from the list.',
  complexity: 'O(n * depth * increment), where n is the number of elements.',
  arity: -4,
  keys: UPDATE_KEY,
  validate: (args: Args) => checkArity(args.length % 2 === 0, 'topk.incrby'),
  weight(args: Args) {
    const draws = parseIncrements(args).reduce((sum, { amount = 0 }) => sum + amount, 0);
    return args.length + draws / DRAWS_PER_ARGUMENT;
  },
  write: (txn, args, context) => incrementAll(txn, args[1]!, parseIncrements(args), context),
} as const satisfies WriteCommand;

function openTopK(view: View, key: Buffer): TopK {
  requireKey(view, key, KIND, NO_SUCH_KEY);
  const value = view.stream(key, KIND);
  return new TopK(decodeTopKHeader(value.head!), value);
}

const query = {
  ...READ_SPEC,
  name: 'topk.query',
  summary: 'Determines whether elements are in a top-k list.',
  complexity: 'O(n), where n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read(view, args) {
    const list = openTopK(view, args[1]!);
    return array(args.slice(2).map((element) => boolean(list.findInHeap(element) !== undefined)));
  },
} as const satisfies ReadCommand;

const count = {
  ...READ_SPEC,
  name: 'topk.count',
  summary: 'Returns the estimated counts of one or more elements.',
  complexity: 'O(n * depth), where n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read(view, args) {
    const list = openTopK(view, args[1]!);
    return array(args.slice(2).map((element) => integer(list.count(element))));
  },
} as const satisfies ReadCommand;

/** Returns whether `arg` is the WITHCOUNT option. Redis accepts any prefix of the keyword. */
function isWithCount(arg: Buffer): boolean {
  const keyword = 'withcount';
  return arg.length <= keyword.length && arg.every((byte, at) => lowerByte(byte) === keyword.charCodeAt(at));
}

const list = {
  ...READ_SPEC,
  name: 'topk.list',
  summary: 'Returns the elements of a top-k list, ordered by descending count.',
  complexity: 'O(k * log(k)).',
  arity: -2,
  keys: READ_KEY,
  validate(args: Args) {
    checkArity(args.length <= 3, 'topk.list');
    if (args.length === 3 && !isWithCount(args[2]!)) throw new CommandError('WITHCOUNT keyword expected');
  },
  read(view, args) {
    const entries = openTopK(view, args[1]!)
      .heapEntries()
      .filter((entry) => entry.count > 0)
      .sort((entry, other) => other.count - entry.count);
    const replies = entries.flatMap((entry) =>
      args.length === 3 ? [bulk(entry.element), integer(entry.count)] : [bulk(entry.element)],
    );
    return array(replies);
  },
} as const satisfies ReadCommand;

const info = {
  ...READ_SPEC,
  name: 'topk.info',
  summary: 'Returns information about a top-k list.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    const { k, width, depth, decay } = openTopK(view, args[1]!).head;
    const sizes = Object.entries({ k, width, depth });
    return map([
      ...sizes.map(([name, value]) => [simple(name), integer(value)] as const),
      [simple('decay'), double(decay)],
    ]);
  },
} as const satisfies ReadCommand;

export const topKCommands = [reserve, add, incrby, query, count, list, info] as const;
