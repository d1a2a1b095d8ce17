/**
 * Lists of the elements that came most often: TOPK.*, as Redis 8 has them. Its dice are those of the log's entry, so all replicas have one list.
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
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { INSERT_KEY, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { checkArity, checkThere, commonOf, doubleArgument, wholeArgument } from './arguments.js';
import { sketchBytesMax, tooLarge } from './size-limits.js';
import { EditableTopList, encodeTop, type TopHead, TopList, topOf } from './topk.js';
import { topBytes } from './topk-serialization.js';

const KIND = 'TopK-TYPE';
const MISSING = 'TopK: key does not exist';
const DEFAULTS = { width: 8, depth: 7, decay: 0.9 } as const;
const INCREMENT_MAX = 100_000;
/** So many dice take as long as an argument. */
const DICE_AN_ARGUMENT = 100;

const CHANGES = commonOf('topk', '2.0.0', ['write', 'denyoom']);
const READS = commonOf('topk', '2.0.0', ['readonly']);

function newHead(args: Args): TopHead {
  checkArity(args.length === 3 || args.length === 6, 'topk.reserve');
  const size = (at: number, name: string): number => {
    const value = wholeArgument(args[at], `TopK: invalid ${name}`);
    if (value < 1 || value > 0xffffffff) throw new CommandError(`TopK: invalid ${name}`);
    return value;
  };
  const k = size(2, 'k');
  const head =
    args.length === 3
      ? { k, ...DEFAULTS }
      : { k, width: size(3, 'width'), depth: size(4, 'depth'), decay: decayAt(args[5]!) };
  if (topBytes(head) > sketchBytesMax)
    throw tooLarge('ERR Insufficient memory to create topk data structure', sketchBytesMax);
  return head;
}

function decayAt(bytes: Buffer): number {
  const message = "TopK: invalid decay value. must be '<= 1' & '> 0'";
  const decay = doubleArgument(bytes, message);
  if (decay <= 0 || decay > 1) throw new CommandError(message);
  return decay;
}

const reserve = {
  ...CHANGES,
  name: 'topk.reserve',
  summary: 'Creates a top-k list.',
  complexity: 'O(1)',
  arity: -3,
  keys: INSERT_KEY,
  validate: (args: Args) => void newHead(args),
  write(txn, args) {
    if (txn.get(args[1]!) !== undefined) throw new CommandError('TopK: key already exists');
    txn.editStream(args[1]!, KIND).write([], encodeTop(newHead(args)));
    return OK;
  },
} as const satisfies WriteRow;

interface Increase {
  readonly element: Buffer;
  /** undefined: none that may be. */
  readonly by: number | undefined;
}

const WRONG_INCREMENT =
  'TopK: increment must be an integer greater or equal to 0 and smaller or equal to 100,000';

/** Answers for each; after an error nothing more is done. */
function increaseAll(txn: Txn, key: Buffer, increases: readonly Increase[], { random }: WriteContext): Reply {
  checkThere(txn, key, KIND, MISSING);
  const value = txn.editStream(key, KIND);
  const list = new EditableTopList(topOf(value.head!), value, random);
  const replies: Reply[] = [];
  for (const { element, by } of increases) {
    const out = by === undefined ? undefined : list.add(element, by);
    if (by === undefined) replies.push(error(WRONG_INCREMENT));
    else replies.push(out === undefined ? NULL : bulk(out));
    if (by === undefined) break;
  }
  list.save();
  return array(replies);
}

const add = {
  ...CHANGES,
  name: 'topk.add',
  summary: 'Adds elements to a top-k list. Returns those that they drive out.',
  complexity: 'O(n * depth), where n is the number of elements.',
  arity: -3,
  keys: UPDATE_KEY,
  write: (txn, args, context) =>
    increaseAll(
      txn,
      args[1]!,
      args.slice(2).map((element) => ({ element, by: 1 })),
      context,
    ),
} as const satisfies WriteRow;

function increasesOf(args: Args): readonly Increase[] {
  return Array.from({ length: args.length / 2 - 1 }, (_, i) => {
    const by = Number(parseInteger(args[2 * i + 3]!) ?? -1);
    return { element: args[2 * i + 2]!, by: by < 0 || by > INCREMENT_MAX ? undefined : by };
  });
}

const incrby = {
  ...CHANGES,
  name: 'topk.incrby',
  summary: 'Increases the counts of elements in a top-k list. Returns those that they drive out.',
  complexity: 'O(n * depth * increment), where n is the number of elements.',
  arity: -4,
  keys: UPDATE_KEY,
  validate: (args: Args) => checkArity(args.length % 2 === 0, 'topk.incrby'),
  weight(args: Args) {
    const dice = args.reduce(
      (sum, word, at) => (at > 2 && at % 2 === 1 ? sum + Number(word) || sum : sum),
      0,
    );
    return args.length + dice / DICE_AN_ARGUMENT;
  },
  write: (txn, args, context) => increaseAll(txn, args[1]!, increasesOf(args), context),
} as const satisfies WriteRow;

function listAt(view: View, key: Buffer): TopList {
  checkThere(view, key, KIND, MISSING);
  const value = view.stream(key, KIND);
  return new TopList(topOf(value.head!), value);
}

const query = {
  ...READS,
  name: 'topk.query',
  summary: 'Determines whether elements are in a top-k list.',
  complexity: 'O(n), where n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read(view, args) {
    const list = listAt(view, args[1]!);
    return array(args.slice(2).map((element) => boolean(list.placeOf(element) !== undefined)));
  },
} as const satisfies ReadRow;

const count = {
  ...READS,
  name: 'topk.count',
  summary: 'Returns estimates of how often elements came.',
  complexity: 'O(n * depth), where n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read(view, args) {
    const list = listAt(view, args[1]!);
    return array(args.slice(2).map((element) => integer(list.count(element))));
  },
} as const satisfies ReadRow;

/** Redis takes any beginning of the word. */
function isWithCount(word: Buffer): boolean {
  const whole = 'withcount';
  return word.length <= whole.length && word.every((byte, at) => lowerByte(byte) === whole.charCodeAt(at));
}

const list = {
  ...READS,
  name: 'topk.list',
  summary: 'Returns the elements of a top-k list, the highest first.',
  complexity: 'O(k * log(k)).',
  arity: -2,
  keys: READ_KEY,
  validate(args: Args) {
    checkArity(args.length <= 3, 'topk.list');
    if (args.length === 3 && !isWithCount(args[2]!)) throw new CommandError('WITHCOUNT keyword expected');
  },
  read(view, args) {
    const listed = listAt(view, args[1]!)
      .listed()
      .filter((one) => one.count > 0)
      .sort((one, other) => other.count - one.count);
    const shown = listed.flatMap((one) =>
      args.length === 3 ? [bulk(one.element), integer(one.count)] : [bulk(one.element)],
    );
    return array(shown);
  },
} as const satisfies ReadRow;

const info = {
  ...READS,
  name: 'topk.info',
  summary: 'Returns information about a top-k list.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    const { k, width, depth, decay } = listAt(view, args[1]!).head;
    const sizes = Object.entries({ k, width, depth });
    return map([
      ...sizes.map(([name, value]) => [simple(name), integer(value)] as const),
      [simple('decay'), double(decay)],
    ]);
  },
} as const satisfies ReadRow;

export const topRows = [reserve, add, incrby, query, count, list, info] as const;
