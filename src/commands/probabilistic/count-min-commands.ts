/**
 * Count-min sketches: CMS.*, as Redis 8 has them.
 *
 * How often elements came, a little too high at most, in a table of counters: an element has one in each row, and its lowest counts.
 */
import { array, error, integer, map, OK, type Reply, simple } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { INT64_MAX, INT64_MIN, integerArgument, isWord } from '../core/arguments.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { countedKeys, INSERT_KEY, keyAt, keys, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { murmur32 } from '../util/murmur.js';
import { checkArity, checkThere, commonOf, doubleArgument, wholeArgument } from './arguments.js';
import {
  COUNTER_BYTES,
  type CountMinHead,
  countersBytes,
  countMinOf,
  encodeCountMin,
} from './count-min-serialization.js';
import { logarithm } from './logarithm.js';
import { sketchBytesMax, tooLarge } from './size-limits.js';

const KIND = 'CMSk-TYPE';
const MISSING = 'CMS: key does not exist';
const COUNTER_MAX = 0xffffffff;

const CHANGES = commonOf('cms', '2.0.0', ['write', 'denyoom']);
const READS = commonOf('cms', '2.0.0', ['readonly']);

type Size = Pick<CountMinHead, 'width' | 'depth'>;

function create(txn: Txn, key: Buffer, size: Size): Reply {
  if (txn.get(key) !== undefined) throw new CommandError('CMS: key already exists');
  txn.editSparseBytes(key, KIND).save(encodeCountMin({ ...size, count: 0n }), countersBytes(size));
  return OK;
}

function checkedSize(size: Size): Size {
  if (countersBytes(size) > sketchBytesMax)
    throw tooLarge('CMS: Insufficient memory to create the key', sketchBytesMax);
  return size;
}

function givenSize(args: Args): Size {
  const width = wholeArgument(args[2], 'CMS: invalid width');
  if (width < 1) throw new CommandError('CMS: invalid width');
  const depth = wholeArgument(args[3], 'CMS: invalid depth');
  if (depth < 1) throw new CommandError('CMS: invalid depth');
  return checkedSize({ width, depth });
}

const initbydim = {
  ...CHANGES,
  name: 'cms.initbydim',
  summary: 'Creates a count-min sketch of so many counters.',
  complexity: 'O(1)',
  arity: 4,
  keys: INSERT_KEY,
  validate: (args: Args) => void givenSize(args),
  write: (txn, args) => create(txn, args[1]!, givenSize(args)),
} as const satisfies WriteRow;

function sizeForErrors(args: Args): Size {
  const share = (bytes: Buffer, message: string): number => {
    const value = doubleArgument(bytes, message);
    if (value <= 0 || value >= 1) throw new CommandError(message);
    return value;
  };
  const tooHigh = share(args[2]!, 'CMS: invalid overestimation value');
  const chance = share(args[3]!, 'CMS: invalid prob value');
  // Redis computes these logarithms in 32 bits.
  const tenth = (value: number): number => Math.fround(logarithm(Math.fround(value)) / Math.LN10);
  const depth = Math.ceil(Math.fround(tenth(chance) / tenth(0.5)));
  if (depth < 1) throw new CommandError('CMS: invalid init arguments');
  return checkedSize({ width: Math.ceil(2 / tooHigh), depth });
}

const initbyprob = {
  ...CHANGES,
  name: 'cms.initbyprob',
  summary: 'Creates a count-min sketch that errs so much with such a probability.',
  complexity: 'O(1)',
  arity: 4,
  keys: INSERT_KEY,
  validate: (args: Args) => void sizeForErrors(args),
  write: (txn, args) => create(txn, args[1]!, sizeForErrors(args)),
} as const satisfies WriteRow;

/** Where the element's counters begin, one in each row. */
function placesOf({ width, depth }: Size, element: Buffer): number[] {
  return Array.from(
    { length: depth },
    (_, row) => COUNTER_BYTES * (row * width + (murmur32(element, row) % width)),
  );
}

function counterAt(bytes: { at(place: number): number }, place: number): number {
  let value = 0;
  for (let i = COUNTER_BYTES - 1; i >= 0; i--) value = value * 256 + bytes.at(place + i);
  return value;
}

function incrementAt(bytes: Buffer): bigint {
  const value = BigInt(integerArgument(bytes, 'CMS: Cannot parse number'));
  if (value < 0) throw new CommandError('CMS: Number cannot be negative');
  return value;
}

const incrby = {
  ...CHANGES,
  name: 'cms.incrby',
  summary: 'Increases the counts of one or more elements.',
  complexity: 'O(n), where n is the number of elements.',
  arity: -4,
  keys: UPDATE_KEY,
  validate(args: Args) {
    checkArity(args.length % 2 === 0, 'cms.incrby');
    for (let at = 3; at < args.length; at += 2) incrementAt(args[at]!);
  },
  write(txn, args) {
    const key = args[1]!;
    checkThere(txn, key, KIND, MISSING);
    const bytes = txn.editSparseBytes(key, KIND);
    const head = countMinOf(bytes.head!);
    const counter = Buffer.alloc(COUNTER_BYTES);
    let { count } = head;
    const replies: Reply[] = [];
    for (let at = 2; at < args.length; at += 2) {
      const by = incrementAt(args[at + 1]!);
      const places = placesOf(head, args[at]!);
      bytes.prefetch(places);
      let lowest = COUNTER_MAX;
      for (const place of places) {
        const value = Math.min(COUNTER_MAX, counterAt(bytes, place) + Number(by));
        counter.writeUInt32LE(value);
        bytes.write(place, counter);
        lowest = Math.min(lowest, value);
      }
      count = BigInt.asUintN(64, count + by);
      replies.push(lowest === COUNTER_MAX ? error('CMS: INCRBY overflow') : integer(lowest));
    }
    bytes.save(encodeCountMin({ ...head, count }));
    return array(replies);
  },
} as const satisfies WriteRow;

const query = {
  ...READS,
  name: 'cms.query',
  summary: 'Returns the counts of one or more elements.',
  complexity: 'O(n), where n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read(view, args) {
    checkThere(view, args[1]!, KIND, MISSING);
    const bytes = view.sparseBytes(args[1]!, KIND);
    const head = countMinOf(bytes.head!);
    const counts = args.slice(2).map((element) => {
      const places = placesOf(head, element);
      bytes.prefetch(places);
      return integer(
        places.reduce((lowest, place) => Math.min(lowest, counterAt(bytes, place)), COUNTER_MAX),
      );
    });
    return array(counts);
  },
} as const satisfies ReadRow;

interface Source {
  readonly key: Buffer;
  readonly weight: bigint;
}

const WRONG_KEYS = 'CMS: wrong number of keys';

function sourcesOf(args: Args): readonly Source[] {
  const count = wholeArgument(args[2], 'CMS: invalid numkeys');
  if (count <= 0) throw new CommandError('CMS: Number of keys must be positive');
  const rest = args.slice(3);
  const weightsAt = rest.findIndex((word) => isWord(word, 'weights'));
  if (weightsAt === -1 && rest.length !== count) throw new CommandError(WRONG_KEYS);
  if (weightsAt !== -1 && (weightsAt !== count || rest.length !== 1 + 2 * count))
    throw new CommandError(`${WRONG_KEYS}/weights`);
  return rest.slice(0, count).map((key, i) => {
    const weight = weightsAt === -1 ? undefined : rest[weightsAt + 1 + i]!;
    return {
      key,
      weight: weight === undefined ? 1n : BigInt(integerArgument(weight, 'CMS: invalid weight value')),
    };
  });
}

function sketchAt(view: View, key: Buffer): { readonly head: CountMinHead; readonly counters: Buffer } {
  checkThere(view, key, KIND, MISSING);
  const bytes = view.sparseBytes(key, KIND);
  return { head: countMinOf(bytes.head!), counters: bytes.slice(0, bytes.length) };
}

/** The sum of numbers with their weights; Redis' complaint where it, or a part of it, is beyond 64 bits, or the result out of range. */
function weighted(values: readonly bigint[], sources: readonly Source[], most: bigint): bigint {
  let sum = 0n;
  for (const [i, { weight }] of sources.entries()) {
    const part = values[i]! * weight;
    sum += part;
    if (isBeyond(part) || isBeyond(sum)) throw new CommandError(MERGE_OVERFLOW);
  }
  if (sum < 0 || sum > most) throw new CommandError(MERGE_OVERFLOW);
  return sum;
}

const MERGE_OVERFLOW = 'CMS: MERGE overflow';

function isBeyond(value: bigint): boolean {
  return value > INT64_MAX || value < INT64_MIN;
}

/** Weights beyond it leave the numbers that are exact without being big. */
const SMALL_WEIGHT = 2n ** 20n;

function mergedCounters(all: readonly Buffer[], sources: readonly Source[]): Buffer {
  const merged = Buffer.alloc(all[0]!.length);
  const areSmall = sources.every(({ weight }) => weight < SMALL_WEIGHT && weight > -SMALL_WEIGHT);
  const weights = sources.map(({ weight }) => Number(weight));
  const sumAt = (at: number): number =>
    areSmall
      ? all.reduce((sum, counters, i) => sum + counters.readUInt32LE(at) * weights[i]!, 0)
      : exactSum(all.map((counters) => counters.readUInt32LE(at)));
  const exactSum = (values: readonly number[]): number =>
    Number(weighted(values.map(BigInt), sources, BigInt(COUNTER_MAX)));
  for (let at = 0; at < merged.length; at += COUNTER_BYTES) {
    const sum = sumAt(at);
    if (sum < 0 || sum > COUNTER_MAX) throw new CommandError(MERGE_OVERFLOW);
    merged.writeUInt32LE(sum, at);
  }
  return merged;
}

const merge = {
  ...CHANGES,
  name: 'cms.merge',
  summary: 'Merges one or more sketches into another one.',
  complexity: 'O(n), where n is the number of sketches, and of counters in each.',
  arity: -4,
  keys: keys(keyAt(1, 'RW', 'update'), countedKeys(2, ['RO', 'access'])),
  validate: (args: Args) => void sourcesOf(args),
  write(txn, args) {
    const key = args[1]!;
    const sources = sourcesOf(args);
    txn.prefetch([key, ...sources.map((source) => source.key)]);
    checkThere(txn, key, KIND, MISSING);
    const { width, depth } = countMinOf(txn.sparseBytes(key, KIND).head!);
    const all = sources.map((source) => sketchAt(txn, source.key));
    if (all.some(({ head }) => head.width !== width || head.depth !== depth))
      throw new CommandError('CMS: width/depth is not equal');
    const merged = mergedCounters(
      all.map(({ counters }) => counters),
      sources,
    );
    const count = weighted(
      all.map(({ head }) => head.count),
      sources,
      INT64_MAX,
    );
    const bytes = txn.editSparseBytes(key, KIND);
    bytes.write(0, merged);
    bytes.save(encodeCountMin({ width, depth, count }));
    return OK;
  },
} as const satisfies WriteRow;

const info = {
  ...READS,
  name: 'cms.info',
  summary: 'Returns information about a sketch.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    checkThere(view, args[1]!, KIND, MISSING);
    const { width, depth, count } = countMinOf(view.sparseBytes(args[1]!, KIND).head!);
    const figures = { width, depth, count: BigInt.asIntN(64, count) };
    return map(Object.entries(figures).map(([name, value]) => [simple(name), integer(value)]));
  },
} as const satisfies ReadRow;

export const countMinRows = [initbydim, initbyprob, incrby, query, merge, info] as const;
