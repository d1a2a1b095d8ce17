/** The interface between the runner of the `compare` benchmark and its suites, and helpers for case tables. */
import type { Argument } from '../load/pipelined-client.js';
import type { Report } from '../report.js';
import type { Row } from '../results.js';

export type Command = readonly Argument[];

export interface Case {
  readonly name: string;
  /** If set, `--only` must name this word exactly. Otherwise it may match any part of `name`. */
  readonly selector?: string;
  /** The other cases are compared with this one, so it runs regardless of `--only`. */
  readonly isReference?: boolean;
}

export interface Context<Options> {
  readonly options: Options;
  readonly report: Report;
  /** Registers a server that the runner stops when the suite ends. */
  manage<Server extends { stop(): Promise<void> }>(server: Server): Server;
}

export interface Suite<C extends Case, Options> {
  /** The suite's command-line options. The type of each default is the type of the option. */
  readonly defaults: Options;
  readonly columns: readonly string[];
  /** Distinguishes the result files of runs with different options. */
  fileSuffix?(options: Options): string;
  notes(options: Options): readonly string[];
  cases(options: Options): readonly C[];
  /** Measures the cases, checks their thresholds, and yields one row for each. */
  measure(cases: readonly C[], context: Context<Options>): AsyncIterable<Row>;
}

export const VALUE = 'value-xxxxxxxxxxxxxxxxxxxxxxxx';

export const times = <T>(count: number, create: (index: number) => T): T[] =>
  Array.from({ length: count }, (_, index) => create(index));

/** Returns a generator of commands that each add `count` new elements. Elements are numbered from 0. */
export function adding(prefix: Command, count: number, element: (n: number) => Command) {
  return (index: number): Command => [...prefix, ...times(count, (i) => element(index * count + i)).flat()];
}

/** A deterministic pseudo-random 32-bit number (Fibonacci hashing). */
export const scramble = (n: number): number => Math.imul(n + 1, 0x9e3779b1) >>> 0;
