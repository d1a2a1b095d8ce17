/** The queries of the workload, and their results on a list of documents. */
import { sumOf } from '../../src/util/lists.js';
import { squaredDistance } from '../search/model.js';
import { toBlob } from '../search/writes.js';
import type { Line } from './operations.js';

export interface Document {
  readonly key: string;
  readonly color?: string | undefined;
  readonly words?: string | undefined;
  readonly rank?: number | undefined;
  readonly vector?: readonly number[] | undefined;
}

interface Query {
  readonly name: string;
  /** The arguments after the name of the index. */
  readonly args: Line;
  /** Returns the values of the reply. The documents are in the order of their keys. */
  evaluate(documents: readonly Document[]): readonly (string | number)[];
}

type Filter = readonly [text: string, matches: (document: Document) => boolean];

export const COLORS = ['blue', 'green', 'red'];
export const WORDS = ['run', 'running', 'stone', 'storm', 'river'];

/** An approximate search reads 40 vectors for each result. A table has fewer than that, so the results are exact. */
const NEIGHBORS = 4;
const PROBE = [1, -2, 3];
const PARAMETERS = ['params', '2', 'probe', toBlob(PROBE), 'dialect', '2'];

const distanceOf = ({ vector }: Document): number => (vector ? squaredDistance(vector, PROBE) : Number.NaN);
const keysOf = (documents: readonly Document[]): string[] => documents.map(({ key }) => key);
const byText = (text: string, pattern: RegExp): Filter => [text, ({ words = '' }) => pattern.test(words)];

const FILTERS: readonly Filter[] = [
  ['*', () => true],
  ...COLORS.map((wanted): Filter => [`@color:{${wanted}}`, ({ color }) => color === wanted]),
  byText('runs', /run/),
  byText('sto*', /sto/),
  byText('%rover%', /river/),
  byText('"stone river"', /stone river/),
  ['@rank:[2 6] -storm', ({ rank = 0, words }) => rank >= 2 && rank <= 6 && !words?.includes('storm')],
  ['@vector:[VECTOR_RANGE 60 $probe]', (document) => distanceOf(document) <= 60],
];

function queriesWith([filter, matches]: Filter): Query[] {
  const query = (name: string, text: string, options: string, evaluate: Query['evaluate']): Query => ({
    name,
    args: [text, ...options.split(' '), ...PARAMETERS],
    evaluate: (documents) => evaluate(documents.filter(matches)),
  });
  const knn = `(${filter})=>[KNN ${NEIGHBORS} @vector $probe AS distance]`;
  const grouping = 'groupby 1 @color reduce count 0 as count reduce sum 1 @rank as sum sortby 2 @color asc';
  return [
    query('ft.search', filter, 'nocontent limit 0 100', (found) => [found.length, ...keysOf(found)]),
    query('ft.search', filter, 'nocontent sortby rank desc limit 1 5', (found) => [
      found.length,
      ...keysOf(found.toSorted((a, b) => (b.rank ?? -1) - (a.rank ?? -1)).slice(1, 6)),
    ]),
    query('ft.search', knn, 'nocontent sortby distance', (found) => {
      const sorted = found.filter(({ vector }) => vector).sort((a, b) => distanceOf(a) - distanceOf(b));
      return [Math.min(sorted.length, NEIGHBORS), ...keysOf(sorted.slice(0, NEIGHBORS))];
    }),
    query('ft.aggregate', filter, 'load 1 @__key', (found) => found.flatMap(({ key }) => ['__key', key])),
    query('ft.aggregate', filter, grouping, (found) =>
      [...COLORS, undefined].flatMap((color) => {
        const group = found.filter((document) => document.color === color);
        const sum = sumOf(group, ({ rank = 0 }) => rank);
        return group.length === 0 ? [] : ['color', color ?? 'nil', 'count', group.length, 'sum', sum];
      }),
    ),
  ];
}

const TAG_VALUES: Query = {
  name: 'ft.tagvals',
  args: ['color'],
  evaluate: (documents) => [...new Set(documents.flatMap(({ color }) => color ?? []))],
};
const QUERIES_BY_FILTER = FILTERS.map(queriesWith);
const QUERIES = [TAG_VALUES, ...QUERIES_BY_FILTER.flat()];

/** Returns a query for all documents, and one of each kind. `variant` is any integer, and selects their filters. */
export function queriesOf(index: string, variant: number): Line[] {
  const unfiltered = QUERIES_BY_FILTER[0]!;
  const filtered = unfiltered.map(
    (_, kind) => QUERIES_BY_FILTER[(variant + 2 * kind) % FILTERS.length]![kind]!,
  );
  const queries = [unfiltered[0]!, ...filtered, TAG_VALUES];
  return [...queries.map(({ name, args }) => [name, index, ...args]), ['ft._list']];
}

export function evaluateQuery([name, , ...args]: Line, documents: readonly Document[]): string[] {
  const query = QUERIES.find((one) => one.name === name && one.args.join() === args.join())!;
  return query.evaluate(documents).map(String);
}
