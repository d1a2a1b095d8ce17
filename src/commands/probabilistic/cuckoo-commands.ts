/**
 * Cuckoo filter commands (CF.*), compatible with Redis 8.
 *
 * A cuckoo filter is an approximate set like a Bloom filter, but also supports counting and deleting
 * elements.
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
import { isKeyword } from '../core/arguments.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { DELETE_KEY, INSERT_KEY, READ_KEY, READ_UPDATE_KEY } from '../core/key-specs.js';
import {
  checkArity,
  commonSpecFields,
  existsAsKind,
  findOptionValue,
  NOT_FOUND,
  numberArgument,
  requireKey,
} from './arguments.js';
import {
  CuckooFilter,
  type CuckooHeader,
  decodeCuckooHeader,
  EditableCuckooFilter,
  encodeCuckooHeader,
  filtersMax,
  HEADER_BYTES,
  type InsertOutcome,
  isValidCuckooHeader,
  nextPowerOfTwo,
  OPTION_LIMITS,
  totalBucketBytes,
} from './cuckoo-filter.js';
import { cuckooMemoryUsage } from './cuckoo-serialization.js';
import { EXPANSION_TOO_LARGE } from './size-limits.js';

const KIND = 'MBbloomCF';
const DEFAULTS = { capacity: 1024, bucketSize: 2, maxIterations: 20, expansion: 1 } as const;
const CAPACITY_MIN = 4;
/** Maximum size of a chunk that CF.SCANDUMP returns. */
const CHUNK_BYTES = 16 * 1024 * 1024;

const WRITE_SPEC = commonSpecFields('cuckoo', '1.0.0', ['write', 'denyoom']);
const READ_SPEC = commonSpecFields('cuckoo', '1.0.0', ['readonly', 'fast']);

function createHeader(
  capacity: number,
  options: Pick<CuckooHeader, 'bucketSize' | 'maxIterations' | 'expansion'>,
): CuckooHeader {
  const buckets = Math.max(1, nextPowerOfTwo(Math.floor(capacity / options.bucketSize)));
  const expansion = nextPowerOfTwo(options.expansion);
  const head = { ...options, expansion, elements: 0, deleted: 0, filters: 1, buckets };
  if (capacity < 2 * options.bucketSize) throw new CommandError('ERR Could not create filter');
  return head;
}

function parseReserveOptions(args: Args): CuckooHeader {
  checkArity(args.length % 2 === 1, 'cf.reserve');
  const capacity = numberArgument(args[2], 'Bad capacity');
  const option = (keyword: string, max: number, min: number, fallback: number): number => {
    const at = findOptionValue(args, keyword.toLowerCase(), 3);
    if (at === undefined) return fallback;
    const value = numberArgument(args[at], `Couldn't parse ${keyword}`);
    if (value < min || value > max)
      throw new CommandError(`${keyword}: value must be in the range [${min}, ${max}]`);
    return value;
  };
  const maxIterations = option('MAXITERATIONS', OPTION_LIMITS.maxIterations, 1, DEFAULTS.maxIterations);
  const bucketSize = option('BUCKETSIZE', OPTION_LIMITS.bucket, 1, DEFAULTS.bucketSize);
  const expansion = option('EXPANSION', OPTION_LIMITS.expansion, 0, DEFAULTS.expansion);
  if (2 * bucketSize > capacity || capacity > OPTION_LIMITS.capacity)
    throw new CommandError(`Capacity must be in the range [2 * BUCKETSIZE, ${OPTION_LIMITS.capacity}]`);
  return createHeader(capacity, { bucketSize, maxIterations, expansion });
}

const reserve = {
  ...WRITE_SPEC,
  name: 'cf.reserve',
  summary: 'Creates a new cuckoo filter.',
  complexity: 'O(1)',
  arity: -3,
  keys: INSERT_KEY,
  validate: (args: Args) => void parseReserveOptions(args),
  write(txn, args) {
    const key = args[1]!;
    if (existsAsKind(txn, key, KIND)) throw new CommandError('ERR item exists');
    const head = parseReserveOptions(args);
    txn.editSparseBytes(key, KIND).save(encodeCuckooHeader(head), totalBucketBytes(head));
    return OK;
  },
} as const satisfies WriteCommand;

interface InsertOptions {
  /** The capacity of a newly created filter. If undefined, the filter must already exist. */
  readonly capacity: number | undefined;
  readonly elements: Args;
  /** If true, elements that are already in the filter are not added again. */
  readonly onlyNew: boolean;
}

function insertAll(
  txn: Txn,
  key: Buffer,
  { capacity, elements, onlyNew }: InsertOptions,
): readonly InsertOutcome[] {
  const keyExists = existsAsKind(txn, key, KIND);
  if (!keyExists && capacity === undefined) throw new CommandError(NOT_FOUND);
  const bytes = txn.editSparseBytes(key, KIND);
  const before = keyExists ? decodeCuckooHeader(bytes.head!) : createHeader(capacity!, DEFAULTS);
  if (before.filters >= filtersMax) throw new CommandError('Maximum expansions reached');
  const filter = new EditableCuckooFilter(before, bytes);
  const outcomes = elements.map((element) =>
    onlyNew && filter.contains(element) ? 'exists' : filter.add(element),
  );
  if (filter.head !== before || !keyExists)
    bytes.save(encodeCuckooHeader(filter.head), totalBucketBytes(filter.head));
  return outcomes;
}

function addOne(txn: Txn, args: Args, onlyNew: boolean): Reply {
  const [outcome] = insertAll(txn, args[1]!, { capacity: DEFAULTS.capacity, elements: [args[2]!], onlyNew });
  if (outcome === 'full') return error('Filter is full');
  if (outcome === 'too large') return error(EXPANSION_TOO_LARGE);
  return boolean(outcome === 'added');
}

const add = {
  ...WRITE_SPEC,
  name: 'cf.add',
  summary: "Adds an element to a cuckoo filter. Creates the filter if it doesn't exist.",
  complexity: 'O(k + i), where k is the number of sub-filters and i is the maximum number of iterations.',
  arity: 3,
  keys: INSERT_KEY,
  write: (txn, args) => addOne(txn, args, false),
} as const satisfies WriteCommand;

const addnx = {
  ...add,
  name: 'cf.addnx',
  summary:
    "Adds an element to a cuckoo filter unless it is already present. Creates the filter if it doesn't exist.",
  write: (txn, args) => addOne(txn, args, true),
} as const satisfies WriteCommand;

function parseInsertOptions(args: Args, name: string, onlyNew: boolean): InsertOptions {
  let capacity: number = DEFAULTS.capacity;
  let mayCreate = true;
  for (let at = 2; at < args.length; at++) {
    const keyword = args[at]!;
    if (isKeyword(keyword, 'items')) {
      checkArity(at + 1 < args.length, name);
      return { capacity: mayCreate ? capacity : undefined, elements: args.slice(at + 1), onlyNew };
    }
    if (isKeyword(keyword, 'nocreate')) mayCreate = false;
    else if (isKeyword(keyword, 'capacity')) {
      checkArity(++at < args.length, name);
      capacity = numberArgument(args[at], 'Bad capacity');
      if (capacity < CAPACITY_MIN || capacity > OPTION_LIMITS.capacity)
        throw new CommandError(
          `Capacity must be in the range [cf-bucket-size * 2, ${OPTION_LIMITS.capacity}]`,
        );
    } else throw new CommandError('Unknown argument received');
  }
  checkArity(false, name);
  throw new CommandError(NOT_FOUND);
}

const insert = {
  ...WRITE_SPEC,
  name: 'cf.insert',
  summary:
    "Adds one or more elements to a cuckoo filter. Creates the filter with the given capacity if it doesn't exist.",
  complexity:
    'O(n * (k + i)), where n is the number of elements, k is the number of sub-filters and i is the maximum number of iterations.',
  arity: -4,
  keys: INSERT_KEY,
  validate: (args: Args) => void parseInsertOptions(args, 'cf.insert', false),
  write(txn, args) {
    const outcomes = insertAll(txn, args[1]!, parseInsertOptions(args, 'cf.insert', false));
    const fullReply = either(integer(-1), boolean(false));
    return array(outcomes.map((outcome) => (outcome === 'added' ? boolean(true) : fullReply)));
  },
} as const satisfies WriteCommand;

const insertnx = {
  ...insert,
  name: 'cf.insertnx',
  summary:
    "Adds one or more elements to a cuckoo filter unless they are already present. Creates the filter with the given capacity if it doesn't exist.",
  validate: (args: Args) => void parseInsertOptions(args, 'cf.insertnx', true),
  write(txn, args) {
    const codes: Readonly<Record<InsertOutcome, number>> = { added: 1, exists: 0, full: -1, 'too large': -1 };
    const outcomes = insertAll(txn, args[1]!, parseInsertOptions(args, 'cf.insertnx', true));
    return array(outcomes.map((outcome) => integer(codes[outcome])));
  },
} as const satisfies WriteCommand;

/**
 * Opens the filter at `key`, or returns undefined if there is none. As in Redis, a key of another type is
 * treated as missing.
 */
function openFilter(view: View, key: Buffer): CuckooFilter | undefined {
  if (view.get(key)?.kind !== KIND) return undefined;
  const bytes = view.sparseBytes(key, KIND);
  return new CuckooFilter(decodeCuckooHeader(bytes.head!), bytes);
}

const exists = {
  ...READ_SPEC,
  name: 'cf.exists',
  summary: 'Determines whether an element is in a cuckoo filter.',
  complexity: 'O(k), where k is the number of filters.',
  arity: 3,
  keys: READ_KEY,
  read: (view, args) => boolean(openFilter(view, args[1]!)?.contains(args[2]!) === true),
} as const satisfies ReadCommand;

const mexists = {
  ...READ_SPEC,
  name: 'cf.mexists',
  summary: 'Determines whether one or more elements are in a cuckoo filter.',
  complexity: 'O(k * n), where k is the number of sub-filters and n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read(view, args) {
    const filter = openFilter(view, args[1]!);
    return array(args.slice(2).map((element) => boolean(filter?.contains(element) === true)));
  },
} as const satisfies ReadCommand;

const count = {
  ...READ_SPEC,
  name: 'cf.count',
  summary: 'Returns an estimate of the number of times an element is in a cuckoo filter.',
  complexity: 'O(k), where k is the number of filters.',
  arity: 3,
  keys: READ_KEY,
  read: (view, args) => integer(openFilter(view, args[1]!)?.count(args[2]!) ?? 0),
} as const satisfies ReadCommand;

/** Runs `change` on the filter and saves the result. */
function editFilter<Result>(
  txn: Txn,
  key: Buffer,
  notFoundMessage: string,
  change: (filter: EditableCuckooFilter) => Result,
): Result {
  if (txn.get(key)?.kind !== KIND) throw new CommandError(notFoundMessage);
  const bytes = txn.editSparseBytes(key, KIND);
  const filter = new EditableCuckooFilter(decodeCuckooHeader(bytes.head!), bytes);
  const { head } = filter;
  const result = change(filter);
  if (filter.head !== head) bytes.save(encodeCuckooHeader(filter.head), totalBucketBytes(filter.head));
  return result;
}

const del = {
  ...commonSpecFields('cuckoo', '1.0.0', ['write', 'fast']),
  name: 'cf.del',
  summary: 'Deletes an element from a cuckoo filter.',
  complexity: 'O(k), where k is the number of filters.',
  arity: 3,
  keys: DELETE_KEY,
  write: (txn, args) => boolean(editFilter(txn, args[1]!, 'Not found', (filter) => filter.delete(args[2]!))),
} as const satisfies WriteCommand;

const compact = {
  ...commonSpecFields('cuckoo', '1.0.0', ['write']),
  name: 'cf.compact',
  summary: 'Moves the elements of a cuckoo filter into as few sub-filters as possible.',
  complexity: 'O(n), where n is the total capacity of all sub-filters.',
  arity: 2,
  keys: READ_UPDATE_KEY,
  write(txn, args) {
    editFilter(txn, args[1]!, 'Cuckoo filter was not found', (filter) => filter.compact(true));
    return OK;
  },
} as const satisfies WriteCommand;

function readHeader(view: View, key: Buffer): CuckooHeader {
  requireKey(view, key, KIND);
  return decodeCuckooHeader(view.sparseBytes(key, KIND).head!);
}

const info = {
  ...READ_SPEC,
  name: 'cf.info',
  summary: 'Returns information about a cuckoo filter.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    const head = readHeader(view, args[1]!);
    const stats: readonly (readonly [string, number])[] = [
      ['Size', cuckooMemoryUsage(head)],
      ['Number of buckets', head.buckets],
      ['Number of filters', head.filters],
      ['Number of items inserted', head.elements],
      ['Number of items deleted', head.deleted],
      ['Bucket size', head.bucketSize],
      ['Expansion rate', head.expansion],
      ['Max iterations', head.maxIterations],
    ];
    return map(stats.map(([name, value]) => [simple(name), integer(value)]));
  },
} as const satisfies ReadCommand;

const debug = {
  ...READ_SPEC,
  name: 'cf.debug',
  summary: 'Returns debugging information about a cuckoo filter.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    const { bucketSize, buckets, elements, deleted, filters, maxIterations, expansion } = readHeader(
      view,
      args[1]!,
    );
    return bulk(
      `bktsize:${bucketSize} buckets:${buckets} items:${elements} deletes:${deleted} filters:${filters} max_iterations:${maxIterations} expansion:${expansion}`,
    );
  },
} as const satisfies ReadCommand;

const scandump = {
  ...READ_SPEC,
  name: 'cf.scandump',
  summary: 'Begins or continues an incremental save of a cuckoo filter.',
  complexity: 'O(n), where n is the capacity.',
  arity: 3,
  keys: READ_KEY,
  read(view, args) {
    const at = numberArgument(args[2], 'Invalid position');
    if (at < 0) throw new CommandError('Invalid position');
    const head = readHeader(view, args[1]!);
    const from = at - 1;
    if (head.elements === 0 || from >= totalBucketBytes(head)) return array([integer(0), NULL]);
    const value = view.sparseBytes(args[1]!, KIND);
    if (at === 0) return array([integer(1), bulk(value.head!)]);
    const to = Math.min(subFilterEnd(head, from), from + CHUNK_BYTES);
    return array([integer(to + 1), bulk(value.slice(from, to))]);
  },
} as const satisfies ReadCommand;

/** Returns the end offset of the sub-filter that contains `offset`. */
function subFilterEnd(head: CuckooHeader, offset: number): number {
  let filters = 1;
  while (totalBucketBytes({ ...head, filters }) <= offset) filters++;
  return totalBucketBytes({ ...head, filters });
}

const loadchunk = {
  ...WRITE_SPEC,
  name: 'cf.loadchunk',
  summary: 'Restores a cuckoo filter that was saved with CF.SCANDUMP.',
  complexity: 'O(n), where n is the capacity.',
  arity: 4,
  keys: READ_UPDATE_KEY,
  validate(args: Args) {
    if (numberArgument(args[2], 'Invalid position') === 0) throw new CommandError('Invalid position');
  },
  write(txn, args) {
    const [, key, cursor, data] = args as [Buffer, Buffer, Buffer, Buffer];
    const endCursor = numberArgument(cursor, 'Invalid position');
    const keyExists = existsAsKind(txn, key, KIND);
    const value = txn.editSparseBytes(key, KIND);
    if (endCursor === 1) {
      if (keyExists) throw new CommandError('ERR item exists');
      if (data.length !== HEADER_BYTES) throw new CommandError('Invalid header');
      if (!isValidCuckooHeader(decodeCuckooHeader(data))) throw new CommandError("Couldn't create filter!");
      value.save(data, totalBucketBytes(decodeCuckooHeader(data)));
      return OK;
    }
    if (!keyExists) throw new CommandError(NOT_FOUND);
    const from = endCursor - data.length - 1;
    const head = decodeCuckooHeader(value.head!);
    const fits =
      data.length > 0 &&
      from >= 0 &&
      from < totalBucketBytes(head) &&
      from + data.length <= subFilterEnd(head, from);
    if (!fits) throw new CommandError("Couldn't load chunk!");
    value.write(from, data);
    value.save(value.head!);
    return OK;
  },
} as const satisfies WriteCommand;

export const cuckooCommands = [
  reserve,
  add,
  addnx,
  insert,
  insertnx,
  exists,
  mexists,
  count,
  del,
  compact,
  info,
  debug,
  scandump,
  loadchunk,
] as const;
