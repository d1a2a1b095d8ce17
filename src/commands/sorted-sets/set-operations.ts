/**
 * Commands on several sorted sets: ZINTER, ZUNION, ZDIFF, their STORE variants, and ZINTERCARD.
 *
 * An operand can also be a plain set, whose members have a score of 1. Scores are summed from the smallest
 * operand to the largest, with ties in argument order, so that every replica rounds identically.
 */
import { array, bulk, integer, pairs, type Reply } from '../../resp/reply.js';
import {
  decodeSortableScore,
  encodeSortableScore,
  fromKeyName,
  toKeyName,
} from '../../slot/model/key-encoding.js';
import type { Fields, Pair, Txn, View } from '../../slot/model/txn.js';
import { storeSortedSet } from '../collections/store-result.js';
import { integerArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { parseNonNegativeOption } from '../core/count-arguments.js';
import { syntaxError, WRONG_TYPE } from '../core/errors.js';
import { countedKeys, keyAt, keys } from '../core/key-specs.js';
import { type ScoredMember, scoreArgument } from './score.js';
import { scoreReply } from './zadd.js';

type Operation = 'inter' | 'union' | 'diff';

interface Operand {
  readonly members: Fields;
  /** False if every member has a score of 1. */
  readonly isSorted: boolean;
}

interface WeightedOperand extends Operand {
  readonly weight: number;
}

type Scores = Map<string, number>;
type Aggregate = (left: number, right: number) => number;

const AGGREGATES = {
  sum: (left, right) => nanToZero(left + right),
  min: (left, right) => (right < left ? right : left),
  max: (left, right) => (right > left ? right : left),
  // Every member has a score of 1, so the sum is the number of sets that contain it.
  count: (left, right) => nanToZero(left + right),
} as const satisfies Readonly<Record<string, Aggregate>>;

interface Options {
  readonly weights: readonly number[] | undefined;
  readonly aggregate: Aggregate;
  readonly withScores: boolean;
  readonly limit: number;
}

/**
 * Replaces NaN with 0. NaN results from adding opposite infinities, or from an infinite score with a weight
 * of zero.
 */
function nanToZero(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}

/** Describes a command's syntax: where its keys start and which options it accepts. */
interface CommandForm {
  readonly name: string;
  readonly operation: Operation;
  /** The index of the `numkeys` argument. */
  readonly numKeysIndex: 1 | 2;
  readonly form: 'read' | 'store' | 'count';
}

function parseKeyCount(args: Args, { name, numKeysIndex }: CommandForm): number {
  const count = Number(integerArgument(args[numKeysIndex]!));
  if (count < 1) throw new CommandError(`ERR at least 1 input key is needed for '${name}' command`);
  if (count > args.length - numKeysIndex - 1) throw syntaxError();
  return count;
}

/** Opens the source keys. Redis checks their types before it parses the options. */
function openOperands(view: View, args: Args, form: CommandForm): (Operand | undefined)[] {
  const first = form.numKeysIndex + 1;
  const names = args.slice(first, first + parseKeyCount(args, form));
  view.prefetch(form.form === 'store' ? [args[1]!, ...names] : names);
  const inputs = names.map((key) => {
    const record = view.get(key);
    if (record === undefined) return undefined;
    if (record.kind === 'zset') return { members: view.sorted(key).members, isSorted: true };
    if (record.kind === 'set') return { members: view.fields(key), isSorted: false };
    throw new CommandError(WRONG_TYPE);
  });
  if (form.operation === 'union') view.prefetchMembers(names);
  return inputs;
}

function parseOptions(args: Args, form: CommandForm): Options {
  const count = parseKeyCount(args, form);
  const options = {
    weights: undefined as number[] | undefined,
    aggregate: AGGREGATES.sum as Aggregate,
    withScores: false,
    limit: 0,
  };
  const acceptsWeights = form.operation !== 'diff' && form.form !== 'count';
  for (let at = form.numKeysIndex + 1 + count; at < args.length; at++) {
    const keyword = args[at]!;
    const remaining = args.length - at - 1;
    if (acceptsWeights && remaining >= count && isKeyword(keyword, 'weights')) {
      options.weights = args.slice(at + 1, at + 1 + count).map(weightArgument);
      at += count;
    } else if (acceptsWeights && remaining >= 1 && isKeyword(keyword, 'aggregate')) {
      options.aggregate = parseAggregate(args[++at]!);
    } else if (form.form === 'read' && isKeyword(keyword, 'withscores')) {
      options.withScores = true;
    } else if (form.form === 'count' && remaining >= 1 && isKeyword(keyword, 'limit')) {
      options.limit = parseNonNegativeOption(args[++at]!, 'LIMIT');
    } else {
      throw syntaxError();
    }
  }
  return options;
}

/**
 * Returns the feature level that the options require. Must not throw on invalid options, because they are
 * validated only when the command runs, after the keys' types.
 */
function optionsLevel(args: Args, form: CommandForm): number {
  const options = args.slice(form.numKeysIndex + 1 + parseKeyCount(args, form));
  const usesCountAggregate = options.some(
    (keyword, at) => at > 0 && isKeyword(keyword, 'count') && isKeyword(options[at - 1]!, 'aggregate'),
  );
  return usesCountAggregate ? 7 : 2;
}

function weightArgument(bytes: Buffer): number {
  return scoreArgument(bytes, 'ERR weight value is not a float');
}

function parseAggregate(keyword: Buffer): Aggregate {
  const named = Object.entries(AGGREGATES).find(([name]) => isKeyword(keyword, name));
  if (named === undefined) throw syntaxError();
  return named[1];
}

function memberScore({ isSorted }: Operand, value: Buffer): number {
  return isSorted ? decodeSortableScore(value) : 1;
}

function weightedScores(operand: Operand, weight: number): Scores {
  const scores: Scores = new Map();
  for (const { key, value } of operand.members.all()) {
    scores.set(toKeyName(key), nanToZero(weight * memberScore(operand, value)));
  }
  return scores;
}

/** Returns the existing operands with their weights, smallest first. */
function applyWeights(
  inputs: readonly (Operand | undefined)[],
  { weights, aggregate }: Options,
): readonly WeightedOperand[] {
  const weighted = inputs.flatMap((operand, at): WeightedOperand[] =>
    operand === undefined
      ? []
      : [
          {
            ...operand,
            isSorted: operand.isSorted && aggregate !== AGGREGATES.count,
            weight: weights?.[at] ?? 1,
          },
        ],
  );
  return weighted.sort((a, b) => a.members.count - b.members.count);
}

function compute(operation: Operation, inputs: readonly (Operand | undefined)[], options: Options): Scores {
  if (operation === 'diff') return difference(inputs);
  const weighted = applyWeights(inputs, options);
  if (operation === 'union') return union(weighted, options.aggregate);
  return weighted.length < inputs.length ? new Map() : intersection(weighted, options.aggregate);
}

/**
 * Yields the members of all operands with their weighted scores, in stored form. This avoids decoding,
 * looking up and rehashing each name.
 */
function* storedMembers(weighted: readonly WeightedOperand[]): Iterable<Pair> {
  for (const operand of weighted) {
    const isUnchanged = operand.isSorted && operand.weight === 1;
    for (const pair of operand.members.storedPairs())
      yield isUnchanged
        ? pair
        : {
            key: pair.key,
            value: encodeSortableScore(nanToZero(operand.weight * memberScore(operand, pair.value))),
          };
  }
}

function union(weighted: readonly WeightedOperand[], aggregate: Aggregate): Scores {
  const scores: Scores = new Map();
  for (const operand of weighted) {
    for (const { key, value } of operand.members.all()) {
      const name = toKeyName(key);
      const score = nanToZero(operand.weight * memberScore(operand, value));
      const before = scores.get(name);
      scores.set(name, before === undefined ? score : aggregate(before, score));
    }
  }
  return scores;
}

function intersection([smallest, ...others]: readonly WeightedOperand[], aggregate: Aggregate): Scores {
  let scores = weightedScores(smallest!, smallest!.weight);
  for (const operand of others) {
    const common: Scores = new Map();
    for (const [name, value] of lookupMembers(operand, scores)) {
      if (value === undefined) continue;
      common.set(name, aggregate(scores.get(name)!, operand.weight * memberScore(operand, value)));
    }
    scores = common;
  }
  return scores;
}

/** Computes the difference. Members keep their scores from the first operand. */
function difference([first, ...others]: readonly (Operand | undefined)[]): Scores {
  const scores: Scores = first === undefined ? new Map() : weightedScores(first, 1);
  for (const operand of others) {
    if (operand === undefined) continue;
    if (operand.members.count <= scores.size) {
      for (const { key } of operand.members.all()) scores.delete(toKeyName(key));
    } else {
      for (const [name, value] of lookupMembers(operand, scores))
        if (value !== undefined) scores.delete(name);
    }
  }
  return scores;
}

function lookupMembers({ members }: Operand, scores: Scores): (readonly [string, Buffer | undefined])[] {
  const names = [...scores.keys()];
  const values = members.getAll(names.map(fromKeyName));
  return names.map((name, at) => [name, values[at]] as const);
}

/** Returns the members sorted by score and then by name. */
function sortByScore(scores: Scores): ScoredMember[] {
  const order = [...scores].sort(([name, score], [otherName, otherScore]) =>
    score === otherScore ? (name < otherName ? -1 : 1) : score - otherScore,
  );
  return order.map(([name, score]) => ({ member: fromKeyName(name), score }));
}

const COMPLEXITY =
  'O(N*log(N)) with N being the number of elements in all sorted sets. An intersection iterates only over the smallest one.';

function readCommand(operation: Operation, summary: string): ReadCommand {
  const form: CommandForm = { name: `z${operation}`, operation, numKeysIndex: 1, form: 'read' };
  return {
    name: form.name,
    summary: `Returns ${summary}`,
    since: '6.2.0',
    level: 2,
    group: 'sorted-set',
    complexity: COMPLEXITY,
    arity: -3,
    ...flagsAndCategories('sortedset', ['readonly']),
    keys: keys(countedKeys(1, ['RO', 'access'])),
    validate: (args) => void parseKeyCount(args, form),
    optionsLevel: (args) => optionsLevel(args, form),
    read(view, args): Reply {
      const inputs = openOperands(view, args, form);
      const options = parseOptions(args, form);
      const scored = sortByScore(compute(operation, inputs, options));
      if (!options.withScores) return array(scored.map(({ member }) => bulk(member)));
      return pairs(scored.map(({ member, score }) => [bulk(member), scoreReply(score)] as const));
    },
  };
}

function storeCommand(operation: Operation, since: string, summary: string): WriteCommand {
  const form: CommandForm = { name: `z${operation}store`, operation, numKeysIndex: 2, form: 'store' };
  return {
    name: form.name,
    summary: `Stores ${summary} in a key.`,
    since,
    level: 2,
    group: 'sorted-set',
    complexity: COMPLEXITY,
    arity: -4,
    ...flagsAndCategories('sortedset', ['write', 'denyoom']),
    keys: keys(keyAt(1, 'OW', 'update'), countedKeys(2, ['RO', 'access'])),
    validate: (args) => void parseKeyCount(args, form),
    optionsLevel: (args) => optionsLevel(args, form),
    write(txn, args) {
      const inputs = openOperands(txn, args, form);
      const options = parseOptions(args, form);
      if (operation === 'union')
        return integer(storeUnion(txn, args[1]!, applyWeights(inputs, options), options));
      const scores = compute(operation, inputs, options);
      // The order does not matter, because the destination sorts its members.
      const scored = [...scores].map(([name, score]) => ({ member: fromKeyName(name), score }));
      return integer(storeSortedSet(txn, args[1]!, scored));
    },
  };
}

function storeUnion(
  txn: Txn,
  key: Buffer,
  weighted: readonly WeightedOperand[],
  { aggregate }: Pick<Options, 'aggregate'>,
): number {
  // Read all members before writing, because the destination may be one of the operands.
  const members = [...storedMembers(weighted)];
  txn.delete(key);
  if (members.length === 0) return 0;
  const join = (earlier: Buffer, later: Buffer): Buffer =>
    encodeSortableScore(aggregate(decodeSortableScore(earlier), decodeSortableScore(later)));
  return txn.editSorted(key).putStored(members, join);
}

const INTERCARD_FORM: CommandForm = {
  name: 'zintercard',
  operation: 'inter',
  numKeysIndex: 1,
  form: 'count',
};

const zintercard = {
  name: 'zintercard',
  summary: 'Returns the number of members in the intersection of multiple sorted sets.',
  since: '7.0.0',
  level: 2,
  group: 'sorted-set',
  complexity: COMPLEXITY,
  arity: -3,
  ...flagsAndCategories('sortedset', ['readonly']),
  keys: keys(countedKeys(1, ['RO', 'access'])),
  validate: (args: Args) => void parseKeyCount(args, INTERCARD_FORM),
  read(view, args) {
    const inputs = openOperands(view, args, INTERCARD_FORM);
    const options = parseOptions(args, INTERCARD_FORM);
    const { size } = compute('inter', inputs, options);
    return integer(options.limit === 0 ? size : Math.min(size, options.limit));
  },
} as const satisfies ReadCommand;

export const sortedSetOperationCommands = [
  readCommand('inter', 'the intersection of multiple sorted sets.'),
  storeCommand('inter', '2.0.0', 'the intersection of multiple sorted sets'),
  zintercard,
  readCommand('union', 'the union of multiple sorted sets.'),
  storeCommand('union', '2.0.0', 'the union of multiple sorted sets'),
  readCommand('diff', 'the difference between multiple sorted sets.'),
  storeCommand('diff', '6.2.0', 'the difference of multiple sorted sets'),
] as const;
