/**
 * Several sorted sets at once: ZINTER, ZUNION, ZDIFF, their STORE forms, ZINTERCARD.
 *
 * Plain sets may take part: their members score 1. Scores are added up from the smallest operand to the largest, those of one size in the
 * order given, so that every replica rounds alike.
 */
import { array, bulk, integer, pairs, type Reply } from '../../resp/reply.js';
import { keyOf, nameOf, scoreOfSortKey, sortKeyOf } from '../../slot/model/key-encoding.js';
import type { Fields, Pair, Txn, View } from '../../slot/model/txn.js';
import { storeSorted } from '../collections/store-result.js';
import { integerArgument, isWord } from '../core/arguments.js';
import { traits } from '../core/command-flags.js';
import { type Args, CommandError, type ReadRow, type WriteRow } from '../core/command-spec.js';
import { positiveOption } from '../core/count-arguments.js';
import { syntaxError, WRONG_TYPE } from '../core/errors.js';
import { countedKeys, keyAt, keys } from '../core/key-specs.js';
import { type Scored, scoreArgument } from './score.js';
import { scoreReply } from './zadd.js';

type Operation = 'inter' | 'union' | 'diff';

interface Operand {
  readonly members: Fields;
  /** False if every member scores 1. */
  readonly isSorted: boolean;
}

interface Weighed extends Operand {
  readonly weight: number;
}

type Scores = Map<string, number>;
type Aggregate = (left: number, right: number) => number;

const AGGREGATES = {
  sum: (left, right) => notNaN(left + right),
  min: (left, right) => (right < left ? right : left),
  max: (left, right) => (right > left ? right : left),
  // Every member scores 1, so the sum counts the sets that hold it.
  count: (left, right) => notNaN(left + right),
} as const satisfies Readonly<Record<string, Aggregate>>;

interface Options {
  readonly weights: readonly number[] | undefined;
  readonly aggregate: Aggregate;
  readonly withScores: boolean;
  readonly limit: number;
}

/** What the infinities leave of each other, and of a weight of zero. */
function notNaN(score: number): number {
  return Number.isNaN(score) ? 0 : score;
}

/** Where a row's arguments begin, and which options it takes. */
interface Form {
  readonly name: string;
  readonly operation: Operation;
  /** Place of the argument that counts the keys. */
  readonly countAt: 1 | 2;
  readonly form: 'read' | 'store' | 'count';
}

function countOf(args: Args, { name, countAt }: Form): number {
  const count = Number(integerArgument(args[countAt]!));
  if (count < 1) throw new CommandError(`ERR at least 1 input key is needed for '${name}' command`);
  if (count > args.length - countAt - 1) throw syntaxError();
  return count;
}

/** Redis looks at the keys' types before it reads the options. */
function operands(view: View, args: Args, form: Form): (Operand | undefined)[] {
  const first = form.countAt + 1;
  const names = args.slice(first, first + countOf(args, form));
  view.prefetch(form.form === 'store' ? [args[1]!, ...names] : names);
  const found = names.map((key) => {
    const record = view.get(key);
    if (record === undefined) return undefined;
    if (record.kind === 'zset') return { members: view.sorted(key).members, isSorted: true };
    if (record.kind === 'set') return { members: view.fields(key), isSorted: false };
    throw new CommandError(WRONG_TYPE);
  });
  if (form.operation === 'union') view.prefetchMembers(names);
  return found;
}

function optionsOf(args: Args, form: Form): Options {
  const count = countOf(args, form);
  const options = {
    weights: undefined as number[] | undefined,
    aggregate: AGGREGATES.sum as Aggregate,
    withScores: false,
    limit: 0,
  };
  const mixes = form.operation !== 'diff' && form.form !== 'count';
  for (let at = form.countAt + 1 + count; at < args.length; at++) {
    const word = args[at]!;
    const left = args.length - at - 1;
    if (mixes && left >= count && isWord(word, 'weights')) {
      options.weights = args.slice(at + 1, at + 1 + count).map(weightArgument);
      at += count;
    } else if (mixes && left >= 1 && isWord(word, 'aggregate')) {
      options.aggregate = aggregateNamed(args[++at]!);
    } else if (form.form === 'read' && isWord(word, 'withscores')) {
      options.withScores = true;
    } else if (form.form === 'count' && left >= 1 && isWord(word, 'limit')) {
      options.limit = positiveOption(args[++at]!, 'LIMIT');
    } else {
      throw syntaxError();
    }
  }
  return options;
}

/** The options are validated only when the command runs, after the keys' types, so this must not throw. */
function optionsLevel(args: Args, form: Form): number {
  const options = args.slice(form.countAt + 1 + countOf(args, form));
  const counts = options.some(
    (word, at) => at > 0 && isWord(word, 'count') && isWord(options[at - 1]!, 'aggregate'),
  );
  return counts ? 7 : 2;
}

function weightArgument(bytes: Buffer): number {
  return scoreArgument(bytes, 'ERR weight value is not a float');
}

function aggregateNamed(word: Buffer): Aggregate {
  const named = Object.entries(AGGREGATES).find(([name]) => isWord(word, name));
  if (named === undefined) throw syntaxError();
  return named[1];
}

function scoreOf({ isSorted }: Operand, value: Buffer): number {
  return isSorted ? scoreOfSortKey(value) : 1;
}

function scoresOf(operand: Operand, weight: number): Scores {
  const scores: Scores = new Map();
  for (const { key, value } of operand.members.all()) {
    scores.set(nameOf(key), notNaN(weight * scoreOf(operand, value)));
  }
  return scores;
}

/** Those that are there, the smallest first. */
function weighedOf(
  found: readonly (Operand | undefined)[],
  { weights, aggregate }: Options,
): readonly Weighed[] {
  const weighed = found.flatMap((operand, at): Weighed[] =>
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
  return weighed.sort((one, other) => one.members.count - other.members.count);
}

function compute(operation: Operation, found: readonly (Operand | undefined)[], options: Options): Scores {
  if (operation === 'diff') return difference(found);
  const weighed = weighedOf(found, options);
  if (operation === 'union') return union(weighed, options.aggregate);
  return weighed.length < found.length ? new Map() : intersection(weighed, options.aggregate);
}

/** All members of all operands, with their scores, as sorted sets keep them: names would have to be made, looked up and hashed for nothing. */
function* keptMembers(operands: readonly Weighed[]): Iterable<Pair> {
  for (const operand of operands) {
    const isAsKept = operand.isSorted && operand.weight === 1;
    for (const pair of operand.members.kept())
      yield isAsKept
        ? pair
        : { key: pair.key, value: sortKeyOf(notNaN(operand.weight * scoreOf(operand, pair.value))) };
  }
}

function union(operands: readonly Weighed[], aggregate: Aggregate): Scores {
  const scores: Scores = new Map();
  for (const operand of operands) {
    for (const { key, value } of operand.members.all()) {
      const name = nameOf(key);
      const score = notNaN(operand.weight * scoreOf(operand, value));
      const before = scores.get(name);
      scores.set(name, before === undefined ? score : aggregate(before, score));
    }
  }
  return scores;
}

function intersection([smallest, ...others]: readonly Weighed[], aggregate: Aggregate): Scores {
  let scores = scoresOf(smallest!, smallest!.weight);
  for (const operand of others) {
    const common: Scores = new Map();
    for (const [name, value] of valuesIn(operand, scores)) {
      if (value === undefined) continue;
      common.set(name, aggregate(scores.get(name)!, operand.weight * scoreOf(operand, value)));
    }
    scores = common;
  }
  return scores;
}

/** Scores are those of the first. */
function difference([first, ...others]: readonly (Operand | undefined)[]): Scores {
  const scores: Scores = first === undefined ? new Map() : scoresOf(first, 1);
  for (const operand of others) {
    if (operand === undefined) continue;
    if (operand.members.count <= scores.size) {
      for (const { key } of operand.members.all()) scores.delete(nameOf(key));
    } else {
      for (const [name, value] of valuesIn(operand, scores)) if (value !== undefined) scores.delete(name);
    }
  }
  return scores;
}

function valuesIn({ members }: Operand, scores: Scores): (readonly [string, Buffer | undefined])[] {
  const names = [...scores.keys()];
  const values = members.getAll(names.map(keyOf));
  return names.map((name, at) => [name, values[at]] as const);
}

/** Members sorted by score, then by name. */
function inOrder(scores: Scores): Scored[] {
  const order = [...scores].sort(([name, score], [otherName, otherScore]) =>
    score === otherScore ? (name < otherName ? -1 : 1) : score - otherScore,
  );
  return order.map(([name, score]) => ({ member: keyOf(name), score }));
}

const COST =
  'O(N*log(N)) with N being the number of elements in all sorted sets; an intersection only looks up in the larger ones.';

function readRow(operation: Operation, summary: string): ReadRow {
  const form: Form = { name: `z${operation}`, operation, countAt: 1, form: 'read' };
  return {
    name: form.name,
    summary: `Returns ${summary}`,
    since: '6.2.0',
    level: 2,
    group: 'sorted-set',
    complexity: COST,
    arity: -3,
    ...traits('sortedset', ['readonly']),
    keys: keys(countedKeys(1, ['RO', 'access'])),
    validate: (args) => void countOf(args, form),
    optionsLevel: (args) => optionsLevel(args, form),
    read(view, args): Reply {
      const found = operands(view, args, form);
      const options = optionsOf(args, form);
      const scored = inOrder(compute(operation, found, options));
      if (!options.withScores) return array(scored.map(({ member }) => bulk(member)));
      return pairs(scored.map(({ member, score }) => [bulk(member), scoreReply(score)] as const));
    },
  };
}

function storeRow(operation: Operation, since: string, summary: string): WriteRow {
  const form: Form = { name: `z${operation}store`, operation, countAt: 2, form: 'store' };
  return {
    name: form.name,
    summary: `Stores ${summary} in a key.`,
    since,
    level: 2,
    group: 'sorted-set',
    complexity: COST,
    arity: -4,
    ...traits('sortedset', ['write', 'denyoom']),
    keys: keys(keyAt(1, 'OW', 'update'), countedKeys(2, ['RO', 'access'])),
    validate: (args) => void countOf(args, form),
    optionsLevel: (args) => optionsLevel(args, form),
    write(txn, args) {
      const found = operands(txn, args, form);
      const options = optionsOf(args, form);
      if (operation === 'union')
        return integer(storeUnion(txn, args[1]!, weighedOf(found, options), options));
      const scores = compute(operation, found, options);
      // In whatever order: the sorted set has its own.
      const scored = [...scores].map(([name, score]) => ({ member: keyOf(name), score }));
      return integer(storeSorted(txn, args[1]!, scored));
    },
  };
}

function storeUnion(
  txn: Txn,
  key: Buffer,
  operands: readonly Weighed[],
  { aggregate }: Pick<Options, 'aggregate'>,
): number {
  // Whole before it is stored: the key may be one of the operands.
  const members = [...keptMembers(operands)];
  txn.delete(key);
  if (members.length === 0) return 0;
  const join = (earlier: Buffer, later: Buffer): Buffer =>
    sortKeyOf(aggregate(scoreOfSortKey(earlier), scoreOfSortKey(later)));
  return txn.editSorted(key).putKept(members, join);
}

const CARD: Form = { name: 'zintercard', operation: 'inter', countAt: 1, form: 'count' };

const zintercard = {
  name: 'zintercard',
  summary: 'Returns the number of members of the intersect of multiple sorted sets.',
  since: '7.0.0',
  level: 2,
  group: 'sorted-set',
  complexity: COST,
  arity: -3,
  ...traits('sortedset', ['readonly']),
  keys: keys(countedKeys(1, ['RO', 'access'])),
  validate: (args: Args) => void countOf(args, CARD),
  read(view, args) {
    const found = operands(view, args, CARD);
    const options = optionsOf(args, CARD);
    const { size } = compute('inter', found, options);
    return integer(options.limit === 0 ? size : Math.min(size, options.limit));
  },
} as const satisfies ReadRow;

export const sortedSetAlgebraRows = [
  readRow('inter', 'the intersect of multiple sorted sets.'),
  storeRow('inter', '2.0.0', 'the intersect of multiple sorted sets'),
  zintercard,
  readRow('union', 'the union of multiple sorted sets.'),
  storeRow('union', '2.0.0', 'the union of multiple sorted sets'),
  readRow('diff', 'the difference between multiple sorted sets.'),
  storeRow('diff', '6.2.0', 'the difference of multiple sorted sets'),
] as const;
