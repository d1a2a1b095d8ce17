/** An aggregation with every reducer, and its brute-force evaluation. */
import assert from 'node:assert/strict';
import { sumOf } from '../../src/util/lists.js';
import type { Doc } from './model.js';

/** Each one gets the ranks of a group in the order of their keys. The sample is large enough to have all of them. */
const REDUCERS: Record<string, (ranks: readonly number[]) => number | readonly number[]> = {
  'COUNT 0': ({ length }) => length,
  'SUM 1 @rank': (ranks) => sumOf(ranks, Number),
  'AVG 1 @rank': meanOf,
  'MIN 1 @rank': (ranks) => Math.min(...ranks),
  'MAX 1 @rank': (ranks) => Math.max(...ranks),
  'STDDEV 1 @rank': (ranks) =>
    Math.sqrt(sumOf(ranks, (rank) => (rank - meanOf(ranks)) ** 2) / Math.max(1, ranks.length - 1)),
  'COUNT_DISTINCT 1 @rank': (ranks) => new Set(ranks).size,
  'COUNT_DISTINCTISH 1 @rank': (ranks) => new Set(ranks).size,
  'TOLIST 1 @rank': (ranks) => [...new Set(ranks)],
  'QUANTILE 2 @rank 0.5': (ranks) => ranks.toSorted((a, b) => a - b)[Math.ceil(ranks.length / 2) - 1]!,
  'RANDOM_SAMPLE 2 @rank 1000': (ranks) => ranks,
  'FIRST_VALUE 4 @rank BY @rank DESC': (ranks) => Math.max(...ranks),
  'FIRST_VALUE 1 @rank': (ranks) => ranks[0]!,
};

export const GROUPING = [
  'FILTER exists(@rank) GROUPBY 1 @label',
  ...Object.keys(REDUCERS).map((reducer, at) => `REDUCE ${reducer} AS r${at}`),
].flatMap((step) => step.split(' '));

function meanOf(numbers: readonly number[]): number {
  return sumOf(numbers, Number) / numbers.length;
}

/** Ignores the order of a list, and rounding errors. */
function normalize(value: unknown): string {
  return Array.isArray(value) ? value.map(normalize).sort().join() : Number(value).toFixed(7);
}

/** Checks the reply to `GROUPING`. The matches are in the order of their keys. */
export function checkGroups(reply: unknown, matches: readonly Doc[], message: string): void {
  assert.ok(Array.isArray(reply), `${message}: ${reply}`);
  const ranked = matches.filter(({ rank }) => rank !== undefined);
  const expected = [...new Set(ranked.map(({ label }) => label))].map((label) => {
    const ranks = ranked.filter((doc) => doc.label === label).map(({ rank }) => rank!);
    return [label ?? null, ...Object.values(REDUCERS).map((reduce) => normalize(reduce(ranks)))];
  });
  const actual = reply.slice(1).map((row: unknown[]) => {
    const [label, ...results] = row.filter((_, at) => at % 2 === 1);
    return [label, ...results.map(normalize)];
  });
  assert.deepEqual({ message, rows: actual.sort() }, { message, rows: expected.sort() });
}
