/** Runs writes and queries in a simulated cluster, and compares the results with the model. */
import assert from 'node:assert/strict';
import type { Random } from '../../src/runtime/random.js';
import { pick } from '../sim/scenario.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import { checkGroups, GROUPING } from './aggregations.js';
import {
  bruteForce,
  type Doc,
  type ModelQuery,
  randomDoc,
  randomPageQuery,
  randomQuery,
  range,
} from './model.js';
import { type Request, sendAll } from './requests.js';
import { randomWrite, store, TTL_MS, toBlob } from './writes.js';

/** The name of an index, which is also the prefix of its keys. */
export type IndexName = 'h' | 'j';
export const INDEXES: readonly IndexName[] = ['h', 'j'];

const VECTOR_FORMAT = ['TYPE', 'FLOAT32', 'DIM', '3', 'DISTANCE_METRIC', 'L2'];
const SCHEMA = [
  ['tags', 'TAG', 'INDEXMISSING'],
  ['n', 'NUMERIC'],
  ['place', 'GEO'],
  ['words', 'TEXT', 'SORTABLE'],
  ['label', 'TAG', 'SORTABLE'],
  ['rank', 'NUMERIC', 'SORTABLE'],
  ['vector', 'VECTOR', 'FLAT', '6', ...VECTOR_FORMAT],
  // With this effort, a search reads all clusters, and so must be exact.
  ['clustered', 'VECTOR', 'HNSW', '8', ...VECTOR_FORMAT, 'EF_RUNTIME', '1000'],
];
/** Covers the differences between the nodes' clocks. */
const CLOCK_MARGIN_MS = 15;
const UNLIMITED = 100_000;
const SCORERS = ['BM25STD', 'BM25STD', 'BM25', 'TFIDF', 'TFIDF.DOCNORM', 'DISMAX'];

type Versions = ReadonlyMap<string, readonly (Doc | undefined)[]>;
type Hit = readonly [key: string, rev: number];

function fieldArguments(index: IndexName, [name, ...rest]: readonly string[]): string[] {
  const source = name === 'clustered' ? 'vector' : name!;
  return [index === 'j' ? `$.${source}` : source, 'AS', name!, ...rest];
}

export function createCommand(index: IndexName): string[] {
  const fields = SCHEMA.flatMap((field) => fieldArguments(index, field));
  return [
    'FT.CREATE',
    index,
    'ON',
    index === 'j' ? 'JSON' : 'HASH',
    'PREFIX',
    '1',
    `${index}:`,
    'SCHEMA',
    ...fields,
  ];
}

export function alterCommand(index: IndexName): string[] {
  return ['FT.ALTER', index, 'SCHEMA', 'ADD', ...fieldArguments(index, ['extra', 'NUMERIC'])];
}

function queryArguments(index: IndexName, { text, probe }: ModelQuery): string[] {
  return [index, text, 'PARAMS', '2', 'probe', toBlob(probe), 'DIALECT', '2'];
}

function searchCommand(index: IndexName, query: ModelQuery): string[] {
  const { sort, offset, count } = query;
  return [
    ...['FT.SEARCH', ...queryArguments(index, query)],
    ...['RETURN', '1', index === 'j' ? '$.rev' : 'rev', 'LIMIT', `${offset}`, `${count}`],
    ...(sort === undefined ? [] : ['SORTBY', ...sort]),
  ];
}

function parseResult(reply: unknown, label: string): { total: number; hits: Hit[] } {
  assert.ok(Array.isArray(reply), `${label}: ${reply}`);
  const hits = range((reply.length - 1) / 2).map(
    (at): Hit => [reply[1 + 2 * at], Number(reply[2 + 2 * at][1])],
  );
  assert.equal(new Set(hits.map(([key]) => key)).size, hits.length, `${label}: duplicate results`);
  return { total: reply[0], hits };
}

export class SearchWorkload {
  readonly docs = new Map<string, Doc>();
  /** The indexes that are complete, and whether they have the field that FT.ALTER adds. */
  readonly ready = new Map<IndexName, { readonly hasExtra: boolean }>();
  private rev = 0;

  constructor(
    readonly sim: SimCluster,
    readonly random: Random,
    private readonly keysPerIndex: number,
  ) {}

  async run(...request: Request): Promise<unknown[]> {
    return (await sendAll(this.sim, this.random, [request]))[0]!;
  }

  pass(ms: number): Promise<unknown> {
    return this.sim.scheduler.runUntil(this.sim.scheduler.nowUs + ms * 1000);
  }

  async fill(): Promise<void> {
    const keys = INDEXES.flatMap((index) => range(this.keysPerIndex).map((at) => `${index}:${at}`));
    for (const key of keys) this.docs.set(key, randomDoc(this.random, ++this.rev));
    for (let at = 0; at < keys.length; at += 100) {
      const replies = await this.run(
        ...keys.slice(at, at + 100).map((key) => store(key, this.docs.get(key)!)[1]!),
      );
      assert.deepEqual(
        replies.filter((reply) => reply instanceof Error),
        [],
      );
    }
  }

  /** Waits for the backfill, and checks the document counts. */
  async awaitIndex(index: IndexName, hasExtra: boolean): Promise<void> {
    for (let attempt = 0; ; attempt++) {
      const [info] = (await this.run(['FT.INFO', index])) as [unknown[]];
      assert.ok(Array.isArray(info) && attempt < 500, `the backfill of ${index} did not finish: ${info}`);
      const value = (name: string): unknown => info[info.indexOf(name) + 1];
      if (value('indexing') === 0) {
        const docs = this.docsOf(index);
        const failures = docs.filter(([, { n }]) => n === 'invalid').length;
        assert.deepEqual(
          [value('num_docs'), value('hash_indexing_failures')],
          [docs.length - failures, failures],
        );
        this.ready.set(index, { hasExtra });
        return;
      }
      await this.pass(20);
    }
  }

  private docsOf(index: IndexName): (readonly [string, Doc])[] {
    return [...this.docs].filter(([key]) => key.startsWith(index));
  }

  private randomQueries(count: number): (readonly [IndexName, ModelQuery])[] {
    return range(this.ready.size === 0 ? 0 : count).map(() => {
      const [index, { hasExtra }] = pick(this.random, [...this.ready]);
      return [index, randomQuery(this.random, hasExtra)];
    });
  }

  /** Checks the totals, pages and order of queries that run while no document changes. */
  checkQueries(count: number, spreadUs = 1): Promise<void> {
    return this.checkSearches(this.randomQueries(count), spreadUs);
  }

  checkPages(count: number): Promise<void> {
    const { random, keysPerIndex } = this;
    return this.checkSearches(
      range(count).map(() => [pick(random, INDEXES), randomPageQuery(random, keysPerIndex)]),
    );
  }

  async checkAggregations(count: number): Promise<void> {
    for (const [index, query] of this.randomQueries(count).filter(([, { k }]) => k === undefined)) {
      const [reply] = await this.run(['FT.AGGREGATE', ...queryArguments(index, query), ...GROUPING]);
      const matches = bruteForce({ ...query, sort: undefined }, this.docsOf(index));
      checkGroups(
        reply,
        matches.map(([, doc]) => doc),
        `${index} ${query.text}`,
      );
    }
  }

  async checkTagValues(index: IndexName): Promise<void> {
    const [values] = (await this.run(['FT.TAGVALS', index, 'tags'])) as [string[]];
    const expected = this.docsOf(index).flatMap(([, { n, tags = [] }]) => (n === 'invalid' ? [] : tags));
    assert.deepEqual(values.sort(), [...new Set(expected)].sort());
  }

  /** Checks that patches and merges leave the scores that a new index of the same documents gives. */
  async checkScores(index: IndexName): Promise<void> {
    const searches = range(20).map(() => [
      ...['FT.SEARCH', ...queryArguments(index, randomQuery(this.random, false)), 'NOCONTENT', 'WITHSCORES'],
      ...['SCORER', pick(this.random, SCORERS), 'LIMIT', '0', `${UNLIMITED}`],
    ]);
    const before = await this.run(...searches);
    assert.deepEqual(await this.run(['FT.DROPINDEX', index], createCommand(index)), ['OK', 'OK']);
    await this.awaitIndex(index, false);
    for (const [at, reply] of (await this.run(...searches)).entries()) {
      assert.ok(Array.isArray(reply), String(reply));
      assert.deepEqual([searches[at]!.join(' '), before[at]], [searches[at]!.join(' '), reply]);
    }
  }

  private async checkSearches(
    queries: readonly (readonly [IndexName, ModelQuery])[],
    spreadUs = 1,
  ): Promise<void> {
    const requests = queries.map(([index, query]) => [searchCommand(index, query)]);
    const replies = await sendAll(this.sim, this.random, requests, spreadUs);
    queries.forEach(([index, query], at) => {
      const label = `${index} ${JSON.stringify(query)}`;
      const { total, hits } = parseResult(replies[at]![0], label);
      const expected = bruteForce(query, this.docsOf(index)).map(([key, { rev }]): Hit => [key, rev]);
      const page = expected.slice(query.offset, query.offset + query.count);
      assert.deepEqual([total, hits.length], [expected.length, page.length], label);
      if (query.sort !== undefined || query.k !== undefined) assert.deepEqual(hits, page, label);
      const revs = new Map(expected);
      for (const [key, rev] of hits) assert.equal(rev, revs.get(key), `${label}: ${key}`);
    });
  }

  /** Runs writes, queries and the `others` concurrently. Resolves with the replies to the others. */
  async race(
    writeCount: number,
    queryCount: number,
    spreadUs: number,
    others: Request[] = [],
  ): Promise<unknown[]> {
    const { random, docs } = this;
    const used = new Set<string>();
    const unusedKey = (index: IndexName): string => {
      const key = `${index}:${random.below(this.keysPerIndex)}`;
      return used.size < used.add(key).size ? key : unusedKey(index);
    };
    const writes = range(writeCount).map(() => {
      const index = pick(random, INDEXES);
      return randomWrite(random, ++this.rev, [unusedKey(index), unusedKey(index)], docs);
    });
    const versions = new Map(Array.from(docs, ([key, doc]) => [key, [doc] as readonly (Doc | undefined)[]]));
    for (const [key, later] of writes.flatMap((write) => write.versions)) {
      versions.set(key, [docs.get(key), ...later]);
      if (later.at(-1) === undefined) docs.delete(key);
      else docs.set(key, later.at(-1)!);
    }
    const queries = this.randomQueries(queryCount).map(
      ([index, query]) => [index, { ...query, offset: 0, count: pick(random, [10, UNLIMITED]) }] as const,
    );
    const searches = queries.map(([index, query]) => [searchCommand(index, query)]);
    const requests = [...searches, ...others, ...writes.map(({ request }) => request)];
    const replies = await sendAll(this.sim, random, requests, spreadUs);
    // A RENAME that is repeated after a fault may already have been applied.
    for (const reply of replies.slice(searches.length + others.length).flat(2))
      assert.ok(!(reply instanceof Error) || /no such key/.test(reply.message), String(reply));
    for (const [at, [index, query]] of queries.entries())
      checkConcurrentResult(index, query, replies[at]![0], versions);
    await this.pass(TTL_MS + CLOCK_MARGIN_MS);
    return replies.slice(searches.length, searches.length + others.length).flat();
  }
}

/** Every result must be a version that matches, and a key must be found if all of its versions match. */
function checkConcurrentResult(
  index: IndexName,
  query: ModelQuery,
  reply: unknown,
  versions: Versions,
): void {
  const label = `during writes, ${index} ${JSON.stringify(query)}`;
  const { total, hits } = parseResult(reply, label);
  const isMatch = (doc: Doc | undefined): boolean => doc !== undefined && query.matches(doc);
  for (const [key, rev] of hits)
    assert.ok(
      versions.get(key)?.some((doc) => doc?.rev === rev && isMatch(doc)),
      `${label}: ${key} at ${rev}`,
    );
  const own = [...versions].filter(([key]) => key.startsWith(index));
  const certain = own.filter(([, docs]) => docs.every(isMatch));
  const possible = own.filter(([, docs]) => docs.some(isMatch));
  const [min, max] = [certain, possible].map(({ length }) => Math.min(length, query.k ?? length));
  assert.ok(total >= min! && total <= max!, `${label}: the total ${total} is not between ${min} and ${max}`);
  assert.equal(hits.length, Math.min(total, query.count), label);
  if (query.k !== undefined || hits.length < total) return;
  const found = new Map(hits);
  for (const [key] of certain) assert.ok(found.has(key), `${label}: ${key} is missing`);
}
