/**
 * Count-min sketch commands (CMS.*), compatible with Redis 8.
 *
 * A count-min sketch estimates how often each element has occurred, and never underestimates. It is a table
 * of counters in which each element maps to one counter per row. The estimate is the smallest of those
 * counters.
 */
import { array, error, integer, map, OK, type Reply, simple } from '../../resp/reply.js';
import type { Txn, View } from '../../slot/model/txn.js';
import { INT64_MAX, INT64_MIN, integerArgument, isKeyword } from '../core/arguments.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { countedKeys, INSERT_KEY, keyAt, keys, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { murmur32 } from '../util/murmur.js';
import { checkArity, commonSpecFields, doubleArgument, numberArgument, requireKey } from './arguments.js';
import {
  COUNTER_BYTES,
  type CountMinHeader,
  countersBytes,
  decodeCountMinHeader,
  encodeCountMinHeader,
} from './count-min-serialization.js';
import { logarithm } from './logarithm.js';
import { sketchBytesMax, tooLarge } from './size-limits.js';

const KIND = 'CMSk-TYPE';
const NO_SUCH_KEY = 'CMS: key does not exist';
const COUNTER_MAX = 0xffffffff;

const WRITE_SPEC = commonSpecFields('cms', '2.0.0', ['write', 'denyoom']);
const READ_SPEC = commonSpecFields('cms', '2.0.0', ['readonly']);

type Size = Pick<CountMinHeader, 'width' | 'depth'>;

function create(txn: Txn, key: Buffer, size: Size): Reply {
  if (txn.get(key) !== undefined) throw new CommandError('CMS: key already exists');
  txn.editSparseBytes(key, KIND).save(encodeCountMinHeader({ ...size, count: 0n }), countersBytes(size));
  return OK;
}

function checkedSize(size: Size): Size {
  if (countersBytes(size) > sketchBytesMax)
    throw tooLarge('CMS: Insufficient memory to create the key', sketchBytesMax);
  return size;
}

function parseDimensions(args: Args): Size {
  const width = numberArgument(args[2], 'CMS: invalid width');
  if (width < 1) throw new CommandError('CMS: invalid width');
  const depth = numberArgument(args[3], 'CMS: invalid depth');
  if (depth < 1) throw new CommandError('CMS: invalid depth');
  return checkedSize({ width, depth });
}

const initbydim = {
  ...WRITE_SPEC,
  name: 'cms.initbydim',
  summary: 'Creates a count-min sketch with the given width and depth.',
  complexity: 'O(1)',
  arity: 4,
  keys: INSERT_KEY,
  validate: (args: Args) => void parseDimensions(args),
  write: (txn, args) => create(txn, args[1]!, parseDimensions(args)),
} as const satisfies WriteCommand;

function sizeFromTolerances(args: Args): Size {
  const parseFraction = (bytes: Buffer, message: string): number => {
    const value = doubleArgument(bytes, message);
    if (value <= 0 || value >= 1) throw new CommandError(message);
    return value;
  };
  const overestimation = parseFraction(args[2]!, 'CMS: invalid overestimation value');
  const probability = parseFraction(args[3]!, 'CMS: invalid prob value');
  // Redis computes these logarithms in single precision.
  const log10 = (value: number): number => Math.fround(logarithm(Math.fround(value)) / Math.LN10);
  const depth = Math.ceil(Math.fround(log10(probability) / log10(0.5)));
  if (depth < 1) throw new CommandError('CMS: invalid init arguments');
  return checkedSize({ width: Math.ceil(2 / overestimation), depth });
}

const initbyprob = {
  ...WRITE_SPEC,
  name: 'cms.initbyprob',
  summary: 'Creates a count-min sketch with the given error rate and probability.',
  complexity: 'O(1)',
  arity: 4,
  keys: INSERT_KEY,
  validate: (args: Args) => void sizeFromTolerances(args),
  write: (txn, args) => create(txn, args[1]!, sizeFromTolerances(args)),
} as const satisfies WriteCommand;

/** Returns the byte offsets of an element's counters, one per row. */
function counterOffsets({ width, depth }: Size, element: Buffer): number[] {
  return Array.from(
    { length: depth },
    (_, row) => COUNTER_BYTES * (row * width + (murmur32(element, row) % width)),
  );
}

function readCounter(bytes: { at(offset: number): number }, offset: number): number {
  let value = 0;
  for (let i = COUNTER_BYTES - 1; i >= 0; i--) value = value * 256 + bytes.at(offset + i);
  return value;
}

function parseIncrement(bytes: Buffer): bigint {
  const value = BigInt(integerArgument(bytes, 'CMS: Cannot parse number'));
  if (value < 0) throw new CommandError('CMS: Number cannot be negative');
  return value;
}

const incrby = {
  ...WRITE_SPEC,
  name: 'cms.incrby',
  summary: 'Increases the counts of one or more elements.',
  complexity: 'O(n), where n is the number of elements.',
  arity: -4,
  keys: UPDATE_KEY,
  validate(args: Args) {
    checkArity(args.length % 2 === 0, 'cms.incrby');
    for (let at = 3; at < args.length; at += 2) parseIncrement(args[at]!);
  },
  write(txn, args) {
    const key = args[1]!;
    requireKey(txn, key, KIND, NO_SUCH_KEY);
    const bytes = txn.editSparseBytes(key, KIND);
    const head = decodeCountMinHeader(bytes.head!);
    const counter = Buffer.alloc(COUNTER_BYTES);
    let { count } = head;
    const replies: Reply[] = [];
    for (let at = 2; at < args.length; at += 2) {
      const increment = parseIncrement(args[at + 1]!);
      const offsets = counterOffsets(head, args[at]!);
      bytes.expect(() => offsets);
      let lowest = COUNTER_MAX;
      for (const offset of offsets) {
        const value = Math.min(COUNTER_MAX, readCounter(bytes, offset) + Number(increment));
        counter.writeUInt32LE(value);
        bytes.write(offset, counter);
        lowest = Math.min(lowest, value);
      }
      count = BigInt.asUintN(64, count + increment);
      replies.push(lowest === COUNTER_MAX ? error('CMS: INCRBY overflow') : integer(lowest));
    }
    bytes.save(encodeCountMinHeader({ ...head, count }));
    return array(replies);
  },
} as const satisfies WriteCommand;

const query = {
  ...READ_SPEC,
  name: 'cms.query',
  summary: 'Returns the counts of one or more elements.',
  complexity: 'O(n), where n is the number of elements.',
  arity: -3,
  keys: READ_KEY,
  read(view, args) {
    requireKey(view, args[1]!, KIND, NO_SUCH_KEY);
    const bytes = view.sparseBytes(args[1]!, KIND);
    const head = decodeCountMinHeader(bytes.head!);
    const counts = args.slice(2).map((element) => {
      const offsets = counterOffsets(head, element);
      bytes.expect(() => offsets);
      return integer(
        offsets.reduce((lowest, offset) => Math.min(lowest, readCounter(bytes, offset)), COUNTER_MAX),
      );
    });
    return array(counts);
  },
} as const satisfies ReadCommand;

interface Source {
  readonly key: Buffer;
  readonly weight: bigint;
}

const WRONG_KEYS = 'CMS: wrong number of keys';

function parseSources(args: Args): readonly Source[] {
  const count = numberArgument(args[2], 'CMS: invalid numkeys');
  if (count <= 0) throw new CommandError('CMS: Number of keys must be positive');
  const remaining = args.slice(3);
  const weightsAt = remaining.findIndex((arg) => isKeyword(arg, 'weights'));
  if (weightsAt === -1 && remaining.length !== count) throw new CommandError(WRONG_KEYS);
  if (weightsAt !== -1 && (weightsAt !== count || remaining.length !== 1 + 2 * count))
    throw new CommandError(`${WRONG_KEYS}/weights`);
  return remaining.slice(0, count).map((key, i) => {
    const weight = weightsAt === -1 ? undefined : remaining[weightsAt + 1 + i]!;
    return {
      key,
      weight: weight === undefined ? 1n : BigInt(integerArgument(weight, 'CMS: invalid weight value')),
    };
  });
}

function readSketch(view: View, key: Buffer): { readonly head: CountMinHeader; readonly counters: Buffer } {
  requireKey(view, key, KIND, NO_SUCH_KEY);
  const bytes = view.sparseBytes(key, KIND);
  return { head: decodeCountMinHeader(bytes.head!), counters: bytes.slice(0, bytes.length) };
}

/**
 * Returns the weighted sum of `values`. Throws Redis' overflow error if a product or partial sum exceeds 64
 * bits, or if the result is not between 0 and `max`.
 */
function weightedSum(values: readonly bigint[], sources: readonly Source[], max: bigint): bigint {
  let sum = 0n;
  for (const [i, { weight }] of sources.entries()) {
    const product = values[i]! * weight;
    sum += product;
    if (exceedsInt64(product) || exceedsInt64(sum)) throw new CommandError(MERGE_OVERFLOW);
  }
  if (sum < 0 || sum > max) throw new CommandError(MERGE_OVERFLOW);
  return sum;
}

const MERGE_OVERFLOW = 'CMS: MERGE overflow';

function exceedsInt64(value: bigint): boolean {
  return value > INT64_MAX || value < INT64_MIN;
}

/** With weights below this limit, products are exact as doubles and BigInt is not needed. */
const SMALL_WEIGHT = 2n ** 20n;

function mergeCounters(sketches: readonly Buffer[], sources: readonly Source[]): Buffer {
  const merged = Buffer.alloc(sketches[0]!.length);
  const areSmall = sources.every(({ weight }) => weight < SMALL_WEIGHT && weight > -SMALL_WEIGHT);
  const weights = sources.map(({ weight }) => Number(weight));
  const sumAt = (at: number): number =>
    areSmall
      ? sketches.reduce((sum, counters, i) => sum + counters.readUInt32LE(at) * weights[i]!, 0)
      : exactSum(sketches.map((counters) => counters.readUInt32LE(at)));
  const exactSum = (values: readonly number[]): number =>
    Number(weightedSum(values.map(BigInt), sources, BigInt(COUNTER_MAX)));
  for (let at = 0; at < merged.length; at += COUNTER_BYTES) {
    const sum = sumAt(at);
    if (sum < 0 || sum > COUNTER_MAX) throw new CommandError(MERGE_OVERFLOW);
    merged.writeUInt32LE(sum, at);
  }
  return merged;
}

const merge = {
  ...WRITE_SPEC,
  name: 'cms.merge',
  summary: 'Merges one or more sketches into another one.',
  complexity: 'O(n), where n is the total number of counters in all sketches.',
  arity: -4,
  keys: keys(keyAt(1, 'RW', 'update'), countedKeys(2, ['RO', 'access'])),
  validate: (args: Args) => void parseSources(args),
  write(txn, args) {
    const key = args[1]!;
    const sources = parseSources(args);
    txn.prefetch([key, ...sources.map((source) => source.key)]);
    requireKey(txn, key, KIND, NO_SUCH_KEY);
    const { width, depth } = decodeCountMinHeader(txn.sparseBytes(key, KIND).head!);
    const sketches = sources.map((source) => readSketch(txn, source.key));
    if (sketches.some(({ head }) => head.width !== width || head.depth !== depth))
      throw new CommandError('CMS: width/depth is not equal');
    const merged = mergeCounters(
      sketches.map(({ counters }) => counters),
      sources,
    );
    const count = weightedSum(
      sketches.map(({ head }) => head.count),
      sources,
      INT64_MAX,
    );
    const bytes = txn.editSparseBytes(key, KIND);
    bytes.write(0, merged);
    bytes.save(encodeCountMinHeader({ width, depth, count }));
    return OK;
  },
} as const satisfies WriteCommand;

const info = {
  ...READ_SPEC,
  name: 'cms.info',
  summary: 'Returns information about a sketch.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    requireKey(view, args[1]!, KIND, NO_SUCH_KEY);
    const { width, depth, count } = decodeCountMinHeader(view.sparseBytes(args[1]!, KIND).head!);
    const stats = { width, depth, count: BigInt.asIntN(64, count) };
    return map(Object.entries(stats).map(([name, value]) => [simple(name), integer(value)]));
  },
} as const satisfies ReadCommand;

export const countMinCommands = [initbydim, initbyprob, incrby, query, merge, info] as const;
