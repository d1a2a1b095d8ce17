/**
 * Bloom filters: BF.*, as Redis 8 has them.
 *
 * Whether an element was met before, with a known share of errors, in a few bits each.
 */
import {
  array,
  boolean,
  bulk,
  either,
  error,
  integer,
  map,
  NULL,
  OK,
  type Reply,
  simple,
} from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { CHANGE_KEY, INSERT_KEY, READ_KEY } from '../core/key-specs.js';
import {
  checkArity,
  checkKind,
  checkThere,
  commonOf,
  doubleArgument,
  NOT_FOUND,
  optionAt,
  wholeArgument,
} from './arguments.js';
import { addTo, BloomHead, headFor, holds, isSoundHead, type Link, type Plan } from './bloom-chain.js';
import { bloomBytes } from './bloom-serialization.js';
import { sixDigits } from './format-number.js';
import { filterTooLarge, NO_ROOM } from './size-limits.js';

const KIND = 'MBbloom--';
const ERROR_MAX = 0.25;
const CAPACITY_MAX = 2 ** 30;
const GROWTH_MAX = 32768;
const DEFAULTS: Plan = { capacity: 100, error: 0.01, growth: 2, isFixed: false };
/** What BF.SCANDUMP gives at once. */
const CHUNK_BYTES = 16 * 1024 * 1024;
const BAD_DATA = 'ERR received bad data';

const CHANGES = commonOf('bloom', '1.0.0', ['write', 'denyoom']);
const READS = commonOf('bloom', '1.0.0', ['readonly', 'fast']);

function capacityIn(range: number): boolean {
  return range >= 1 && range <= CAPACITY_MAX;
}

function reservePlan(args: Args): Plan {
  checkArity(args.length <= 7, 'bf.reserve');
  const rate = doubleArgument(args[2]!, 'ERR bad error rate');
  if (rate <= 0 || rate >= 1)
    throw new CommandError('ERR error rate must be in the range (0.000000, 1.000000)');
  const capacity = wholeArgument(args[3], 'ERR bad capacity');
  if (!capacityIn(capacity)) throw new CommandError(`ERR capacity must be in the range [1, ${CAPACITY_MAX}]`);
  const isFixed = optionAt(args, 'nonscaling', 4) !== undefined;
  const at = optionAt(args, 'expansion', 4);
  const plan = { capacity, error: Math.min(rate, ERROR_MAX), growth: DEFAULTS.growth, isFixed };
  if (at === undefined) return plan;
  if (at === args.length) throw new CommandError('ERR no expansion');
  const growth = wholeArgument(args[at], 'ERR bad expansion');
  if (growth === 0) return { ...plan, growth, isFixed: true };
  if (isFixed) throw new CommandError('Nonscaling filters cannot expand');
  if (growth < 0 || growth > GROWTH_MAX)
    throw new CommandError(`ERR expansion must be in the range [0, ${GROWTH_MAX}]`);
  return { ...plan, growth };
}

function newChain(plan: Plan): BloomHead {
  const head = headFor(plan);
  if (head === undefined) throw filterTooLarge();
  return new BloomHead(head);
}

const reserve = {
  ...CHANGES,
  name: 'bf.reserve',
  summary: 'Creates a new Bloom filter.',
  complexity: 'O(1)',
  arity: -4,
  keys: INSERT_KEY,
  validate: (args: Args) => void newChain(reservePlan(args)),
  write(txn, args) {
    const key = args[1]!;
    if (checkKind(txn, key, KIND)) throw new CommandError('ERR item exists');
    const chain = newChain(reservePlan(args));
    txn.editSparseBytes(key, KIND).save(chain.head, chain.bytes);
    return OK;
  },
} as const satisfies WriteRow;

/** Adds what there is room for, and answers for each; after an error nothing more is added. */
function addAll(txn: Txn, key: Buffer, elements: Args, plan: Plan | undefined): readonly Reply[] {
  const isThere = checkKind(txn, key, KIND);
  if (!isThere && plan === undefined) throw new CommandError(NOT_FOUND);
  const bytes = txn.editSparseBytes(key, KIND);
  const before = isThere ? new BloomHead(bytes.head!) : newChain(plan!);
  let chain = before;
  const replies: Reply[] = [];
  for (const element of elements) {
    const added = addTo(chain, bytes, element);
    if (typeof added === 'string') {
      replies.push(error(added === 'full' ? 'ERR non scaling filter is full' : NO_ROOM));
      break;
    }
    chain = added.chain;
    replies.push(boolean(added.isNew));
  }
  if (chain !== before || !isThere) bytes.save(chain.head, chain.bytes);
  return replies;
}

const add = {
  ...CHANGES,
  name: 'bf.add',
  summary: "Adds an element to a Bloom filter. Creates the filter if it doesn't exist.",
  complexity: 'O(k), where k is the number of hash functions used by the last filter.',
  arity: 3,
  keys: INSERT_KEY,
  write: (txn, args) => addAll(txn, args[1]!, [args[2]!], DEFAULTS)[0]!,
} as const satisfies WriteRow;

const madd = {
  ...CHANGES,
  name: 'bf.madd',
  summary: "Adds one or more elements to a Bloom filter. Creates the filter if it doesn't exist.",
  complexity: 'O(k * n), where k is the number of hash functions and n is the number of elements.',
  arity: -3,
  keys: INSERT_KEY,
  write: (txn, args) => array(addAll(txn, args[1]!, args.slice(2), DEFAULTS)),
} as const satisfies WriteRow;

interface Insertion {
  readonly plan: Plan;
  readonly creates: boolean;
  readonly elements: Args;
}

function insertion(args: Args): Insertion {
  let plan = DEFAULTS;
  let creates = true;
  for (let at = 2; at < args.length; at++) {
    const word = args[at]!;
    if (isWord(word, 'items')) {
      checkArity(at + 1 < args.length, 'bf.insert');
      if (plan.growth === 0) plan = { ...plan, isFixed: true };
      return { plan, creates, elements: args.slice(at + 1) };
    }
    if (isWord(word, 'nocreate')) creates = false;
    else if (isWord(word, 'nonscaling')) plan = { ...plan, isFixed: true };
    else {
      plan = withOption(plan, word, args[at + 1]);
      at++;
    }
  }
  checkArity(false, 'bf.insert');
  throw new CommandError(NOT_FOUND);
}

function withOption(plan: Plan, word: Buffer, value: Buffer | undefined): Plan {
  const isOption = ['error', 'expansion', 'capacity'].some((option) => isWord(word, option));
  if (!isOption) throw new CommandError('Unknown argument received');
  checkArity(value !== undefined, 'bf.insert');
  if (isWord(word, 'error')) {
    const rate = doubleArgument(value!, 'Bad error rate');
    if (rate <= 0 || rate >= 1) throw new CommandError('Bad error rate');
    return { ...plan, error: Math.min(rate, ERROR_MAX) };
  }
  if (isWord(word, 'expansion')) {
    const growth = wholeArgument(value, 'Bad expansion');
    if (growth < 0 || growth > GROWTH_MAX) throw new CommandError('Bad expansion');
    return { ...plan, growth };
  }
  const capacity = wholeArgument(value, 'Bad capacity');
  if (!capacityIn(capacity)) throw new CommandError('Bad capacity');
  return { ...plan, capacity };
}

const insert = {
  ...CHANGES,
  name: 'bf.insert',
  summary:
    "Adds one or more elements to a Bloom filter. Creates the filter with the options if it doesn't exist.",
  complexity: 'O(k * n), where k is the number of hash functions and n is the number of elements.',
  arity: -4,
  keys: INSERT_KEY,
  validate: (args: Args) => void insertion(args),
  write(txn, args) {
    const { plan, creates, elements } = insertion(args);
    return array(addAll(txn, args[1]!, elements, creates ? plan : undefined));
  },
} as const satisfies WriteRow;

/** A key of another type holds nothing, as in Redis. */
function findAll(view: View, key: Buffer, elements: Args): readonly Reply[] {
  if (view.get(key)?.kind !== KIND) return elements.map(() => boolean(false));
  const bytes = view.sparseBytes(key, KIND);
  const chain = new BloomHead(bytes.head!);
  return elements.map((element) => boolean(holds(chain, bytes, element)));
}

const exists = {
  ...READS,
  name: 'bf.exists',
  summary: 'Determines whether an element was added to a Bloom filter.',
  complexity: 'O(k), where k is the number of hash functions used by the last filter.',
  arity: 3,
  keys: READ_KEY,
  read: (view, args) => findAll(view, args[1]!, [args[2]!])[0]!,
} as const satisfies ReadRow;

const mexists = {
  ...READS,
  name: 'bf.mexists',
  summary: 'Determines whether one or more elements were added to a Bloom filter.',
  complexity: 'O(k * n), where k is the number of hash functions and n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read: (view, args) => array(findAll(view, args[1]!, args.slice(2))),
} as const satisfies ReadRow;

function chainAt(view: View, key: Buffer): BloomHead {
  checkThere(view, key, KIND);
  return new BloomHead(view.sparseBytes(key, KIND).head!);
}

const FIGURES: readonly (readonly [word: string, name: string, of: (chain: BloomHead) => Reply])[] = [
  ['capacity', 'Capacity', (chain) => integer(chain.capacity)],
  ['size', 'Size', (chain) => integer(bloomBytes(chain))],
  ['filters', 'Number of filters', (chain) => integer(chain.count)],
  ['items', 'Number of items inserted', (chain) => integer(chain.size)],
  ['expansion', 'Expansion rate', (chain) => (chain.isFixed ? NULL : integer(chain.growth))],
];

const info = {
  ...READS,
  name: 'bf.info',
  summary: 'Returns information about a Bloom filter.',
  complexity: 'O(1)',
  arity: -2,
  keys: READ_KEY,
  validate: (args: Args) => checkArity(args.length <= 3, 'bf.info'),
  read(view, args) {
    const chain = chainAt(view, args[1]!);
    const [, , wanted] = args;
    if (wanted === undefined) return map(FIGURES.map(([, name, of]) => [simple(name), of(chain)]));
    const figure = FIGURES.find(([word]) => isWord(wanted, word));
    if (figure === undefined) throw new CommandError('Invalid information value');
    const [, name, of] = figure;
    return either(array([of(chain)]), map([[simple(name), of(chain)]]));
  },
} as const satisfies ReadRow;

const card = {
  ...READS,
  name: 'bf.card',
  summary: 'Returns the cardinality of a Bloom filter.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read: (view, args) => integer(checkKind(view, args[1]!, KIND) ? chainAt(view, args[1]!).size : 0),
} as const satisfies ReadRow;

function linkText({ bytes, bits, hashes, capacity, size, error: rate, log }: Link, isWide: boolean): string {
  const shownBits = log > 0 ? 2 ** log : bits;
  return `bytes:${bytes} bits:${shownBits} hashes:${hashes} hashwidth:${isWide ? 64 : 32} capacity:${capacity} size:${size} ratio:${sixDigits(rate)}`;
}

const debug = {
  ...READS,
  name: 'bf.debug',
  summary: 'Returns what each filter of a Bloom filter is made of.',
  complexity: 'O(n), where n is the number of filters.',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    const chain = chainAt(view, args[1]!);
    const links = chain.links.map((link) => bulk(linkText(link, chain.hasWideHash)));
    return array([bulk(`size:${chain.size}`), ...links]);
  },
} as const satisfies ReadRow;

const scandump = {
  ...READS,
  name: 'bf.scandump',
  summary: 'Begins an incremental save of a Bloom filter, or goes on with it.',
  complexity: 'O(n), where n is the capacity.',
  arity: 3,
  keys: READ_KEY,
  read(view, args) {
    const chain = chainAt(view, args[1]!);
    const at = wholeArgument(args[2], 'Second argument must be numeric');
    if (at === 0) return array([integer(1), bulk(chain.head)]);
    const part = partAt(chain, at - 1);
    if (part === undefined) return array([integer(0), bulk('')]);
    const to = Math.min(part.to, part.from + CHUNK_BYTES);
    return array([integer(to + 1), bulk(view.sparseBytes(args[1]!, KIND).slice(part.from, to))]);
  },
} as const satisfies ReadRow;

/** From there to the end of the link that the place is in. */
function partAt(chain: BloomHead, from: number): { readonly from: number; readonly to: number } | undefined {
  let to = 0;
  for (const { bytes } of chain.links) {
    to += bytes;
    if (from >= 0 && from < to) return { from, to };
  }
  return undefined;
}

const loadchunk = {
  ...CHANGES,
  name: 'bf.loadchunk',
  summary: 'Restores a Bloom filter that was saved with BF.SCANDUMP.',
  complexity: 'O(n), where n is the capacity.',
  arity: 4,
  keys: CHANGE_KEY,
  validate: (args: Args) => void integerArgument(args[2]!, 'ERR Second argument must be numeric'),
  write(txn, args) {
    const [, key, cursor, data] = args as [Buffer, Buffer, Buffer, Buffer];
    const behind = Number(integerArgument(cursor));
    const isThere = checkKind(txn, key, KIND);
    const value = txn.editSparseBytes(key, KIND);
    if (!isThere && behind === 1) {
      if (!isSoundHead(data)) throw new CommandError(BAD_DATA);
      value.save(data, new BloomHead(data).bytes);
      return OK;
    }
    if (!isThere) throw new CommandError(NOT_FOUND);
    if (behind <= 0 || behind < data.length) throw new CommandError(BAD_DATA);
    const from = behind - data.length - 1;
    const part = partAt(new BloomHead(value.head!), from);
    if (part === undefined) throw new CommandError('ERR invalid offset - no link found');
    if (from + data.length > part.to)
      throw new CommandError('ERR invalid chunk - Too big for current filter');
    value.write(from, data);
    value.save(value.head!);
    return OK;
  },
} as const satisfies WriteRow;

export const bloomRows = [
  reserve,
  add,
  madd,
  insert,
  exists,
  mexists,
  info,
  card,
  debug,
  scandump,
  loadchunk,
] as const;
