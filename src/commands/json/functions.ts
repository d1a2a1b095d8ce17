/**
 * The built-in JSONPath functions of Redis 8.10, and the result type of path expressions.
 *
 * Invalid calls are not errors. An unknown name, a wrong number of arguments or a wrong type produces no
 * result, and a filter then skips the element.
 */
import { RE2JS } from 're2js';
import { checkValueLength } from '../strings/value.js';
import {
  childrenOf,
  isArray,
  isContainer,
  isInt64,
  isNumeric,
  isObject,
  type Json,
  PlainArray,
} from './values.js';

/**
 * Several values that a query matched, or a list built by `keys` or `append` (`isList`). Such a list also
 * counts as an array.
 */
export class MultiValue {
  constructor(
    readonly values: readonly Json[],
    readonly isList: boolean,
  ) {}
}

/** The result of an expression. Undefined means that there is no result. */
export type EvalResult = Json | MultiValue | undefined;

/** Loads the contents of the given values in batches before they are read. */
export type Load = (values: readonly Json[]) => void;

export function resultValues(result: EvalResult): readonly Json[] {
  if (result === undefined) return [];
  return result instanceof MultiValue ? result.values : [result];
}

/** Returns the elements of an array or a `MultiValue`, and undefined for any other result. */
export function resultElements(result: EvalResult, load: Load): readonly Json[] | undefined {
  if (result instanceof MultiValue) return result.values;
  if (!isArray(result)) return undefined;
  load([result]);
  return [...childrenOf(result)];
}

/** Returns the number of characters in a string, elements in an array or members in an object. */
export function resultLength(result: EvalResult): number | undefined {
  if (result instanceof MultiValue) return result.isList ? result.values.length : undefined;
  if (isContainer(result)) return result.kind === 'array' ? result.length : result.size;
  if (typeof result !== 'string') return undefined;
  let characters = 0;
  for (const _ of result) characters++;
  return characters;
}

/** Caches the most recently compiled pattern, because a filter uses the same pattern for every element. */
let lastPattern: { readonly text: string; readonly pattern: RE2JS | undefined } | undefined;

/**
 * Matches a regular expression in linear time (RE2), so that no pattern can stall the replicas. An invalid
 * pattern matches nothing.
 */
export function matchesRegex(text: EvalResult, pattern: EvalResult, extent: 'whole' | 'part'): boolean {
  if (typeof text !== 'string' || typeof pattern !== 'string') return false;
  if (lastPattern?.text !== pattern) lastPattern = { text: pattern, pattern: tryCompile(pattern) };
  const matcher = lastPattern.pattern?.matcher(text);
  return (extent === 'whole' ? matcher?.matches() : matcher?.find()) ?? false;
}

function tryCompile(text: string): RE2JS | undefined {
  try {
    return RE2JS.compile(text);
  } catch {
    return undefined;
  }
}

/** A built-in function. If `arity` is undefined, it accepts any number of arguments. */
type PathFunction = readonly [
  arity: number | undefined,
  run: (args: readonly EvalResult[], load: Load) => EvalResult,
];

const FUNCTIONS: ReadonlyMap<string, PathFunction> = new Map(
  Object.entries<PathFunction>({
    length: [1, ([arg]) => toInt64(resultLength(arg), Math.trunc)],
    count: [1, ([arg]) => BigInt(resultValues(arg).length)],
    value: [1, ([arg]) => (resultValues(arg).length === 1 ? resultValues(arg)[0] : undefined)],
    match: [undefined, ([text, pattern]) => matchesRegex(text, pattern, 'whole')],
    search: [undefined, ([text, pattern]) => matchesRegex(text, pattern, 'part')],
    concat: [undefined, concatenate],
    ceiling: [1, ([arg]) => toInt64(arg, Math.ceil)],
    floor: [1, ([arg]) => toInt64(arg, Math.floor)],
    abs: [1, ([arg]) => absoluteValue(arg)],
    sum: aggregate(sumOf),
    avg: aggregate(meanOf),
    min: aggregate((numbers) => numbers.reduce((min, number) => Math.min(min, number))),
    max: aggregate((numbers) => numbers.reduce((max, number) => Math.max(max, number))),
    stddev: aggregate(standardDeviation),
    first: [1, ([list]) => elementAt(list, 0n)],
    last: [1, ([list]) => elementAt(list, -1n)],
    index: [2, ([list, index]) => elementAt(list, toInt64(index, Math.trunc))],
    keys: [1, ([arg], load) => memberNames(arg, load)],
    append: [2, ([list, extra], load) => appendElement(list, extra, load)],
  }),
);

export function callFunction(name: string, args: readonly EvalResult[], load: Load): EvalResult {
  const [arity = args.length, run] = FUNCTIONS.get(name) ?? [];
  return arity === args.length ? run?.(args, load) : undefined;
}

/**
 * Converts a number to an integer using `round`. Returns undefined for a non-number or a float that does not
 * fit in 64 bits.
 */
export function toInt64(result: EvalResult, round: (value: number) => number): bigint | undefined {
  if (typeof result === 'bigint') return result;
  if (typeof result !== 'number' || !Number.isFinite(result)) return undefined;
  const integer = BigInt(round(result));
  return isInt64(integer) ? integer : undefined;
}

function absoluteValue(result: EvalResult): EvalResult {
  if (typeof result !== 'bigint') return typeof result === 'number' ? Math.abs(result) : undefined;
  if (result >= 0n) return result;
  return isInt64(-result) ? -result : undefined;
}

function concatenate(args: readonly EvalResult[]): EvalResult {
  if (args.length === 0 || !args.every((arg) => typeof arg === 'string')) return undefined;
  checkValueLength(args.reduce((sum, text) => sum + text.length, 0));
  return args.join('');
}

/** Builds a function that reduces a non-empty list of numbers to a double. */
function aggregate(reduce: (numbers: readonly number[]) => number): PathFunction {
  return [
    1,
    ([list], load) => {
      const elements = resultElements(list, load) ?? [];
      return elements.length > 0 && elements.every(isNumeric) ? reduce(elements.map(Number)) : undefined;
    },
  ];
}

function sumOf(numbers: readonly number[]): number {
  return numbers.reduce((sum, number) => sum + number);
}

function meanOf(numbers: readonly number[]): number {
  return sumOf(numbers) / numbers.length;
}

/**
 * Returns the population standard deviation. IEEE 754 defines square roots exactly, so all replicas get the
 * same result.
 */
function standardDeviation(numbers: readonly number[]): number {
  const mean = meanOf(numbers);
  return Math.sqrt(meanOf(numbers.map((number) => (number - mean) * (number - mean))));
}

/** Returns the element at `index`. A negative index counts from the end. */
function elementAt(list: EvalResult, index: bigint | undefined): EvalResult {
  if (index === undefined) return undefined;
  if (list instanceof MultiValue) return list.values.at(Number(index));
  if (!isArray(list)) return undefined;
  const at = Number(index) + (index < 0n ? list.length : 0);
  return at >= 0 && at < list.length ? list.at(at) : undefined;
}

function memberNames(result: EvalResult, load: Load): EvalResult {
  if (result instanceof MultiValue ? result.isList : !isObject(result)) return undefined;
  const objects = resultValues(result).filter(isObject);
  load(objects);
  const names = objects.flatMap((object) => Array.from(object.members(), ([name]) => name));
  return new MultiValue(names, true);
}

/** Returns the list with one more element. This affects only the result and never changes the document. */
function appendElement(list: EvalResult, extra: EvalResult, load: Load): EvalResult {
  if (extra === undefined) return undefined;
  const element = extra instanceof MultiValue ? new PlainArray([...extra.values]) : extra;
  return new MultiValue([...(resultElements(list, load) ?? resultValues(list)), element], true);
}
