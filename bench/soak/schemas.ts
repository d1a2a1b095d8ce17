/** The contents of the main table and the cache. All writes are idempotent, because ioredis may resend them. */
import { createHash } from 'node:crypto';
import { Dataset, type DataTable, type Schema } from './dataset.js';
import type { SoakOptions } from './options.js';
import { PRODUCTS } from './search.js';

export const VALUE_BYTES = 1000;
const PRODUCTS_MIN = 1000;
const PRODUCTS_MAX = 20_000;
const CACHE_TTL_SECONDS = 120;

export type Datasets = Readonly<Record<DataTable, Dataset>>;

export function createDatasets({ dataBytes, cacheBytes }: SoakOptions): Datasets {
  // The surplus makes up for the keys that are deleted at any time.
  const records = Math.ceil((1.1 * dataBytes) / VALUE_BYTES);
  return {
    default: new Dataset(RECORDS, records),
    cache: new Dataset(CACHE, Math.ceil((3 * cacheBytes) / VALUE_BYTES)),
    products: new Dataset(PRODUCTS, Math.min(PRODUCTS_MAX, PRODUCTS_MIN + Math.ceil(records / 30))),
  };
}

/** Returns text that starts with its version and hardly compresses. */
function value(key: number, version: number): string {
  const hash = createHash('shake256', { outputLength: VALUE_BYTES }).update(`${key}:${version}`);
  return `${version}:${hash.digest('base64')}`.slice(0, VALUE_BYTES);
}

const COLLECTIONS = ['hash', 'list', 'zset'] as const;
const FIELDS = ['a', 'b', 'c', 'd'];
const typeOf = (key: number) => COLLECTIONS[key % 11] ?? ('string' as const);

/** Most records are strings. A collection holds the same text in four parts. */
const RECORDS: Schema = {
  table: 'default',
  mayEvict: false,
  name: (key) => `${typeOf(key)}:${key}`,
  value,
  async read(client, key) {
    const name = this.name(key);
    const joined = (parts: readonly (string | null)[]): string | null => parts.join('') || null;
    if (typeOf(key) === 'hash') return joined(await client.hmget(name, ...FIELDS));
    if (typeOf(key) === 'list') return joined(await client.lrange(name, 0, -1));
    if (typeOf(key) === 'zset') return joined(await client.zrange(name, '0', '-1'));
    return client.get(name);
  },
  async write(client, key, text) {
    const [name, type] = [this.name(key), typeOf(key)];
    if (type === 'string') return client.set(name, text);
    const size = VALUE_BYTES / FIELDS.length;
    const parts = FIELDS.map((_, at) => text.slice(at * size, (at + 1) * size));
    if (type === 'hash') return client.hset(name, ...parts.flatMap((part, at) => [FIELDS[at]!, part]));
    const transaction = client.multi().del(name);
    if (type === 'list') transaction.rpush(name, ...parts);
    else transaction.zadd(name, ...parts.flatMap((part, at) => [at, part]));
    const replies = await transaction.exec();
    if (replies === null) throw new Error(`the transaction on ${name} was aborted`);
    for (const [error] of replies) if (error !== null) throw error;
    return replies;
  },
};

const CACHE: Schema = {
  table: 'cache',
  mayEvict: true,
  name: (key) => `page:${key}`,
  value,
  read(client, key) {
    return client.get(this.name(key));
  },
  write(client, key, text) {
    const name = this.name(key);
    return key % 9 === 0 ? client.set(name, text, 'EX', CACHE_TTL_SECONDS) : client.set(name, text);
  },
};
