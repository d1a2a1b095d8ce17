/** The searched table: its documents, its index, and the results that queries must return. */
import type { Redis } from 'ioredis';
import { seededRandom } from '../../src/runtime/random.js';
import type { Schema } from './dataset.js';
import type { Tally } from './tally.js';

export const INDEX = 'products';
const WORDS = ['lamp', 'chair', 'desk', 'sofa', 'mirror', 'carpet', 'clock', 'basket'];
const COLORS = ['red', 'green', 'blue', 'black', 'white'];
const PRICES = 10;
const FIELDS = ['version', 'serial', 'title', 'color', 'price'];

export const PRODUCTS: Schema = {
  table: 'products',
  mayEvict: false,
  name: (key) => `product:${key}`,
  value(key, version) {
    const random = seededRandom(key, version);
    const pick = (choices: readonly string[]): string => choices[random.below(choices.length)]!;
    return [version, key, `${pick(WORDS)} ${pick(WORDS)}`, pick(COLORS), random.below(PRICES)].join();
  },
  async read(client, key) {
    const fields = await client.hmget(this.name(key), ...FIELDS);
    return fields.every((field) => field === null) ? null : fields.join();
  },
  write(client, key, value) {
    return client.hset(this.name(key), ...value.split(',').flatMap((field, at) => [FIELDS[at]!, field]));
  },
};

export async function createIndex(client: Redis): Promise<void> {
  const definition = 'PREFIX 1 product: SCHEMA serial NUMERIC title TEXT color TAG price NUMERIC';
  await client.call('FT.CREATE', INDEX, ...definition.split(' '));
}

/** Returns the queries for a single word, tag or number that match the document. */
function termsOf(value: string): string[] {
  const [, , title = '', color, price] = value.split(',');
  const words = [...new Set(title.split(' '))].map((word) => `@title:(${word})`);
  return [...words, `@color:{${color}}`, `@price:[${price} ${price}]`];
}

/** Reads a field of a RESP3 map, which ioredis returns as a flat list. */
export function fieldOf(map: unknown, name: string): unknown {
  if (!Array.isArray(map) || !map.includes(name)) throw new Error(`${name} is not in ${JSON.stringify(map)}`);
  return map[map.indexOf(name) + 1];
}

async function checkQuery(
  client: Redis,
  query: string,
  expected: readonly string[],
  wrong: Tally,
): Promise<void> {
  const reply = await client.call('FT.SEARCH', INDEX, query, 'NOCONTENT', 'LIMIT', 0, expected.length + 1);
  const total = Number(fieldOf(reply, 'total_results'));
  const results = fieldOf(reply, 'results') as readonly unknown[];
  const found = new Set(results.map((result) => fieldOf(result, 'id')));
  const missing = expected.filter((name) => !found.delete(name));
  if (missing.length > 0 || results.length !== expected.length || total !== expected.length)
    wrong.add(
      `"${query}" has ${total} results and should have ${expected.length}; missing: [${missing.slice(0, 5)}], unexpected: [${[...found].slice(0, 5)}]`,
    );
}

/** Checks that a search finds the document by its current contents, or does not find it if it is deleted. */
export function checkDocument(client: Redis, key: number, value: string | null, wrong: Tally): Promise<void> {
  const serial = `@serial:[${key} ${key}]`;
  if (value === null) return checkQuery(client, serial, [], wrong);
  return checkQuery(client, [serial, ...termsOf(value)].join(' '), [PRODUCTS.name(key)], wrong);
}

/** Checks the complete result for every word, tag and price. Returns the number of expected matches. */
export async function checkIndex(
  client: Redis,
  documents: ReadonlyMap<number, string>,
  wrong: Tally,
): Promise<number> {
  const expected = new Map<string, string[]>();
  let matches = 0;
  for (const [key, value] of documents)
    for (const query of ['*', ...termsOf(value)]) {
      if (!expected.has(query)) expected.set(query, []);
      expected.get(query)!.push(PRODUCTS.name(key));
      matches++;
    }
  for (const [query, names] of expected) await checkQuery(client, query, names, wrong);
  return matches;
}
