/** The reducers of GROUPBY. Each computes one value from the rows of a group. */
import { CommandError } from '../../commands/core/command-spec.js';
import { badArguments, parseNumber, quote } from '../arguments.js';
import type { Budget } from './budget.js';
import { compareForSort, identityOf, isList, numberOf, type Row, sizeOf, type Value } from './values.js';

const SAMPLE_SIZE_MAX = 1000;

export interface Reducer {
  /** The names of the properties that the reducer reads. */
  readonly properties: readonly string[];
  reduce(rows: readonly Row[], budget: Budget): Value | Promise<Value>;
}

type Summary = (values: readonly Value[], budget: Budget) => Value | Promise<Value>;

export function propertyName(argument: string): string {
  return argument.replace(/^@/, '');
}

/** Passes the values of one property to `summarize`, without those that are null. */
function ofProperty(argument: string, summarize: Summary): Reducer {
  const name = propertyName(argument);
  const reduce: Reducer['reduce'] = async (rows, budget) => {
    const values: Value[] = [];
    await budget.forEach(rows, (row) => {
      const value = row.get(name) ?? null;
      budget.work(sizeOf(value));
      if (value !== null) values.push(value);
    });
    return summarize(values, budget);
  };
  return { properties: [name], reduce };
}

/** Ignores the values that are not numbers. */
function ofNumbers(
  summarize: (numbers: readonly number[], budget: Budget) => Value | Promise<Value>,
): Summary {
  return async (values, budget) => {
    const numbers: number[] = [];
    await budget.forEach(values, (value) => {
      const number = numberOf(value);
      if (number !== undefined) numbers.push(number);
    });
    return summarize(numbers, budget);
  };
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, number) => total + number, 0);

function standardDeviation(numbers: readonly number[]): number {
  if (numbers.length < 2) return 0;
  const mean = sum(numbers) / numbers.length;
  return Math.sqrt(sum(numbers.map((number) => (number - mean) ** 2)) / (numbers.length - 1));
}

/** The items of a list count as separate values. */
async function distinct(values: readonly Value[], budget: Budget): Promise<readonly Value[]> {
  const found = new Map<string, Value>();
  await budget.forEach(values, (value) => {
    budget.work(sizeOf(value));
    for (const item of isList(value) ? value : [value]) found.set(identityOf(item), item);
  });
  return [...found.values()];
}

const countDistinct: Summary = async (values, budget) => (await distinct(values, budget)).length;

const SUMMARIES: ReadonlyMap<string, Summary> = new Map([
  ['SUM', ofNumbers(sum)],
  ['AVG', ofNumbers((numbers) => sum(numbers) / numbers.length)],
  ['MIN', ofNumbers((numbers) => numbers.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY))],
  ['MAX', ofNumbers((numbers) => numbers.reduce((a, b) => Math.max(a, b), Number.NEGATIVE_INFINITY))],
  ['STDDEV', ofNumbers(standardDeviation)],
  ['COUNT_DISTINCT', countDistinct],
  ['COUNT_DISTINCTISH', countDistinct],
  ['TOLIST', distinct],
]);

function quantile(fraction: number): Summary {
  if (!(fraction >= 0 && fraction <= 1)) throw new CommandError('Percentage must be between 0.0 and 1.0');
  return ofNumbers(async (numbers, budget) => {
    const rank = Math.max(1, Math.ceil(fraction * numbers.length));
    return (await budget.sort(numbers, (a, b) => a - b, rank)).at(-1) ?? Number.NaN;
  });
}

function randomSample(size: number): Summary {
  if (!(Number.isInteger(size) && size >= 0 && size <= SAMPLE_SIZE_MAX))
    throw badArguments('RANDOM_SAMPLE', `The sample size must be between 0 and ${SAMPLE_SIZE_MAX}`);
  return (values, { env }) => {
    const sample = values.slice(0, size);
    for (let at = size; at < values.length; at++) {
      const replaced = Math.floor(env.random.float() * (at + 1));
      if (replaced < size) sample[replaced] = values[at]!;
    }
    return sample;
  };
}

/** Parses `property [BY property [ASC | DESC]]`. */
function firstValue(args: readonly string[]): Reducer {
  const [name, , sortName] = args.map(propertyName) as [string, ...string[]];
  if (args.length === 1) return { properties: [name], reduce: (rows) => rows[0]?.get(name) ?? null };
  const direction = args[3]?.toUpperCase() ?? 'ASC';
  if (sortName === undefined || args[1]!.toUpperCase() !== 'BY' || !['ASC', 'DESC'].includes(direction))
    throw badArguments('FIRST_VALUE', 'Expected BY, a property, and optionally ASC or DESC');
  const reduce: Reducer['reduce'] = async (rows, budget) => {
    let first = rows[0]!;
    await budget.forEach(rows, (row) => {
      const value = row.get(sortName) ?? null;
      budget.work(sizeOf(value));
      if (compareForSort(value, first.get(sortName) ?? null, direction === 'DESC') < 0) first = row;
    });
    return first.get(name) ?? null;
  };
  return { properties: [name, sortName], reduce };
}

/** `name` is in upper case. */
export function parseReducer(name: string, args: readonly string[]): Reducer {
  const expectArguments = (min: number, max = min): void => {
    if (args.length < min || args.length > max) throw badArguments(name, 'Wrong number of arguments');
  };
  const parameter = parseNumber(args[1] ?? '') ?? Number.NaN;
  switch (name) {
    case 'COUNT':
      expectArguments(0);
      return { properties: [], reduce: (rows) => rows.length };
    case 'FIRST_VALUE':
      expectArguments(1, 4);
      return firstValue(args);
    case 'QUANTILE':
      // The third argument is the resolution of Redis's estimate. The result here is exact.
      expectArguments(2, 3);
      return ofProperty(args[0]!, quantile(parameter));
    case 'RANDOM_SAMPLE':
      expectArguments(2);
      return ofProperty(args[0]!, randomSample(parameter));
  }
  const summary = SUMMARIES.get(name);
  if (summary === undefined) throw new CommandError(`No such reducer \`${quote(name)}\``);
  expectArguments(1);
  return ofProperty(args[0]!, summary);
}
