/**
 * t-digest commands (TDIGEST.*), compatible with Redis 8.
 *
 * A t-digest estimates quantiles and ranks over any number of observations, using a few kilobytes.
 */

import { array, double, integer, map, OK, type Reply, simple } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { maxOf } from '../../util/lists.js';
import { isKeyword } from '../core/arguments.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { countedKeys, INSERT_KEY, keyAt, keys, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import {
  checkArity,
  commonSpecFields,
  doubleArgument,
  existsAsKind,
  numberArgument,
  requireKey,
} from './arguments.js';
import {
  addCentroids,
  CENTROID_BYTES,
  cdf,
  centroidCapacity,
  decodeTDigestHeader,
  emptyTDigest,
  encodeCentroids,
  encodeTDigestHeader,
  type MergedTDigest,
  merged,
  mergeTDigests,
  quantile,
  type TDigestHeader,
  totalWeight,
  trimmedMeanOf,
} from './tdigest.js';
import { compressionMax, tdigestMemoryUsage } from './tdigest-serialization.js';

const KIND = 'TDIS-TYPE';
const NO_SUCH_KEY = 'ERR T-Digest: key does not exist';
const DEFAULT_COMPRESSION = 100;

const WRITE_SPEC = commonSpecFields('tdigest', '2.4.0', ['write', 'denyoom']);
const READ_SPEC = commonSpecFields('tdigest', '2.4.0', ['readonly']);

function parseCompression(bytes: Buffer | undefined): number {
  const compression = numberArgument(bytes, 'ERR T-Digest: error parsing compression parameter');
  if (compression <= 0)
    throw new CommandError('ERR T-Digest: compression parameter needs to be a positive integer');
  if (compression > compressionMax)
    throw new CommandError(`ERR T-Digest: allocation failed: compression may be at most ${compressionMax}`);
  return compression;
}

function parseCreateOptions(args: Args): number {
  checkArity(args.length === 2 || args.length === 4, 'tdigest.create');
  if (args.length === 2) return DEFAULT_COMPRESSION;
  if (!isKeyword(args[2]!, 'compression')) throw new CommandError('ERR T-Digest: wrong keyword');
  return parseCompression(args[3]);
}

const create = {
  ...WRITE_SPEC,
  name: 'tdigest.create',
  summary: 'Creates a t-digest.',
  complexity: 'O(1)',
  arity: -2,
  keys: INSERT_KEY,
  validate: (args: Args) => void parseCreateOptions(args),
  write(txn, args) {
    const key = args[1]!;
    if (existsAsKind(txn, key, KIND)) throw new CommandError('ERR T-Digest: key already exists');
    const compression = parseCreateOptions(args);
    const length = CENTROID_BYTES * centroidCapacity(compression);
    txn.editSparseBytes(key, KIND).save(encodeTDigestHeader(emptyTDigest(compression)), length);
    return OK;
  },
} as const satisfies WriteCommand;

const reset = {
  ...WRITE_SPEC,
  name: 'tdigest.reset',
  summary: 'Resets a t-digest, removing all observations.',
  complexity: 'O(1)',
  arity: 2,
  keys: UPDATE_KEY,
  write(txn, args) {
    requireKey(txn, args[1]!, KIND, NO_SUCH_KEY);
    const value = txn.editSparseBytes(args[1]!, KIND);
    value.save(encodeTDigestHeader(emptyTDigest(decodeTDigestHeader(value.head!).compression)));
    return OK;
  },
} as const satisfies WriteCommand;

function parseObservations(args: Args): readonly number[] {
  return args.slice(2).map((bytes) => {
    const value = doubleArgument(bytes, 'ERR T-Digest: error parsing val parameter');
    if (!Number.isFinite(value))
      throw new CommandError('ERR T-Digest: val parameter needs to be a finite number');
    return value;
  });
}

const add = {
  ...WRITE_SPEC,
  name: 'tdigest.add',
  summary: 'Adds one or more observations to a t-digest.',
  complexity: 'O(n), where n is the number of observations.',
  arity: -3,
  keys: UPDATE_KEY,
  validate: (args: Args) => void parseObservations(args),
  write(txn, args) {
    requireKey(txn, args[1]!, KIND, NO_SUCH_KEY);
    const value = txn.editSparseBytes(args[1]!, KIND);
    const added = parseObservations(args).map((mean) => ({ mean, weight: 1 }));
    const head = addCentroids(decodeTDigestHeader(value.head!), value, added, txn.featureLevel);
    value.save(encodeTDigestHeader(checkOverflow(head)));
    return OK;
  },
} as const satisfies WriteCommand;

/** Redis counts the total weight in a signed 64-bit integer. */
const WEIGHT_MAX = 2 ** 63;

function checkOverflow(head: TDigestHeader): TDigestHeader {
  if (!(totalWeight(head) < WEIGHT_MAX)) throw new CommandError('ERR T-Digest: overflow detected');
  return head;
}

interface MergeOptions {
  readonly sources: readonly Buffer[];
  readonly compression: number | undefined;
  readonly overrides: boolean;
}

function parseMergeOptions(args: Args): MergeOptions {
  const count = numberArgument(args[2], 'ERR T-Digest: error parsing numkeys');
  if (count <= 0) throw new CommandError('ERR T-Digest: numkeys needs to be a positive integer');
  checkArity(count <= args.length - 3, 'tdigest.merge');
  const sources = args.slice(3, 3 + count);
  let compression: number | undefined;
  let overrides = false;
  for (let at = 3 + count; at < args.length; at++) {
    if (isKeyword(args[at]!, 'override')) overrides = true;
    else if (isKeyword(args[at]!, 'compression')) {
      checkArity(++at < args.length, 'tdigest.merge');
      compression = parseCompression(args[at]);
    } else throw new CommandError('ERR T-Digest: wrong keyword');
  }
  return { sources, compression, overrides };
}

function readTDigest(view: View, key: Buffer): MergedTDigest {
  requireKey(view, key, KIND, NO_SUCH_KEY);
  const value = view.sparseBytes(key, KIND);
  return merged(decodeTDigestHeader(value.head!), value, view.featureLevel);
}

const merge = {
  ...WRITE_SPEC,
  name: 'tdigest.merge',
  summary: "Merges one or more t-digests into another one. Creates the destination if it doesn't exist.",
  complexity: 'O(n * k), where n is the number of t-digests and k is the number of centroids in each.',
  arity: -4,
  keys: keys(keyAt(1, 'RW', 'update'), countedKeys(2, ['RO', 'access'])),
  validate: (args: Args) => void parseMergeOptions(args),
  write(txn, args) {
    const key = args[1]!;
    const { sources, compression, overrides } = parseMergeOptions(args);
    txn.prefetch([key, ...sources]);
    const before = existsAsKind(txn, key, KIND) ? readTDigest(txn, key) : undefined;
    const digests = sources.map((source) => readTDigest(txn, source));
    const largest = maxOf(digests.map(({ head }) => head.compression));
    const destination = overrides ? undefined : before;
    const result = mergeTDigests(
      destination === undefined ? digests : [destination, ...digests],
      compression ?? destination?.head.compression ?? largest,
      txn.featureLevel,
    );
    txn.delete(key);
    const value = txn.editSparseBytes(key, KIND);
    value.write(0, encodeCentroids(result.centroids));
    value.save(
      encodeTDigestHeader(checkOverflow(result.head)),
      CENTROID_BYTES * centroidCapacity(result.head.compression),
    );
    return OK;
  },
} as const satisfies WriteCommand;

function extremeCommand(name: 'min' | 'max', which: 'lowest' | 'highest'): ReadCommand {
  return {
    ...READ_SPEC,
    name: `tdigest.${name}`,
    summary: `Returns the ${which} observation of a t-digest.`,
    complexity: 'O(1)',
    arity: 2,
    keys: READ_KEY,
    read(view, args) {
      requireKey(view, args[1]!, KIND, NO_SUCH_KEY);
      const head = decodeTDigestHeader(view.sparseBytes(args[1]!, KIND).head!);
      return double(totalWeight(head) > 0 ? head[which] : Number.NaN);
    },
  };
}

interface Query {
  readonly name: string;
  readonly summary: string;
  parse(bytes: Buffer): number;
  evaluate(digest: MergedTDigest, value: number): Reply;
}

/** Builds a command that returns one result for each argument. */
function queryCommand({ name, summary, parse, evaluate }: Query): ReadCommand {
  return {
    ...READ_SPEC,
    name: `tdigest.${name}`,
    summary,
    complexity: 'O(n * k), where n is the number of arguments and k is the number of centroids.',
    arity: -3,
    keys: READ_KEY,
    validate: (args: Args) => void args.slice(2).map(parse),
    read(view, args) {
      const digest = readTDigest(view, args[1]!);
      return array(args.slice(2).map((bytes) => evaluate(digest, parse(bytes))));
    },
  };
}

function parseQuantile(bytes: Buffer): number {
  const value = doubleArgument(bytes, 'ERR T-Digest: error parsing quantile');
  if (value < 0 || value > 1) throw new CommandError('ERR T-Digest: quantile should be in [0,1]');
  return value;
}

function parseRank(bytes: Buffer): number {
  const value = numberArgument(bytes, 'ERR T-Digest: error parsing rank');
  if (value < 0) throw new CommandError('ERR T-Digest: rank needs to be non negative');
  return value;
}

const parseValue = (bytes: Buffer): number => doubleArgument(bytes, 'ERR T-Digest: error parsing value');

/**
 * Returns the number of observations below `value` (above it if `isFromTop`), counting half of those equal to
 * it. Returns -1 if the value comes before all observations, and -2 if the t-digest is empty.
 */
function rankOfValue(digest: MergedTDigest, value: number, isFromTop: boolean): number {
  const size = totalWeight(digest.head);
  if (size === 0) return -2;
  if (value < digest.head.lowest) return isFromTop ? size : -1;
  if (value > digest.head.highest) return isFromTop ? -1 : size;
  const below = cdf(digest, value) * size;
  return isFromTop ? Math.round(size - Math.round(below)) : Math.ceil(below - 0.5);
}

function valueOfRank(digest: MergedTDigest, rank: number, isFromTop: boolean): number {
  const { head } = digest;
  const size = totalWeight(head);
  if (size === 0) return Number.NaN;
  if (rank === 0) return isFromTop ? head.highest : head.lowest;
  if (rank >= size) return isFromTop ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  return quantile(digest, (isFromTop ? size - rank - 1 : rank) / size);
}

const queries: readonly Query[] = [
  {
    name: 'quantile',
    summary: 'Returns the estimated value at each given quantile.',
    parse: parseQuantile,
    evaluate: (digest, value) => double(quantile(digest, value)),
  },
  {
    name: 'cdf',
    summary: 'Returns the estimated fraction of observations below each given value.',
    parse: (bytes) => doubleArgument(bytes, 'ERR T-Digest: error parsing cdf'),
    evaluate: (digest, value) => double(cdf(digest, value)),
  },
  {
    name: 'rank',
    summary: 'Returns the estimated number of observations below each given value.',
    parse: parseValue,
    evaluate: (digest, value) => integer(rankOfValue(digest, value, false)),
  },
  {
    name: 'revrank',
    summary: 'Returns the estimated number of observations above each given value.',
    parse: parseValue,
    evaluate: (digest, value) => integer(rankOfValue(digest, value, true)),
  },
  {
    name: 'byrank',
    summary: 'Returns the estimated value at each given rank.',
    parse: parseRank,
    evaluate: (digest, value) => double(valueOfRank(digest, value, false)),
  },
  {
    name: 'byrevrank',
    summary: 'Returns the estimated value at each given rank, counting from the highest.',
    parse: parseRank,
    evaluate: (digest, value) => double(valueOfRank(digest, value, true)),
  },
];

function parseTrimBounds(args: Args): readonly [low: number, high: number] {
  const low = doubleArgument(args[2]!, 'ERR T-Digest: error parsing low_cut_percentile');
  const high = doubleArgument(args[3]!, 'ERR T-Digest: error parsing high_cut_percentile');
  if (low < 0 || low > 1 || high < 0 || high > 1)
    throw new CommandError('ERR T-Digest: low_cut_percentile and high_cut_percentile should be in [0,1]');
  if (low >= high)
    throw new CommandError('ERR T-Digest: low_cut_percentile should be lower than high_cut_percentile');
  return [low, high];
}

const trimmedMean = {
  ...READ_SPEC,
  name: 'tdigest.trimmed_mean',
  summary: 'Returns the estimated mean of the observations between two quantiles.',
  complexity: 'O(k), where k is the number of centroids.',
  arity: 4,
  keys: READ_KEY,
  validate: (args: Args) => void parseTrimBounds(args),
  read: (view, args) => double(trimmedMeanOf(readTDigest(view, args[1]!), ...parseTrimBounds(args))),
} as const satisfies ReadCommand;

const info = {
  ...READ_SPEC,
  name: 'tdigest.info',
  summary: 'Returns information about a t-digest.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    requireKey(view, args[1]!, KIND, NO_SUCH_KEY);
    const head = decodeTDigestHeader(view.sparseBytes(args[1]!, KIND).head!);
    const stats: readonly (readonly [string, number])[] = [
      ['Compression', head.compression],
      ['Capacity', centroidCapacity(head.compression)],
      ['Merged nodes', head.merged],
      ['Unmerged nodes', head.waiting],
      ['Merged weight', head.mergedWeight],
      ['Unmerged weight', head.waitingWeight],
      ['Observations', totalWeight(head)],
      ['Total compressions', head.merges],
      ['Memory usage', tdigestMemoryUsage(head.compression)],
    ];
    return map(stats.map(([name, value]) => [simple(name), integer(value)]));
  },
} as const satisfies ReadCommand;

export const tdigestCommands = [
  create,
  reset,
  add,
  merge,
  extremeCommand('min', 'lowest'),
  extremeCommand('max', 'highest'),
  ...queries.map(queryCommand),
  trimmedMean,
  info,
] as const;
