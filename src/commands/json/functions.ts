/**
 * The functions of paths, as Redis 8.10 has them, and the results that expressions have.
 *
 * No function fails for its arguments: an unknown name, a wrong count or a wrong type gives nothing, and a filter passes over the element.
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

/** More than one value that a query found, or a list that `keys` or `append` made. Such a list also counts as an array. */
export class Several {
  constructor(
    readonly values: readonly Json[],
    readonly isList: boolean,
  ) {}
}

/** undefined: nothing. */
export type Result = Json | Several | undefined;

/** Loads what lies in these values together, before it is read. */
export type Load = (values: readonly Json[]) => void;

export function valuesOf(result: Result): readonly Json[] {
  if (result === undefined) return [];
  return result instanceof Several ? result.values : [result];
}

/** The elements of an array, or several values; undefined for all else. */
export function elementsOf(result: Result, load: Load): readonly Json[] | undefined {
  if (result instanceof Several) return result.values;
  if (!isArray(result)) return undefined;
  load([result]);
  return [...childrenOf(result)];
}

/** Characters of a string, elements of an array, members of an object. */
export function lengthOf(result: Result): number | undefined {
  if (result instanceof Several) return result.isList ? result.values.length : undefined;
  if (isContainer(result)) return result.kind === 'array' ? result.length : result.size;
  if (typeof result !== 'string') return undefined;
  let characters = 0;
  for (const _ of result) characters++;
  return characters;
}

/** A filter asks for the same pattern at each element. */
let last: { readonly text: string; readonly pattern: RE2JS | undefined } | undefined;

/** Takes linear time, so that no pattern can hold up the replicas. What is no pattern matches nothing. */
export function matches(text: Result, pattern: Result, extent: 'whole' | 'part'): boolean {
  if (typeof text !== 'string' || typeof pattern !== 'string') return false;
  if (last?.text !== pattern) last = { text: pattern, pattern: compiled(pattern) };
  const matcher = last.pattern?.matcher(text);
  return (extent === 'whole' ? matcher?.matches() : matcher?.find()) ?? false;
}

function compiled(text: string): RE2JS | undefined {
  try {
    return RE2JS.compile(text);
  } catch {
    return undefined;
  }
}

/** `arity`: undefined for any count of arguments. */
type PathFunction = readonly [
  arity: number | undefined,
  run: (args: readonly Result[], load: Load) => Result,
];

const FUNCTIONS: ReadonlyMap<string, PathFunction> = new Map(
  Object.entries<PathFunction>({
    length: [1, ([one]) => integerOf(lengthOf(one), Math.trunc)],
    count: [1, ([one]) => BigInt(valuesOf(one).length)],
    value: [1, ([one]) => (valuesOf(one).length === 1 ? valuesOf(one)[0] : undefined)],
    match: [undefined, ([text, pattern]) => matches(text, pattern, 'whole')],
    search: [undefined, ([text, pattern]) => matches(text, pattern, 'part')],
    concat: [undefined, concatenated],
    ceiling: [1, ([one]) => integerOf(one, Math.ceil)],
    floor: [1, ([one]) => integerOf(one, Math.floor)],
    abs: [1, ([one]) => magnitudeOf(one)],
    sum: aggregate(sumOf),
    avg: aggregate(meanOf),
    min: aggregate((numbers) => numbers.reduce((least, number) => Math.min(least, number))),
    max: aggregate((numbers) => numbers.reduce((most, number) => Math.max(most, number))),
    stddev: aggregate(deviationOf),
    first: [1, ([list]) => elementAt(list, 0n)],
    last: [1, ([list]) => elementAt(list, -1n)],
    index: [2, ([list, index]) => elementAt(list, integerOf(index, Math.trunc))],
    keys: [1, ([one], load) => namesOf(one, load)],
    append: [2, ([list, more], load) => appended(list, more, load)],
  }),
);

export function call(name: string, args: readonly Result[], load: Load): Result {
  const [arity = args.length, run] = FUNCTIONS.get(name) ?? [];
  return arity === args.length ? run?.(args, load) : undefined;
}

/** undefined: it is no number, or beyond 64 bits. */
export function integerOf(result: Result, round: (value: number) => number): bigint | undefined {
  if (typeof result === 'bigint') return result;
  if (typeof result !== 'number' || !Number.isFinite(result)) return undefined;
  const integer = BigInt(round(result));
  return isInt64(integer) ? integer : undefined;
}

function magnitudeOf(result: Result): Result {
  if (typeof result !== 'bigint') return typeof result === 'number' ? Math.abs(result) : undefined;
  if (result >= 0n) return result;
  return isInt64(-result) ? -result : undefined;
}

function concatenated(args: readonly Result[]): Result {
  if (args.length === 0 || !args.every((one) => typeof one === 'string')) return undefined;
  checkValueLength(args.reduce((sum, text) => sum + text.length, 0));
  return args.join('');
}

/** Reduces one or more numbers to a double. */
function aggregate(reduce: (numbers: readonly number[]) => number): PathFunction {
  return [
    1,
    ([list], load) => {
      const elements = elementsOf(list, load) ?? [];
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

/** The deviation of the whole population. IEEE 754 defines square roots to the last bit, so replicas agree. */
function deviationOf(numbers: readonly number[]): number {
  const mean = meanOf(numbers);
  return Math.sqrt(meanOf(numbers.map((number) => (number - mean) * (number - mean))));
}

/** A negative index counts from the end. */
function elementAt(list: Result, index: bigint | undefined): Result {
  if (index === undefined) return undefined;
  if (list instanceof Several) return list.values.at(Number(index));
  if (!isArray(list)) return undefined;
  const at = Number(index) + (index < 0n ? list.length : 0);
  return at >= 0 && at < list.length ? list.at(at) : undefined;
}

function namesOf(result: Result, load: Load): Result {
  if (result instanceof Several ? result.isList : !isObject(result)) return undefined;
  const objects = valuesOf(result).filter(isObject);
  load(objects);
  const names = objects.flatMap((object) => Array.from(object.members(), ([name]) => name));
  return new Several(names, true);
}

/** Changes no document: it only lengthens the answer, by one element. */
function appended(list: Result, more: Result, load: Load): Result {
  if (more === undefined) return undefined;
  const element = more instanceof Several ? new PlainArray([...more.values]) : more;
  return new Several([...(elementsOf(list, load) ?? valuesOf(list)), element], true);
}
