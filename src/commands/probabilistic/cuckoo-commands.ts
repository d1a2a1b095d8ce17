/**
 * Cuckoo filters: CF.*, as Redis 8 has them.
 *
 * As Bloom filters, and elements can be counted and deleted.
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
import { isWord } from '../core/arguments.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { CHANGE_KEY, DELETE_KEY, INSERT_KEY, READ_KEY } from '../core/key-specs.js';
import {
  checkArity,
  checkKind,
  checkThere,
  commonOf,
  NOT_FOUND,
  optionAt,
  wholeArgument,
} from './arguments.js';
import {
  bytesOf,
  CuckooFilter,
  type CuckooHead,
  cuckooOf,
  EditableCuckooFilter,
  encodeCuckoo,
  filtersMax,
  HEAD_BYTES,
  isSound,
  type Outcome,
  powerAbove,
  RANGES,
} from './cuckoo-filter.js';
import { cuckooBytes } from './cuckoo-serialization.js';
import { NO_ROOM } from './size-limits.js';

const KIND = 'MBbloomCF';
const DEFAULTS = { capacity: 1024, bucketSize: 2, moves: 20, growth: 1 } as const;
const CAPACITY_MIN = 4;
/** What CF.SCANDUMP gives at once. */
const CHUNK_BYTES = 16 * 1024 * 1024;

const CHANGES = commonOf('cuckoo', '1.0.0', ['write', 'denyoom']);
const READS = commonOf('cuckoo', '1.0.0', ['readonly', 'fast']);

function newHead(capacity: number, options: Pick<CuckooHead, 'bucketSize' | 'moves' | 'growth'>): CuckooHead {
  const buckets = Math.max(1, powerAbove(Math.floor(capacity / options.bucketSize)));
  const growth = powerAbove(options.growth);
  const head = { ...options, growth, elements: 0, deleted: 0, filters: 1, buckets };
  if (capacity < 2 * options.bucketSize) throw new CommandError('ERR Could not create filter');
  return head;
}

function reservedHead(args: Args): CuckooHead {
  checkArity(args.length % 2 === 1, 'cf.reserve');
  const capacity = wholeArgument(args[2], 'Bad capacity');
  const option = (word: string, most: number, least: number, otherwise: number): number => {
    const at = optionAt(args, word.toLowerCase(), 3);
    if (at === undefined) return otherwise;
    const value = wholeArgument(args[at], `Couldn't parse ${word}`);
    if (value < least || value > most)
      throw new CommandError(`${word}: value must be in the range [${least}, ${most}]`);
    return value;
  };
  const moves = option('MAXITERATIONS', RANGES.moves, 1, DEFAULTS.moves);
  const bucketSize = option('BUCKETSIZE', RANGES.bucket, 1, DEFAULTS.bucketSize);
  const growth = option('EXPANSION', RANGES.growth, 0, DEFAULTS.growth);
  if (2 * bucketSize > capacity || capacity > RANGES.capacity)
    throw new CommandError(`Capacity must be in the range [2 * BUCKETSIZE, ${RANGES.capacity}]`);
  return newHead(capacity, { bucketSize, moves, growth });
}

const reserve = {
  ...CHANGES,
  name: 'cf.reserve',
  summary: 'Creates a new cuckoo filter.',
  complexity: 'O(1)',
  arity: -3,
  keys: INSERT_KEY,
  validate: (args: Args) => void reservedHead(args),
  write(txn, args) {
    const key = args[1]!;
    if (checkKind(txn, key, KIND)) throw new CommandError('ERR item exists');
    const head = reservedHead(args);
    txn.editSparseBytes(key, KIND).save(encodeCuckoo(head), bytesOf(head));
    return OK;
  },
} as const satisfies WriteRow;

interface Insertion {
  /** undefined: the filter has to be there. */
  readonly capacity: number | undefined;
  readonly elements: Args;
  /** Those that are there stay as they are. */
  readonly onlyNew: boolean;
}

function insertAll(txn: Txn, key: Buffer, { capacity, elements, onlyNew }: Insertion): readonly Outcome[] {
  const isThere = checkKind(txn, key, KIND);
  if (!isThere && capacity === undefined) throw new CommandError(NOT_FOUND);
  const bytes = txn.editSparseBytes(key, KIND);
  const before = isThere ? cuckooOf(bytes.head!) : newHead(capacity!, DEFAULTS);
  if (before.filters >= filtersMax) throw new CommandError('Maximum expansions reached');
  const filter = new EditableCuckooFilter(before, bytes);
  const outcomes = elements.map((element) =>
    onlyNew && filter.holds(element) ? 'there' : filter.add(element),
  );
  if (filter.head !== before || !isThere) bytes.save(encodeCuckoo(filter.head), bytesOf(filter.head));
  return outcomes;
}

function addOne(txn: Txn, args: Args, onlyNew: boolean): Reply {
  const [outcome] = insertAll(txn, args[1]!, { capacity: DEFAULTS.capacity, elements: [args[2]!], onlyNew });
  if (outcome === 'full') return error('Filter is full');
  if (outcome === 'too large') return error(NO_ROOM);
  return boolean(outcome === 'added');
}

const add = {
  ...CHANGES,
  name: 'cf.add',
  summary: "Adds an element to a cuckoo filter. Creates the filter if it doesn't exist.",
  complexity: 'O(k + i), where k is the number of filters and i the number of moves.',
  arity: 3,
  keys: INSERT_KEY,
  write: (txn, args) => addOne(txn, args, false),
} as const satisfies WriteRow;

const addnx = {
  ...add,
  name: 'cf.addnx',
  summary: "Adds an element to a cuckoo filter if it isn't there. Creates the filter if it doesn't exist.",
  write: (txn, args) => addOne(txn, args, true),
} as const satisfies WriteRow;

function insertion(args: Args, name: string, onlyNew: boolean): Insertion {
  let capacity: number = DEFAULTS.capacity;
  let creates = true;
  for (let at = 2; at < args.length; at++) {
    const word = args[at]!;
    if (isWord(word, 'items')) {
      checkArity(at + 1 < args.length, name);
      return { capacity: creates ? capacity : undefined, elements: args.slice(at + 1), onlyNew };
    }
    if (isWord(word, 'nocreate')) creates = false;
    else if (isWord(word, 'capacity')) {
      checkArity(++at < args.length, name);
      capacity = wholeArgument(args[at], 'Bad capacity');
      if (capacity < CAPACITY_MIN || capacity > RANGES.capacity)
        throw new CommandError(`Capacity must be in the range [cf-bucket-size * 2, ${RANGES.capacity}]`);
    } else throw new CommandError('Unknown argument received');
  }
  checkArity(false, name);
  throw new CommandError(NOT_FOUND);
}

const insert = {
  ...CHANGES,
  name: 'cf.insert',
  summary:
    "Adds one or more elements to a cuckoo filter. Creates the filter with the capacity if it doesn't exist.",
  complexity: 'O(n * (k + i)), where n is the number of elements, k that of filters and i that of moves.',
  arity: -4,
  keys: INSERT_KEY,
  validate: (args: Args) => void insertion(args, 'cf.insert', false),
  write(txn, args) {
    const outcomes = insertAll(txn, args[1]!, insertion(args, 'cf.insert', false));
    const noRoom = either(integer(-1), boolean(false));
    return array(outcomes.map((outcome) => (outcome === 'added' ? boolean(true) : noRoom)));
  },
} as const satisfies WriteRow;

const insertnx = {
  ...insert,
  name: 'cf.insertnx',
  summary:
    "Adds those elements to a cuckoo filter that aren't there. Creates the filter with the capacity if it doesn't exist.",
  validate: (args: Args) => void insertion(args, 'cf.insertnx', true),
  write(txn, args) {
    const numbers: Readonly<Record<Outcome, number>> = { added: 1, there: 0, full: -1, 'too large': -1 };
    const outcomes = insertAll(txn, args[1]!, insertion(args, 'cf.insertnx', true));
    return array(outcomes.map((outcome) => integer(numbers[outcome])));
  },
} as const satisfies WriteRow;

/** undefined: there is none. A key of another type holds nothing, as in Redis. */
function filterAt(view: View, key: Buffer): CuckooFilter | undefined {
  if (view.get(key)?.kind !== KIND) return undefined;
  const bytes = view.sparseBytes(key, KIND);
  return new CuckooFilter(cuckooOf(bytes.head!), bytes);
}

const exists = {
  ...READS,
  name: 'cf.exists',
  summary: 'Determines whether an element is in a cuckoo filter.',
  complexity: 'O(k), where k is the number of filters.',
  arity: 3,
  keys: READ_KEY,
  read: (view, args) => boolean(filterAt(view, args[1]!)?.holds(args[2]!) === true),
} as const satisfies ReadRow;

const mexists = {
  ...READS,
  name: 'cf.mexists',
  summary: 'Determines whether one or more elements are in a cuckoo filter.',
  complexity: 'O(k * n), where k is the number of filters and n that of elements.',
  arity: -3,
  keys: READ_KEY,
  read(view, args) {
    const filter = filterAt(view, args[1]!);
    return array(args.slice(2).map((element) => boolean(filter?.holds(element) === true)));
  },
} as const satisfies ReadRow;

const count = {
  ...READS,
  name: 'cf.count',
  summary: 'Returns an estimate of how often an element is in a cuckoo filter.',
  complexity: 'O(k), where k is the number of filters.',
  arity: 3,
  keys: READ_KEY,
  read: (view, args) => integer(filterAt(view, args[1]!)?.count(args[2]!) ?? 0),
} as const satisfies ReadRow;

/** Runs `change` on the filter, and keeps what it did. */
function edited<Result>(
  txn: Txn,
  key: Buffer,
  missing: string,
  change: (filter: EditableCuckooFilter) => Result,
): Result {
  if (txn.get(key)?.kind !== KIND) throw new CommandError(missing);
  const bytes = txn.editSparseBytes(key, KIND);
  const filter = new EditableCuckooFilter(cuckooOf(bytes.head!), bytes);
  const { head } = filter;
  const result = change(filter);
  if (filter.head !== head) bytes.save(encodeCuckoo(filter.head), bytesOf(filter.head));
  return result;
}

const del = {
  ...commonOf('cuckoo', '1.0.0', ['write', 'fast']),
  name: 'cf.del',
  summary: 'Deletes an element from a cuckoo filter.',
  complexity: 'O(k), where k is the number of filters.',
  arity: 3,
  keys: DELETE_KEY,
  write: (txn, args) => boolean(edited(txn, args[1]!, 'Not found', (filter) => filter.delete(args[2]!))),
} as const satisfies WriteRow;

const compact = {
  ...commonOf('cuckoo', '1.0.0', ['write']),
  name: 'cf.compact',
  summary: 'Moves the elements of a cuckoo filter into as few filters as hold them.',
  complexity: 'O(n), where n is the number of places in all filters.',
  arity: 2,
  keys: CHANGE_KEY,
  write(txn, args) {
    edited(txn, args[1]!, 'Cuckoo filter was not found', (filter) => filter.compact(true));
    return OK;
  },
} as const satisfies WriteRow;

function headAt(view: View, key: Buffer): CuckooHead {
  checkThere(view, key, KIND);
  return cuckooOf(view.sparseBytes(key, KIND).head!);
}

const info = {
  ...READS,
  name: 'cf.info',
  summary: 'Returns information about a cuckoo filter.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    const head = headAt(view, args[1]!);
    const figures: readonly (readonly [string, number])[] = [
      ['Size', cuckooBytes(head)],
      ['Number of buckets', head.buckets],
      ['Number of filters', head.filters],
      ['Number of items inserted', head.elements],
      ['Number of items deleted', head.deleted],
      ['Bucket size', head.bucketSize],
      ['Expansion rate', head.growth],
      ['Max iterations', head.moves],
    ];
    return map(figures.map(([name, value]) => [simple(name), integer(value)]));
  },
} as const satisfies ReadRow;

const debug = {
  ...READS,
  name: 'cf.debug',
  summary: 'Returns what a cuckoo filter is made of.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    const { bucketSize, buckets, elements, deleted, filters, moves, growth } = headAt(view, args[1]!);
    return bulk(
      `bktsize:${bucketSize} buckets:${buckets} items:${elements} deletes:${deleted} filters:${filters} max_iterations:${moves} expansion:${growth}`,
    );
  },
} as const satisfies ReadRow;

const scandump = {
  ...READS,
  name: 'cf.scandump',
  summary: 'Begins an incremental save of a cuckoo filter, or goes on with it.',
  complexity: 'O(n), where n is the capacity.',
  arity: 3,
  keys: READ_KEY,
  read(view, args) {
    const at = wholeArgument(args[2], 'Invalid position');
    if (at < 0) throw new CommandError('Invalid position');
    const head = headAt(view, args[1]!);
    const from = at - 1;
    if (head.elements === 0 || from >= bytesOf(head)) return array([integer(0), NULL]);
    const value = view.sparseBytes(args[1]!, KIND);
    if (at === 0) return array([integer(1), bulk(value.head!)]);
    const to = Math.min(endOfFilter(head, from), from + CHUNK_BYTES);
    return array([integer(to + 1), bulk(value.slice(from, to))]);
  },
} as const satisfies ReadRow;

/** Where the filter ends that the place is in. */
function endOfFilter(head: CuckooHead, place: number): number {
  let filters = 1;
  while (bytesOf({ ...head, filters }) <= place) filters++;
  return bytesOf({ ...head, filters });
}

const loadchunk = {
  ...CHANGES,
  name: 'cf.loadchunk',
  summary: 'Restores a cuckoo filter that was saved with CF.SCANDUMP.',
  complexity: 'O(n), where n is the capacity.',
  arity: 4,
  keys: CHANGE_KEY,
  validate(args: Args) {
    if (wholeArgument(args[2], 'Invalid position') === 0) throw new CommandError('Invalid position');
  },
  write(txn, args) {
    const [, key, cursor, data] = args as [Buffer, Buffer, Buffer, Buffer];
    const behind = wholeArgument(cursor, 'Invalid position');
    const isThere = checkKind(txn, key, KIND);
    const value = txn.editSparseBytes(key, KIND);
    if (behind === 1) {
      if (isThere) throw new CommandError('ERR item exists');
      if (data.length !== HEAD_BYTES) throw new CommandError('Invalid header');
      if (!isSound(cuckooOf(data))) throw new CommandError("Couldn't create filter!");
      value.save(data, bytesOf(cuckooOf(data)));
      return OK;
    }
    if (!isThere) throw new CommandError(NOT_FOUND);
    const from = behind - data.length - 1;
    const head = cuckooOf(value.head!);
    const fits =
      data.length > 0 && from >= 0 && from < bytesOf(head) && from + data.length <= endOfFilter(head, from);
    if (!fits) throw new CommandError("Couldn't load chunk!");
    value.write(from, data);
    value.save(value.head!);
    return OK;
  },
} as const satisfies WriteRow;

export const cuckooRows = [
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
