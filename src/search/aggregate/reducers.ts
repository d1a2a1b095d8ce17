/** The reducers of GROUPBY. Each slot accumulates its own rows, and the client's node merges the slots' states. */

import { CommandError } from '../../commands/core/command-spec.js';
import { pushAll } from '../../util/lists.js';
import { badArguments, parseNumber, quote } from '../arguments.js';
import type { SortOrder } from '../messages.js';
import { compareNaturally, TopItems } from '../storage/sorting.js';
import type { Budget } from './budget.js';
import {
  compareForSort,
  compareValues,
  identityOf,
  isList,
  numberOf,
  type Row,
  sizeOf,
  VALUE_BYTES,
  type Value,
} from './values.js';

const SAMPLE_SIZE_MAX = 1000;

/** Orders rows by the keys of their documents. Rows of the same `sequence` arrive in that order, which saves reading most keys. */
export interface RowOrigin {
  readonly sequence: number;
  key(): string;
}

export interface Accumulator {
  add(row: Row, origin: RowOrigin): void;
  state(): readonly Value[];
  merge(state: readonly Value[]): void;
  result(): Value | Promise<Value>;
}

export interface Reducer {
  /** The names of the properties that the reducer reads. */
  readonly properties: readonly string[];
  /** True if a state is a list of values, whose parts can be merged separately. */
  readonly isDivisible?: boolean;
  create(budget: Budget): Accumulator;
}

export function propertyName(argument: string): string {
  return argument.replace(/^@/, '');
}

class Count implements Accumulator {
  private count = 0;

  add(): void {
    this.count++;
  }

  state(): readonly Value[] {
    return [this.count];
  }

  merge([count]: readonly Value[]): void {
    this.count += count as number;
  }

  result(): Value {
    return this.count;
  }
}

/** Summarizes the values that are numbers. */
class Moments implements Accumulator {
  count = 0;
  sum = 0;
  min = Number.POSITIVE_INFINITY;
  max = Number.NEGATIVE_INFINITY;
  /** The sum of the squared differences from the mean, updated as by Chan, Golub and LeVeque. */
  squares = 0;
  /** The rounding errors of `sum`, as in Neumaier's summation. Adding them cancels the effect of the order of the rows. */
  error = 0;

  constructor(
    private readonly name: string,
    private readonly summarize: (moments: Moments) => number,
  ) {}

  add(row: Row): void {
    const value = numberOf(row.get(this.name) ?? null);
    if (value !== undefined) this.include(1, value, value, value, 0);
  }

  state(): readonly Value[] {
    return [this.count, this.sum, this.min, this.max, this.squares, this.error];
  }

  merge(state: readonly Value[]): void {
    // Nodes of feature level 8 send no error.
    const [count, sum, min, max, squares, error = 0] = state as readonly number[];
    this.error += error;
    if (count! > 0) this.include(count!, sum!, min!, max!, squares!);
  }

  result(): Value {
    return this.summarize(this);
  }

  private include(count: number, sum: number, min: number, max: number, squares: number): void {
    const shift = this.count === 0 ? 0 : sum / count - this.sum / this.count;
    this.squares += squares + (shift * shift * count * this.count) / (count + this.count);
    this.count += count;
    const total = this.sum + sum;
    if (Number.isFinite(total))
      this.error += Math.abs(this.sum) >= Math.abs(sum) ? this.sum - total + sum : sum - total + this.sum;
    this.sum = total;
    this.min = Math.min(this.min, min);
    this.max = Math.max(this.max, max);
  }
}

/** The items of a list count as separate values. */
class Distinct implements Accumulator {
  private readonly found = new Map<Value, Value>();
  private isMerged = false;

  constructor(
    private readonly name: string,
    private readonly isCounted: boolean,
    private readonly budget: Budget,
  ) {}

  add(row: Row): void {
    const value = row.get(this.name) ?? null;
    if (value !== null) this.include(isList(value) ? value : [value]);
  }

  state(): readonly Value[] {
    return [...this.found.values()];
  }

  merge(values: readonly Value[]): void {
    this.isMerged = true;
    this.include(values);
  }

  private include(values: readonly Value[]): void {
    for (const value of values) {
      const identity = isList(value) ? `\u0100${identityOf(value)}` : value;
      if (this.found.has(identity)) this.budget.work(sizeOf(value));
      else this.found.set(identity, this.budget.keep(value));
    }
  }

  /** A list keeps the order of its rows. That of the slots' values depends on the segments, so those are sorted. */
  result(): Value | Promise<Value> {
    if (this.isCounted) return this.found.size;
    return this.isMerged ? this.budget.sort(this.state(), compareValues) : this.state();
  }
}

class Quantile implements Accumulator {
  private readonly numbers: number[] = [];

  constructor(
    private readonly name: string,
    private readonly fraction: number,
    private readonly budget: Budget,
  ) {}

  add(row: Row): void {
    const value = numberOf(row.get(this.name) ?? null);
    if (value !== undefined) this.merge([value]);
  }

  state(): readonly Value[] {
    return this.numbers;
  }

  merge(numbers: readonly Value[]): void {
    this.budget.allocate((numbers.length * VALUE_BYTES) / 2);
    pushAll(this.numbers, numbers as readonly number[]);
  }

  async result(): Promise<Value> {
    const rank = Math.max(1, Math.ceil(this.fraction * this.numbers.length));
    return (await this.budget.sort(this.numbers, (a, b) => a - b, rank)).at(-1) ?? Number.NaN;
  }
}

/** Gives each value a random priority and keeps the highest ones, so that samples can be merged. */
class RandomSample implements Accumulator {
  private readonly sample: TopItems<readonly [priority: number, value: Value]>;

  constructor(
    private readonly name: string,
    size: number,
    private readonly budget: Budget,
  ) {
    this.sample = new TopItems(size, (a, b) => b[0] - a[0]);
  }

  add(row: Row): void {
    const value = row.get(this.name) ?? null;
    if (value !== null) this.merge([[this.budget.env.random.float(), value]]);
  }

  state(): readonly Value[] {
    return this.sample.items;
  }

  merge(entries: readonly Value[]): void {
    for (const entry of entries)
      if (this.sample.add(entry as readonly [number, Value])) this.budget.keep(entry);
  }

  result(): Value {
    return this.sample.items.map(([, value]) => value);
  }
}

class FirstValue implements Accumulator {
  private first: readonly [value: Value, sortValue: Value, key: string] | undefined;
  /** The latest sequence in which a row has had the sort value of `first`. */
  private sequence = -1;

  constructor(
    private readonly name: string,
    private readonly order: SortOrder | undefined,
    private readonly budget: Budget,
  ) {}

  add(row: Row, origin: RowOrigin): void {
    const sortValue = (this.order && row.get(this.order.name)) ?? null;
    const order = this.compare(sortValue);
    if (order > 0 || (order === 0 && origin.sequence === this.sequence)) return;
    this.sequence = origin.sequence;
    this.merge([row.get(this.name) ?? null, sortValue, origin.key()]);
  }

  state(): readonly Value[] {
    return this.first!;
  }

  merge(state: readonly Value[]): void {
    const other = state as NonNullable<FirstValue['first']>;
    if (this.first === undefined) this.budget.keep(other);
    if ((this.compare(other[1]) || compareNaturally(other[2], this.first![2])) < 0) this.first = other;
  }

  result(): Value {
    return this.first![0];
  }

  private compare(sortValue: Value): number {
    this.budget.work(sizeOf(sortValue));
    return this.first === undefined
      ? -1
      : compareForSort(sortValue, this.first[1], this.order?.isDescending === true);
  }
}

const SUMMARIES = new Map<string, (moments: Moments) => number>([
  ['SUM', ({ sum, error }) => sum + error],
  ['AVG', ({ sum, error, count }) => (sum + error) / count],
  ['MIN', ({ min }) => min],
  ['MAX', ({ max }) => max],
  ['STDDEV', ({ squares, count }) => (count < 2 ? 0 : Math.sqrt(squares / (count - 1)))],
]);

/** Parses `property [BY property [ASC | DESC]]`. */
function firstValue(args: readonly string[]): Reducer {
  const [name, , sortName] = args.map(propertyName) as [string, ...string[]];
  if (args.length === 1)
    return { properties: [name], create: (budget) => new FirstValue(name, undefined, budget) };
  const direction = args[3]?.toUpperCase() ?? 'ASC';
  if (sortName === undefined || args[1]!.toUpperCase() !== 'BY' || !['ASC', 'DESC'].includes(direction))
    throw badArguments('FIRST_VALUE', 'Expected BY, a property, and optionally ASC or DESC');
  const order = { name: sortName, isDescending: direction === 'DESC' };
  return { properties: [name, sortName], create: (budget) => new FirstValue(name, order, budget) };
}

/** `name` is in upper case. */
export function parseReducer(name: string, args: readonly string[]): Reducer {
  const expectArguments = (min: number, max = min): void => {
    if (args.length < min || args.length > max) throw badArguments(name, 'Wrong number of arguments');
  };
  const [property, parameter] = [propertyName(args[0] ?? ''), parseNumber(args[1] ?? '') ?? Number.NaN];
  const properties = [property];
  switch (name) {
    case 'COUNT':
      expectArguments(0);
      return { properties: [], create: () => new Count() };
    case 'FIRST_VALUE':
      expectArguments(1, 4);
      return firstValue(args);
    case 'QUANTILE':
      // The third argument is the resolution of Redis's estimate. The result here is exact.
      expectArguments(2, 3);
      if (!(parameter >= 0 && parameter <= 1))
        throw new CommandError('Percentage must be between 0.0 and 1.0');
      return { properties, isDivisible: true, create: (budget) => new Quantile(property, parameter, budget) };
    case 'RANDOM_SAMPLE':
      expectArguments(2);
      if (!(Number.isInteger(parameter) && parameter >= 0 && parameter <= SAMPLE_SIZE_MAX))
        throw badArguments('RANDOM_SAMPLE', `The sample size must be between 0 and ${SAMPLE_SIZE_MAX}`);
      return { properties, create: (budget) => new RandomSample(property, parameter, budget) };
    case 'COUNT_DISTINCT':
    case 'COUNT_DISTINCTISH':
    case 'TOLIST':
      expectArguments(1);
      return {
        properties,
        isDivisible: true,
        create: (budget) => new Distinct(property, name !== 'TOLIST', budget),
      };
  }
  const summarize = SUMMARIES.get(name);
  if (summarize === undefined) throw new CommandError(`No such reducer \`${quote(name)}\``);
  expectArguments(1);
  return { properties, create: () => new Moments(property, summarize) };
}
