/**
 * t-digests: TDIGEST.*, as Redis 8 has them.
 *
 * Quantiles and ranks of any number of observations, in a few kilobytes.
 */

import { array, double, integer, map, OK, type Reply, simple } from '../../resp/reply.js';
import type { View } from '../../slot/model/txn.js';
import { maxOf } from '../../util/lists.js';
import { isWord } from '../core/arguments.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { countedKeys, INSERT_KEY, keyAt, keys, READ_KEY, UPDATE_KEY } from '../core/key-specs.js';
import { checkArity, checkKind, checkThere, commonOf, doubleArgument, wholeArgument } from './arguments.js';
import {
  addTo,
  CENTROID_BYTES,
  capacityOf,
  combined,
  type DigestHead,
  digestOf,
  emptyDigest,
  encodeCentroids,
  encodeDigest,
  type Merged,
  meanBetween,
  merged,
  shareBelow,
  sizeOf,
  valueAt,
} from './tdigest.js';
import { compressionMax, digestBytes } from './tdigest-serialization.js';

const KIND = 'TDIS-TYPE';
const MISSING = 'ERR T-Digest: key does not exist';
const COMPRESSION = 100;

const CHANGES = commonOf('tdigest', '2.4.0', ['write', 'denyoom']);
const READS = commonOf('tdigest', '2.4.0', ['readonly']);

function compressionAt(bytes: Buffer | undefined): number {
  const compression = wholeArgument(bytes, 'ERR T-Digest: error parsing compression parameter');
  if (compression <= 0)
    throw new CommandError('ERR T-Digest: compression parameter needs to be a positive integer');
  if (compression > compressionMax)
    throw new CommandError(`ERR T-Digest: allocation failed: compression may be at most ${compressionMax}`);
  return compression;
}

function givenCompression(args: Args): number {
  checkArity(args.length === 2 || args.length === 4, 'tdigest.create');
  if (args.length === 2) return COMPRESSION;
  if (!isWord(args[2]!, 'compression')) throw new CommandError('ERR T-Digest: wrong keyword');
  return compressionAt(args[3]);
}

const create = {
  ...CHANGES,
  name: 'tdigest.create',
  summary: 'Creates a t-digest.',
  complexity: 'O(1)',
  arity: -2,
  keys: INSERT_KEY,
  validate: (args: Args) => void givenCompression(args),
  write(txn, args) {
    const key = args[1]!;
    if (checkKind(txn, key, KIND)) throw new CommandError('ERR T-Digest: key already exists');
    const compression = givenCompression(args);
    const length = CENTROID_BYTES * capacityOf(compression);
    txn.editSparseBytes(key, KIND).save(encodeDigest(emptyDigest(compression)), length);
    return OK;
  },
} as const satisfies WriteRow;

const reset = {
  ...CHANGES,
  name: 'tdigest.reset',
  summary: 'Empties a t-digest.',
  complexity: 'O(1)',
  arity: 2,
  keys: UPDATE_KEY,
  write(txn, args) {
    checkThere(txn, args[1]!, KIND, MISSING);
    const value = txn.editSparseBytes(args[1]!, KIND);
    value.save(encodeDigest(emptyDigest(digestOf(value.head!).compression)));
    return OK;
  },
} as const satisfies WriteRow;

function observations(args: Args): readonly number[] {
  return args.slice(2).map((bytes) => {
    const value = doubleArgument(bytes, 'ERR T-Digest: error parsing val parameter');
    if (!Number.isFinite(value))
      throw new CommandError('ERR T-Digest: val parameter needs to be a finite number');
    return value;
  });
}

const add = {
  ...CHANGES,
  name: 'tdigest.add',
  summary: 'Adds one or more observations to a t-digest.',
  complexity: 'O(n), where n is the number of observations.',
  arity: -3,
  keys: UPDATE_KEY,
  validate: (args: Args) => void observations(args),
  write(txn, args) {
    checkThere(txn, args[1]!, KIND, MISSING);
    const value = txn.editSparseBytes(args[1]!, KIND);
    const added = observations(args).map((mean) => ({ mean, weight: 1 }));
    value.save(encodeDigest(checked(addTo(digestOf(value.head!), value, added))));
    return OK;
  },
} as const satisfies WriteRow;

/** What Redis counts in 64 bits. */
const WEIGHT_MAX = 2 ** 63;

function checked(head: DigestHead): DigestHead {
  if (!(sizeOf(head) < WEIGHT_MAX)) throw new CommandError('ERR T-Digest: overflow detected');
  return head;
}

interface Merging {
  readonly sources: readonly Buffer[];
  readonly compression: number | undefined;
  readonly overrides: boolean;
}

function mergingOf(args: Args): Merging {
  const count = wholeArgument(args[2], 'ERR T-Digest: error parsing numkeys');
  if (count <= 0) throw new CommandError('ERR T-Digest: numkeys needs to be a positive integer');
  checkArity(count <= args.length - 3, 'tdigest.merge');
  const sources = args.slice(3, 3 + count);
  let compression: number | undefined;
  let overrides = false;
  for (let at = 3 + count; at < args.length; at++) {
    if (isWord(args[at]!, 'override')) overrides = true;
    else if (isWord(args[at]!, 'compression')) {
      checkArity(++at < args.length, 'tdigest.merge');
      compression = compressionAt(args[at]);
    } else throw new CommandError('ERR T-Digest: wrong keyword');
  }
  return { sources, compression, overrides };
}

function digestAt(view: View, key: Buffer): Merged {
  checkThere(view, key, KIND, MISSING);
  const value = view.sparseBytes(key, KIND);
  return merged(digestOf(value.head!), value);
}

const merge = {
  ...CHANGES,
  name: 'tdigest.merge',
  summary: 'Merges one or more t-digests into another one, which need not be there.',
  complexity: 'O(n * k), where n is the number of t-digests and k that of their centroids.',
  arity: -4,
  keys: keys(keyAt(1, 'RW', 'update'), countedKeys(2, ['RO', 'access'])),
  validate: (args: Args) => void mergingOf(args),
  write(txn, args) {
    const key = args[1]!;
    const { sources, compression, overrides } = mergingOf(args);
    txn.prefetch([key, ...sources]);
    const before = checkKind(txn, key, KIND) ? digestAt(txn, key) : undefined;
    const digests = sources.map((source) => digestAt(txn, source));
    const largest = maxOf(digests.map(({ head }) => head.compression));
    const own = overrides ? undefined : before;
    const whole = combined(
      own === undefined ? digests : [own, ...digests],
      compression ?? own?.head.compression ?? largest,
    );
    txn.delete(key);
    const value = txn.editSparseBytes(key, KIND);
    value.write(0, encodeCentroids(whole.centroids));
    value.save(encodeDigest(checked(whole.head)), CENTROID_BYTES * capacityOf(whole.head.compression));
    return OK;
  },
} as const satisfies WriteRow;

function endRow(name: 'min' | 'max', which: 'lowest' | 'highest'): ReadRow {
  return {
    ...READS,
    name: `tdigest.${name}`,
    summary: `Returns the ${which} observation of a t-digest.`,
    complexity: 'O(1)',
    arity: 2,
    keys: READ_KEY,
    read(view, args) {
      checkThere(view, args[1]!, KIND, MISSING);
      const head = digestOf(view.sparseBytes(args[1]!, KIND).head!);
      return double(sizeOf(head) > 0 ? head[which] : Number.NaN);
    },
  };
}

interface Question {
  readonly name: string;
  readonly summary: string;
  parse(bytes: Buffer): number;
  answer(digest: Merged, value: number): Reply;
}

/** One answer for each argument. */
function questionRow({ name, summary, parse, answer }: Question): ReadRow {
  return {
    ...READS,
    name: `tdigest.${name}`,
    summary,
    complexity: 'O(n * k), where n is the number of arguments and k that of centroids.',
    arity: -3,
    keys: READ_KEY,
    validate: (args: Args) => void args.slice(2).map(parse),
    read(view, args) {
      const digest = digestAt(view, args[1]!);
      return array(args.slice(2).map((bytes) => answer(digest, parse(bytes))));
    },
  };
}

function share(bytes: Buffer): number {
  const value = doubleArgument(bytes, 'ERR T-Digest: error parsing quantile');
  if (value < 0 || value > 1) throw new CommandError('ERR T-Digest: quantile should be in [0,1]');
  return value;
}

function rank(bytes: Buffer): number {
  const value = wholeArgument(bytes, 'ERR T-Digest: error parsing rank');
  if (value < 0) throw new CommandError('ERR T-Digest: rank needs to be non negative');
  return value;
}

const observation = (bytes: Buffer): number => doubleArgument(bytes, 'ERR T-Digest: error parsing value');

/** How many observations are lower (`isFromTop`: higher), half of those that are equal included; -1 before all, -2 where there are none. */
function rankOf(digest: Merged, value: number, isFromTop: boolean): number {
  const size = sizeOf(digest.head);
  if (size === 0) return -2;
  if (value < digest.head.lowest) return isFromTop ? size : -1;
  if (value > digest.head.highest) return isFromTop ? -1 : size;
  const below = shareBelow(digest, value) * size;
  return isFromTop ? Math.round(size - Math.round(below)) : Math.ceil(below - 0.5);
}

function valueOfRank(digest: Merged, wanted: number, isFromTop: boolean): number {
  const { head } = digest;
  const size = sizeOf(head);
  if (size === 0) return Number.NaN;
  if (wanted === 0) return isFromTop ? head.highest : head.lowest;
  if (wanted >= size) return isFromTop ? Number.NEGATIVE_INFINITY : Number.POSITIVE_INFINITY;
  return valueAt(digest, (isFromTop ? size - wanted - 1 : wanted) / size);
}

const questions: readonly Question[] = [
  {
    name: 'quantile',
    summary: 'Returns the values below which these shares of all observations lie.',
    parse: share,
    answer: (digest, value) => double(valueAt(digest, value)),
  },
  {
    name: 'cdf',
    summary: 'Returns the shares of all observations that lie below these values.',
    parse: (bytes) => doubleArgument(bytes, 'ERR T-Digest: error parsing cdf'),
    answer: (digest, value) => double(shareBelow(digest, value)),
  },
  {
    name: 'rank',
    summary: 'Returns how many observations lie below these values.',
    parse: observation,
    answer: (digest, value) => integer(rankOf(digest, value, false)),
  },
  {
    name: 'revrank',
    summary: 'Returns how many observations lie above these values.',
    parse: observation,
    answer: (digest, value) => integer(rankOf(digest, value, true)),
  },
  {
    name: 'byrank',
    summary: 'Returns the values that have these ranks.',
    parse: rank,
    answer: (digest, value) => double(valueOfRank(digest, value, false)),
  },
  {
    name: 'byrevrank',
    summary: 'Returns the values that have these ranks, counted from the highest.',
    parse: rank,
    answer: (digest, value) => double(valueOfRank(digest, value, true)),
  },
];

function cutsOf(args: Args): readonly [low: number, high: number] {
  const low = doubleArgument(args[2]!, 'ERR T-Digest: error parsing low_cut_percentile');
  const high = doubleArgument(args[3]!, 'ERR T-Digest: error parsing high_cut_percentile');
  if (low < 0 || low > 1 || high < 0 || high > 1)
    throw new CommandError('ERR T-Digest: low_cut_percentile and high_cut_percentile should be in [0,1]');
  if (low >= high)
    throw new CommandError('ERR T-Digest: low_cut_percentile should be lower than high_cut_percentile');
  return [low, high];
}

const trimmedMean = {
  ...READS,
  name: 'tdigest.trimmed_mean',
  summary: 'Returns the mean of all observations but the lowest and the highest.',
  complexity: 'O(k), where k is the number of centroids.',
  arity: 4,
  keys: READ_KEY,
  validate: (args: Args) => void cutsOf(args),
  read: (view, args) => double(meanBetween(digestAt(view, args[1]!), ...cutsOf(args))),
} as const satisfies ReadRow;

const info = {
  ...READS,
  name: 'tdigest.info',
  summary: 'Returns information about a t-digest.',
  complexity: 'O(1)',
  arity: 2,
  keys: READ_KEY,
  read(view, args) {
    checkThere(view, args[1]!, KIND, MISSING);
    const head = digestOf(view.sparseBytes(args[1]!, KIND).head!);
    const figures: readonly (readonly [string, number])[] = [
      ['Compression', head.compression],
      ['Capacity', capacityOf(head.compression)],
      ['Merged nodes', head.merged],
      ['Unmerged nodes', head.waiting],
      ['Merged weight', head.mergedWeight],
      ['Unmerged weight', head.waitingWeight],
      ['Observations', sizeOf(head)],
      ['Total compressions', head.merges],
      ['Memory usage', digestBytes(head.compression)],
    ];
    return map(figures.map(([name, value]) => [simple(name), integer(value)]));
  },
} as const satisfies ReadRow;

export const digestRows = [
  create,
  reset,
  add,
  merge,
  endRow('min', 'lowest'),
  endRow('max', 'highest'),
  ...questions.map(questionRow),
  trimmedMean,
  info,
] as const;
