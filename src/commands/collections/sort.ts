/**
 * SORT and SORT_RO, which sort a list, set or sorted set by its elements or by values stored in other keys.
 *
 * A pattern names those other keys: in `weight_*` the star is replaced with the element, and `user_*->age`
 * refers to a hash field. The keys are read from the slot of the sorted key, so in a table with several slots
 * a pattern needs a hash tag before its star. Ties are ordered by the elements' bytes. Text is compared
 * bytewise, as in the C locale.
 */
import { array, bulk, integer, NULL, type Reply } from '../../resp/reply.js';
import type { Direction, View } from '../../slot/model/txn.js';
import { indexArgument, isKeyword } from '../core/arguments.js';
import { flagsAndCategories } from '../core/command-flags.js';
import { type Args, CommandError, type ReadCommand, type WriteCommand } from '../core/command-spec.js';
import { syntaxError, WRONG_TYPE } from '../core/errors.js';
import { type KeyPosition, KeySpecs, keyAt, unknownKeys } from '../core/key-specs.js';
import { decodeScoredMember, scoreArgument } from '../sorted-sets/score.js';
import { stringRecordBytes } from '../strings/value.js';
import { elementsInRange, type RankRange } from './collection.js';
import { storeList } from './store-result.js';

const STAR = 42;
const NOT_A_SCORE = "ERR One or more scores can't be converted into double";

interface SortOptions {
  readonly descending: boolean;
  readonly alpha: boolean;
  readonly limit: { readonly start: number; readonly count: number };
  readonly by: Buffer | undefined;
  readonly get: readonly Buffer[];
  readonly store: Buffer | undefined;
}

function parseSortOptions(args: Args, mayStore: boolean): SortOptions {
  let options: SortOptions = {
    descending: false,
    alpha: false,
    limit: { start: 0, count: -1 },
    by: undefined,
    get: [],
    store: undefined,
  };
  for (let at = 2; at < args.length; at++) {
    const keyword = args[at]!;
    const next = args[at + 1];
    if (isKeyword(keyword, 'asc')) options = { ...options, descending: false };
    else if (isKeyword(keyword, 'desc')) options = { ...options, descending: true };
    else if (isKeyword(keyword, 'alpha')) options = { ...options, alpha: true };
    else if (next === undefined) throw syntaxError();
    else if (isKeyword(keyword, 'limit') && at + 2 < args.length) {
      options = { ...options, limit: { start: indexArgument(next), count: indexArgument(args[at + 2]!) } };
      at += 2;
    } else {
      options = withPattern(keyword, next, options, mayStore);
      at++;
    }
  }
  return options;
}

function withPattern(keyword: Buffer, next: Buffer, options: SortOptions, mayStore: boolean): SortOptions {
  if (isKeyword(keyword, 'by')) return { ...options, by: next };
  if (isKeyword(keyword, 'get')) return { ...options, get: [...options.get, next] };
  if (mayStore && isKeyword(keyword, 'store')) return { ...options, store: next };
  throw syntaxError();
}

/** A BY or GET pattern, which maps each element to a key or to a hash field. */
class KeyPattern {
  private readonly before: Buffer;
  private readonly after: Buffer;
  private readonly field: Buffer | undefined;

  constructor(text: Buffer) {
    const star = text.indexOf(STAR);
    const arrow = text.indexOf('->', star + 1);
    const hasField = arrow >= 0 && arrow + 2 < text.length;
    this.before = text.subarray(0, star);
    this.after = text.subarray(star + 1, hasField ? arrow : text.length);
    this.field = hasField ? text.subarray(arrow + 2) : undefined;
  }

  /** Returns the value for each element. The keys are loaded in one batch. */
  valuesFor(view: View, elements: readonly Buffer[]): (Buffer | undefined)[] {
    const keys = elements.map((element) => this.keyFor(element));
    view.prefetch(keys);
    const { field } = this;
    if (field === undefined) return stringValues(view, keys);
    return keys.map((key) => (view.get(key)?.kind === 'hash' ? view.fields(key).get(field) : undefined));
  }

  private keyFor(element: Buffer): Buffer {
    const { before, after } = this;
    const key = Buffer.allocUnsafe(before.length + element.length + after.length);
    key.set(before);
    key.set(element, before.length);
    if (after.length > 0) key.set(after, before.length + element.length);
    return key;
  }
}

/** Returns the strings at `keys`. Each key is looked up once, unless its value is stored in pages. */
function stringValues(view: View, keys: readonly Buffer[]): (Buffer | undefined)[] {
  const pagedKeys: Buffer[] = [];
  const records = keys.map((key) => {
    const record = view.get(key);
    if (record?.kind !== 'string') return undefined;
    if (!Buffer.isBuffer(record.value)) pagedKeys.push(key);
    return record;
  });
  view.prefetchTexts(pagedKeys);
  return records.map((record, at) => record && stringRecordBytes(view, keys[at]!, record));
}

/**
 * Returns the value that `pattern` selects for each element. `#` selects the element itself, and a pattern
 * without a star selects nothing.
 */
function lookupByPattern(
  view: View,
  pattern: Buffer,
  elements: readonly Buffer[],
): readonly (Buffer | undefined)[] {
  if (pattern.length === 1 && pattern[0] === 35) return elements;
  if (!pattern.includes(STAR)) return elements.map(() => undefined);
  return new KeyPattern(pattern).valuesFor(view, elements);
}

interface Source {
  readonly kind: 'list' | 'set' | 'zset';
  readonly count: number;
  /** Returns elements by rank in the value's natural order. Sets are unordered and ignore `direction`. */
  elements(range: RankRange, direction: Direction): Buffer[];
}

const EMPTY_SOURCE: Source = { kind: 'list', count: 0, elements: () => [] };

function openSource(view: View, key: Buffer): Source {
  const record = view.get(key);
  switch (record?.kind) {
    case undefined:
      return EMPTY_SOURCE;
    case 'list': {
      const items = view.items(key);
      const elements: Source['elements'] = (range, direction) => [
        ...elementsInRange(items, range, direction),
      ];
      return { kind: 'list', count: items.count, elements };
    }
    case 'set': {
      const members = view.fields(key);
      const elements: Source['elements'] = ({ from, to }) =>
        [...members.all()].slice(from, to).map((pair) => pair.key);
      return { kind: 'set', count: members.count, elements };
    }
    case 'zset': {
      const { scores } = view.sorted(key);
      const elements: Source['elements'] = (range, direction) =>
        [...elementsInRange(scores, range, direction)].map((pair) => decodeScoredMember(pair.key).member);
      return { kind: 'zset', count: scores.count, elements };
    }
    default:
      throw new CommandError(WRONG_TYPE);
  }
}

function selectElements(view: View, args: Args, options: SortOptions): Buffer[] {
  const source = openSource(view, args[1]!);
  const { from, to } = limitRange(source.count, options);
  const isConstant = options.by !== undefined && !options.by.includes(STAR);
  // The order of a set is arbitrary and must not affect a stored result, so the set is sorted alphabetically.
  const forceAlpha = isConstant && source.kind === 'set' && options.store !== undefined;
  if (!isConstant || forceAlpha) return sortElements(view, source, options, forceAlpha).slice(from, to);
  // No sorting is needed, so only the requested range is read.
  if (!options.descending || source.kind === 'set') return source.elements({ from, to }, 'up');
  return source.elements({ from: source.count - to, to: source.count - from }, 'down');
}

function limitRange(count: number, { limit }: SortOptions): RankRange {
  const from = Math.min(count, Math.max(0, limit.start));
  return { from, to: limit.count < 0 ? count : Math.min(count, from + limit.count) };
}

function sortElements(view: View, source: Source, options: SortOptions, forceAlpha: boolean): Buffer[] {
  const elements = source.elements({ from: 0, to: source.count }, 'up');
  const by = forceAlpha ? undefined : options.by;
  const weights = by === undefined ? elements : lookupByPattern(view, by, elements);
  const compare = options.alpha || forceAlpha ? compareText : compareScores(weights);
  const order = elements.map((_, at) => at);
  const sign = options.descending ? -1 : 1;
  order.sort((a, b) => {
    const difference = compare(weights[a], weights[b], a, b);
    if (difference !== 0) return sign * difference;
    return options.alpha && by !== undefined ? 0 : sign * Buffer.compare(elements[a]!, elements[b]!);
  });
  return order.map((at) => elements[at]!);
}

type Compare = (a: Buffer | undefined, b: Buffer | undefined, at: number, otherAt: number) => number;

/** Missing values sort first. */
const compareText: Compare = (a, b) => {
  if (a !== undefined && b !== undefined) return Buffer.compare(a, b);
  return Number(a !== undefined) - Number(b !== undefined);
};

function compareScores(weights: readonly (Buffer | undefined)[]): Compare {
  const scores = weights.map((weight) => (weight === undefined ? 0 : parseWeight(weight)));
  return (_a, _b, at, otherAt) => {
    const [score, otherScore] = [scores[at]!, scores[otherAt]!];
    return score === otherScore ? 0 : score < otherScore ? -1 : 1;
  };
}

/**
 * Parses a weight as C would: up to the first zero byte, skipping leading whitespace. An empty string is 0,
 * but a string of only whitespace is invalid.
 */
function parseWeight(weight: Buffer): number {
  const whole = parseDigits(weight);
  if (whole !== undefined) return whole;
  const end = weight.indexOf(0);
  const text = weight.toString('latin1', 0, end < 0 ? weight.length : end);
  return text === ''
    ? 0
    : scoreArgument(Buffer.from(text.replace(LEADING_WHITESPACE, ''), 'latin1'), NOT_A_SCORE);
}

/** A number with at most this many digits is exact as a double. */
const EXACT_DIGITS_MAX = 15;
const ZERO = 48;

/** The fast path for the most common weights. Returns undefined unless `weight` is a short run of digits. */
function parseDigits(weight: Buffer): number | undefined {
  if (weight.length > EXACT_DIGITS_MAX) return undefined;
  let value = 0;
  for (let at = 0; at < weight.length; at++) {
    const digit = weight[at]! - ZERO;
    if (digit < 0 || digit > 9) return undefined;
    value = 10 * value + digit;
  }
  return value;
}

/** Whitespace as defined by C, which differs from JavaScript's definition. */
const LEADING_WHITESPACE = /^[\t-\r ]+/;

/**
 * Returns the values of all GET patterns for each element as a flat list, or the elements themselves if there
 * are no GET patterns.
 */
function applyGetPatterns(
  view: View,
  elements: readonly Buffer[],
  get: readonly Buffer[],
): (Buffer | undefined)[] {
  if (get.length === 0) return [...elements];
  const columns = get.map((pattern) => lookupByPattern(view, pattern, elements));
  const values: (Buffer | undefined)[] = [];
  for (let at = 0; at < elements.length; at++) for (const column of columns) values.push(column[at]);
  return values;
}

function valuesReply(values: readonly (Buffer | undefined)[]): Reply {
  return array(values.map((value) => (value === undefined ? NULL : bulk(value))));
}

/**
 * Returns the BY and GET patterns if each has a hash tag that does not depend on the element, and undefined
 * otherwise.
 */
function keyPatterns(args: Args): readonly Buffer[] | undefined {
  const { by, get } = parseSortOptions(args, true);
  const patterns = [...(by === undefined ? [] : [by]), ...get].filter((pattern) => pattern.includes(STAR));
  return patterns.every(hasFixedTag) ? patterns : undefined;
}

function hasFixedTag(pattern: Buffer): boolean {
  const open = pattern.indexOf('{');
  const close = pattern.indexOf('}', open + 1);
  return open >= 0 && close > open + 1 && close < pattern.indexOf(STAR);
}

const SOURCE = keyAt(1, 'RO', 'access');
const TARGET = unknownKeys('OW', 'update');

/**
 * Returns the positions of the source and destination keys. If STORE is given more than once, the last one
 * applies.
 */
function findKeyPositions(args: Args): readonly KeyPosition[] {
  const source = { at: 1, flags: SOURCE.flags };
  let target: KeyPosition | undefined;
  for (let at = 2; at < args.length; at++) {
    const keyword = args[at]!;
    if (isKeyword(keyword, 'limit')) at += 2;
    else if (isKeyword(keyword, 'get') || isKeyword(keyword, 'by')) at++;
    else if (isKeyword(keyword, 'store') && at + 1 < args.length) target = { at: ++at, flags: TARGET.flags };
  }
  return target === undefined ? [source] : [source, target];
}

const COMMON = {
  group: 'generic',
  complexity: 'O(N+M*log(M)) where N is the number of elements in the collection and M the number returned.',
  arity: -2,
  keyPatterns,
} as const;
const CATEGORIES = ['set', 'sortedset', 'list', 'dangerous'];

const sort = {
  name: 'sort',
  summary: 'Sorts the elements in a list, a set, or a sorted set, optionally storing the result.',
  since: '1.0.0',
  level: 2,
  ...COMMON,
  ...flagsAndCategories(CATEGORIES, ['write', 'denyoom']),
  keys: new KeySpecs([SOURCE, unknownKeys('RO', 'access'), TARGET], findKeyPositions),
  validate: (args: Args) => void parseSortOptions(args, true),
  mayOnlyRead: (args: Args) => parseSortOptions(args, true).store === undefined,
  write(txn, args) {
    const options = parseSortOptions(args, true);
    const values = applyGetPatterns(txn, selectElements(txn, args, options), options.get);
    if (options.store === undefined) return valuesReply(values);
    return integer(
      storeList(
        txn,
        options.store,
        values.map((value) => value ?? Buffer.alloc(0)),
      ),
    );
  },
} as const satisfies WriteCommand;

const sortRo = {
  name: 'sort_ro',
  summary: 'Returns the sorted elements of a list, a set, or a sorted set.',
  since: '7.0.0',
  level: 2,
  ...COMMON,
  ...flagsAndCategories(CATEGORIES, ['readonly']),
  keys: new KeySpecs([SOURCE, unknownKeys('RO', 'access')], () => [{ at: 1, flags: SOURCE.flags }]),
  validate: (args: Args) => void parseSortOptions(args, false),
  read(view, args) {
    const options = parseSortOptions(args, false);
    return valuesReply(applyGetPatterns(view, selectElements(view, args, options), options.get));
  },
} as const satisfies ReadCommand;

export const sortCommands = [sort, sortRo] as const;
