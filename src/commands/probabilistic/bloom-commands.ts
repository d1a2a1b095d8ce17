/**
 * Bloom filter commands (BF.*), compatible with Redis 8.
 *
 * A Bloom filter tests whether an element has been added before. It uses a few bits per element and has a
 * known false positive rate.
 *
 * A filter grows by adding sub-filters. The code calls each sub-filter a *link*, and the whole filter a
 * *chain*. The value is stored as a header and a sparse byte array that holds the bits of all links.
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
import { integerArgument, isKeyword } from '../core/arguments.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { INSERT_KEY, READ_KEY, READ_UPDATE_KEY } from '../core/key-specs.js';
import {
  checkArity,
  commonSpecFields,
  doubleArgument,
  existsAsKind,
  findOptionValue,
  NOT_FOUND,
  numberArgument,
  requireKey,
} from './arguments.js';
import {
  addToBloom,
  BloomHeader,
  type BloomOptions,
  bloomContains,
  createBloomHeader,
  isValidBloomHeader,
  type Link,
} from './bloom-chain.js';
import { bloomMemoryUsage } from './bloom-serialization.js';
import { formatSixDigits } from './format-number.js';
import { EXPANSION_TOO_LARGE, filterTooLarge } from './size-limits.js';

const KIND = 'MBbloom--';
const ERROR_MAX = 0.25;
const CAPACITY_MAX = 2 ** 30;
const EXPANSION_MAX = 32768;
const DEFAULTS: BloomOptions = { capacity: 100, error: 0.01, expansion: 2, isNonScaling: false };
/** Maximum size of a chunk that BF.SCANDUMP returns. */
const CHUNK_BYTES = 16 * 1024 * 1024;
const BAD_DATA = 'ERR received bad data';

const WRITE_SPEC = commonSpecFields('bloom', '1.0.0', ['write', 'denyoom']);
const READ_SPEC = commonSpecFields('bloom', '1.0.0', ['readonly', 'fast']);

function isValidCapacity(capacity: number): boolean {
  return capacity >= 1 && capacity <= CAPACITY_MAX;
}

function parseReserveOptions(args: Args): BloomOptions {
  checkArity(args.length <= 7, 'bf.reserve');
  const rate = doubleArgument(args[2]!, 'ERR bad error rate');
  if (rate <= 0 || rate >= 1)
    throw new CommandError('ERR error rate must be in the range (0.000000, 1.000000)');
  const capacity = numberArgument(args[3], 'ERR bad capacity');
  if (!isValidCapacity(capacity))
    throw new CommandError(`ERR capacity must be in the range [1, ${CAPACITY_MAX}]`);
  const isNonScaling = findOptionValue(args, 'nonscaling', 4) !== undefined;
  const at = findOptionValue(args, 'expansion', 4);
  const options = { capacity, error: Math.min(rate, ERROR_MAX), expansion: DEFAULTS.expansion, isNonScaling };
  if (at === undefined) return options;
  if (at === args.length) throw new CommandError('ERR no expansion');
  const expansion = numberArgument(args[at], 'ERR bad expansion');
  if (expansion === 0) return { ...options, expansion, isNonScaling: true };
  if (isNonScaling) throw new CommandError('Nonscaling filters cannot expand');
  if (expansion < 0 || expansion > EXPANSION_MAX)
    throw new CommandError(`ERR expansion must be in the range [0, ${EXPANSION_MAX}]`);
  return { ...options, expansion };
}

function createChain(options: BloomOptions): BloomHeader {
  const head = createBloomHeader(options);
  if (head === undefined) throw filterTooLarge();
  return new BloomHeader(head);
}

const reserve = {
  ...WRITE_SPEC,
  name: 'bf.reserve',
  summary: 'Creates a new Bloom filter.',
  complexity: 'O(1)',
  arity: -4,
  keys: INSERT_KEY,
  validate: (args: Args) => void createChain(parseReserveOptions(args)),
  write(txn, args) {
    const key = args[1]!;
    if (existsAsKind(txn, key, KIND)) throw new CommandError('ERR item exists');
    const chain = createChain(parseReserveOptions(args));
    txn.editSparseBytes(key, KIND).save(chain.head, chain.bytes);
    return OK;
  },
} as const satisfies WriteCommand;

/**
 * Adds the elements and returns one reply for each. Stops at the first error. If `options` is undefined, the
 * filter must already exist.
 */
function addAll(txn: Txn, key: Buffer, elements: Args, options: BloomOptions | undefined): readonly Reply[] {
  const keyExists = existsAsKind(txn, key, KIND);
  if (!keyExists && options === undefined) throw new CommandError(NOT_FOUND);
  const bytes = txn.editSparseBytes(key, KIND);
  const before = keyExists ? new BloomHeader(bytes.head!) : createChain(options!);
  let chain = before;
  const replies: Reply[] = [];
  for (const element of elements) {
    const result = addToBloom(chain, bytes, element);
    if (typeof result === 'string') {
      replies.push(error(result === 'full' ? 'ERR non scaling filter is full' : EXPANSION_TOO_LARGE));
      break;
    }
    chain = result.chain;
    replies.push(boolean(result.isNew));
  }
  if (chain !== before || !keyExists) bytes.save(chain.head, chain.bytes);
  return replies;
}

const add = {
  ...WRITE_SPEC,
  name: 'bf.add',
  summary: "Adds an element to a Bloom filter. Creates the filter if it doesn't exist.",
  complexity: 'O(k), where k is the number of hash functions used by the last filter.',
  arity: 3,
  keys: INSERT_KEY,
  write: (txn, args) => addAll(txn, args[1]!, [args[2]!], DEFAULTS)[0]!,
} as const satisfies WriteCommand;

const madd = {
  ...WRITE_SPEC,
  name: 'bf.madd',
  summary: "Adds one or more elements to a Bloom filter. Creates the filter if it doesn't exist.",
  complexity: 'O(k * n), where k is the number of hash functions and n is the number of elements.',
  arity: -3,
  keys: INSERT_KEY,
  write: (txn, args) => array(addAll(txn, args[1]!, args.slice(2), DEFAULTS)),
} as const satisfies WriteCommand;

interface InsertOptions {
  readonly options: BloomOptions;
  readonly mayCreate: boolean;
  readonly elements: Args;
}

function parseInsertOptions(args: Args): InsertOptions {
  let options = DEFAULTS;
  let mayCreate = true;
  for (let at = 2; at < args.length; at++) {
    const keyword = args[at]!;
    if (isKeyword(keyword, 'items')) {
      checkArity(at + 1 < args.length, 'bf.insert');
      if (options.expansion === 0) options = { ...options, isNonScaling: true };
      return { options, mayCreate, elements: args.slice(at + 1) };
    }
    if (isKeyword(keyword, 'nocreate')) mayCreate = false;
    else if (isKeyword(keyword, 'nonscaling')) options = { ...options, isNonScaling: true };
    else {
      options = withOption(options, keyword, args[at + 1]);
      at++;
    }
  }
  checkArity(false, 'bf.insert');
  throw new CommandError(NOT_FOUND);
}

function withOption(options: BloomOptions, keyword: Buffer, value: Buffer | undefined): BloomOptions {
  const isOption = ['error', 'expansion', 'capacity'].some((option) => isKeyword(keyword, option));
  if (!isOption) throw new CommandError('Unknown argument received');
  checkArity(value !== undefined, 'bf.insert');
  if (isKeyword(keyword, 'error')) {
    const rate = doubleArgument(value!, 'Bad error rate');
    if (rate <= 0 || rate >= 1) throw new CommandError('Bad error rate');
    return { ...options, error: Math.min(rate, ERROR_MAX) };
  }
  if (isKeyword(keyword, 'expansion')) {
    const expansion = numberArgument(value, 'Bad expansion');
    if (expansion < 0 || expansion > EXPANSION_MAX) throw new CommandError('Bad expansion');
    return { ...options, expansion };
  }
  const capacity = numberArgument(value, 'Bad capacity');
  if (!isValidCapacity(capacity)) throw new CommandError('Bad capacity');
  return { ...options, capacity };
}

const insert = {
  ...WRITE_SPEC,
  name: 'bf.insert',
  summary:
    "Adds one or more elements to a Bloom filter. Creates the filter with the given options if it doesn't exist.",
  complexity: 'O(k * n), where k is the number of hash functions and n is the number of elements.',
  arity: -4,
  keys: INSERT_KEY,
  validate: (args: Args) => void parseInsertOptions(args),
  write(txn, args) {
    const { options, mayCreate, elements } = parseInsertOptions(args);
    return array(addAll(txn, args[1]!, elements, mayCreate ? options : undefined));
  },
} as const satisfies WriteCommand;

/** Tests each element for membership. As in Redis, a key of another type is treated as an empty filter. */
function containsAll(view: View, key: Buffer, elements: Args): readonly Reply[] {
  if (view.get(key)?.kind !== KIND) return elements.map(() => boolean(false));
  const bytes = view.sparseBytes(key, KIND);
  const chain = new BloomHeader(bytes.head!);
  return elements.map((element) => boolean(bloomContains(chain, bytes, element)));
}

const exists = {
  ...READ_SPEC,
  name: 'bf.exists',
  summary: 'Determines whether an element was added to a Bloom filter.',
  complexity: 'O(k), where k is the number of hash functions used by the last filter.',
  arity: 3,
  keys: READ_KEY,
  read: (view, args) => containsAll(view, args[1]!, [args[2]!])[0]!,
} as const satisfies ReadCommand;

const mexists = {
  ...READ_SPEC,
  name: 'bf.mexists',
  summary: 'Determines whether one or more elements were added to a Bloom filter.',
  complexity: 'O(k * n), where k is the number of hash functions and n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read: (view, args) => array(containsAll(view, args[1]!, args.slice(2))),
} as const satisfies ReadCommand;

function readChain(view: View, key: Buffer): BloomHeader {
  requireKey(view, key, KIND);
  return new BloomHeader(view.sparseBytes(key, KIND).head!);
}

const INFO_FIELDS: readonly (readonly [
  keyword: string,
  name: string,
  getValue: (chain: BloomHeader) => Reply,
])[] = [
  ['capacity', 'Capacity', (chain) => integer(chain.capacity)],
  ['size', 'Size', (chain) => integer(bloomMemoryUsage(chain))],
  ['filters', 'Number of filters', (chain) => integer(chain.linkCount)],
  ['items', 'Number of items inserted', (chain) => integer(chain.size)],
  ['expansion', 'Expansion rate', (chain) => (chain.isNonScaling ? NULL : integer(chain.expansion))],
];

const info = {
  ...READ_SPEC,
  name: 'bf.info',
  summary: 'Returns information about a Bloom filter.',
  complexity: 'O(1)',
  arity: -2,
  keys: READ_KEY,
  validate: (args: Args) => checkArity(args.length <= 3, 'bf.info'),
  read(view, args) {
    const chain = readChain(view, args[1]!);
    const [, , requested] = args;
    if (requested === undefined)
      return map(INFO_FIELDS.map(([, name, getValue]) => [simple(name), getValue(chain)]));
    const field = INFO_FIELDS.find(([keyword]) => isKeyword(requested, keyword));
    if (field === undefined) throw new CommandError('Invalid information value');
    const [, name, getValue] = field;
    return either(array([getValue(chain)]), map([[simple(name), getValue(chain)]]));
  },
} as const satisfies ReadCommand;

const card = {
  ...READ_SPEC,
  name: 'bf.card',
  summary: 'Returns the cardinality of a Bloom filter.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read: (view, args) => integer(existsAsKind(view, args[1]!, KIND) ? readChain(view, args[1]!).size : 0),
} as const satisfies ReadCommand;

function formatLink(
  { bytes, bits, hashes, capacity, size, error: rate, log }: Link,
  isWide: boolean,
): string {
  const effectiveBits = log > 0 ? 2 ** log : bits;
  return `bytes:${bytes} bits:${effectiveBits} hashes:${hashes} hashwidth:${isWide ? 64 : 32} capacity:${capacity} size:${size} ratio:${formatSixDigits(rate)}`;
}

const debug = {
  ...READ_SPEC,
  name: 'bf.debug',
  summary: 'Returns debugging information about each sub-filter of a Bloom filter.',
  complexity: 'O(n), where n is the number of filters.',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    const chain = readChain(view, args[1]!);
    const links = chain.links.map((link) => bulk(formatLink(link, chain.hasWideHash)));
    return array([bulk(`size:${chain.size}`), ...links]);
  },
} as const satisfies ReadCommand;

/**
 * BF.SCANDUMP. Cursor 0 returns the header. Any other cursor is the byte offset of the next chunk plus 1, and
 * a chunk never spans two links. BF.LOADCHUNK receives each chunk with the cursor that was returned with it.
 */
const scandump = {
  ...READ_SPEC,
  name: 'bf.scandump',
  summary: 'Begins or continues an incremental save of a Bloom filter.',
  complexity: 'O(n), where n is the capacity.',
  arity: 3,
  keys: READ_KEY,
  read(view, args) {
    const chain = readChain(view, args[1]!);
    const at = numberArgument(args[2], 'Second argument must be numeric');
    if (at === 0) return array([integer(1), bulk(chain.head)]);
    const range = remainingLinkRange(chain, at - 1);
    if (range === undefined) return array([integer(0), bulk('')]);
    const to = Math.min(range.to, range.from + CHUNK_BYTES);
    return array([integer(to + 1), bulk(view.sparseBytes(args[1]!, KIND).slice(range.from, to))]);
  },
} as const satisfies ReadCommand;

/**
 * Returns the byte range from `from` to the end of the link that contains it, or undefined if `from` is out
 * of range.
 */
function remainingLinkRange(
  chain: BloomHeader,
  from: number,
): { readonly from: number; readonly to: number } | undefined {
  let to = 0;
  for (const { bytes } of chain.links) {
    to += bytes;
    if (from >= 0 && from < to) return { from, to };
  }
  return undefined;
}

const loadchunk = {
  ...WRITE_SPEC,
  name: 'bf.loadchunk',
  summary: 'Restores a Bloom filter that was saved with BF.SCANDUMP.',
  complexity: 'O(n), where n is the capacity.',
  arity: 4,
  keys: READ_UPDATE_KEY,
  validate: (args: Args) => void integerArgument(args[2]!, 'ERR Second argument must be numeric'),
  write(txn, args) {
    const [, key, cursor, data] = args as [Buffer, Buffer, Buffer, Buffer];
    const endCursor = Number(integerArgument(cursor));
    const keyExists = existsAsKind(txn, key, KIND);
    const value = txn.editSparseBytes(key, KIND);
    if (!keyExists && endCursor === 1) {
      if (!isValidBloomHeader(data)) throw new CommandError(BAD_DATA);
      value.save(data, new BloomHeader(data).bytes);
      return OK;
    }
    if (!keyExists) throw new CommandError(NOT_FOUND);
    if (endCursor <= 0 || endCursor < data.length) throw new CommandError(BAD_DATA);
    const from = endCursor - data.length - 1;
    const range = remainingLinkRange(new BloomHeader(value.head!), from);
    if (range === undefined) throw new CommandError('ERR invalid offset - no link found');
    if (from + data.length > range.to)
      throw new CommandError('ERR invalid chunk - Too big for current filter');
    value.write(from, data);
    value.save(value.head!);
    return OK;
  },
} as const satisfies WriteCommand;

export const bloomCommands = [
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
