/** Compares approximate KNN with an exact search, on postings that are kept in memory. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Reservation } from '../../src/runtime/memory/account.js';
import { MemoryTree } from '../../src/runtime/memory/tree.js';
import { seededRandom } from '../../src/runtime/random.js';
import type { IndexDefinition, VectorField } from '../../src/search/index/definition.js';
import { encodeVector } from '../../src/search/index/vectors.js';
import { ApproximateIndex, VECTORS_MIN } from '../../src/search/legacy/approximate-index.js';
import { type Matches, UNSCORED } from '../../src/search/legacy/matches.js';
import { measureDistances, selectCandidates } from '../../src/search/legacy/nearest.js';
import { MemoryPostings, StoredPostings } from '../../src/search/legacy/sources.js';
import { termOf } from '../../src/search/legacy/terms.js';
import {
  type DerivedIndex,
  type IndexReader,
  type PostingBatch,
  postingRow,
} from '../../src/slot/model/secondary-index.js';
import { loopbackEnv } from '../rpc/loopback.js';

const DIMENSIONS = 20;
const KEYS = VECTORS_MIN + 200;
const K = 10;

class TestSlot implements IndexReader {
  readonly derived = new Map<string, DerivedIndex>();
  readonly changedKeys = new Set<string>();
  readonly env = {
    memory: new MemoryTree(),
    jobs: loopbackEnv().jobs,
    monotonicMs: (): number => this.nowMs,
  };
  readonly reservation = new Reservation(this.env.memory.queries);
  rowPrefix = '';
  readonly random = seededRandom(1);
  readonly index: IndexDefinition;
  nowMs = 0;
  afterBatch = (): void => {};
  private readonly field: VectorField;
  private readonly values = new Map<string, string>();
  private sorted: MemoryPostings | undefined;

  constructor(metric: VectorField['metric'], keys = KEYS, vectorsPerKey = 1) {
    const format = { elementType: 'FLOAT32', dimensions: DIMENSIONS, metric } as const;
    this.field = {
      type: 'VECTOR',
      algorithm: 'HNSW',
      identifier: '$.v',
      name: 'v',
      flags: [],
      tuning: {},
      ...format,
    };
    this.index = {
      id: 1,
      name: 'i',
      keyType: 'JSON',
      prefixes: [''],
      language: 'english',
      score: 1,
      options: [],
      fields: [this.field],
    };
    for (let n = 0; n < keys; n++)
      this.write(`k${n}`, Array.from({ length: vectorsPerKey }, () => this.vector()).join(''));
  }

  async getCurrent(row: string): Promise<{ readonly value: string | undefined }> {
    return { value: this.values.get(row) };
  }

  /** Returns a vector from one of 30 overlapping clusters. */
  vector(offset = 0): string {
    const center = seededRandom(this.random.below(30));
    return encodeVector(
      this.field,
      Array.from({ length: DIMENSIONS }, () => offset + center.float() + this.random.float() - 1),
    );
  }

  write(key: string, after: string | undefined): void {
    const row = postingRow(termOf(1, 0), key);
    if (after === undefined) this.values.delete(row);
    else this.values.set(row, after);
    this.sorted = undefined;
    for (const index of this.derived.values())
      index.onChange!({ row, before: undefined, after, isRewrite: true });
  }

  async build(): Promise<ApproximateIndex> {
    const approximate = ApproximateIndex.of(this, this.index, 0);
    await approximate.building;
    return approximate;
  }

  /** Returns the nearest keys, and the number of keys that were measured. */
  async search(
    blob: string,
    options: { isExact?: boolean; filter?: Matches | undefined; effort?: number } = {},
  ): Promise<{ keys: string[]; measured: number }> {
    const { isExact, filter, effort } = options;
    const knn = { field: 0, blob, distanceName: 'd', k: K, effort };
    const stored = new StoredPostings(this, this.index, Number.POSITIVE_INFINITY);
    const candidates = isExact ? filter : await selectCandidates(this.index, stored, knn, filter);
    const matches = [...(await measureDistances(this.index, stored, knn, candidates))];
    matches.sort(([, a], [, b]) => a.distances![0]![1] - b.distances![0]![1]);
    return { keys: matches.slice(0, K).map(([key]) => key), measured: matches.length };
  }

  async assertRecall(
    minimum: number,
    options: { filter?: Matches; effort?: number; offset?: number } = {},
  ): Promise<void> {
    const queries = 6;
    let found = 0;
    for (let n = 0; n < queries; n++) {
      const blob = this.vector(options.offset);
      const exact = await this.search(blob, { ...options, isExact: true });
      const { keys, measured } = await this.search(blob, options);
      assert.ok(measured > K && measured < 5 * K, `measured ${measured} keys`);
      found += keys.filter((key) => exact.keys.includes(key)).length;
    }
    assert.ok(found >= minimum * queries * K, `found ${found} of ${queries * K} neighbors`);
  }

  async sweep(
    from: string,
    to: string,
    count: number,
    onBatch: (batch: PostingBatch) => void,
  ): Promise<void> {
    this.sorted ??= new MemoryPostings([[...this.values]]);
    const postings: [string, string][] = [];
    // The scan is synchronous, so no write can come between it and the callback.
    void this.sorted.scan({ from, to }, (row, value) => postings.push([row, value]) <= count);
    onBatch({ postings: postings.slice(0, count), next: postings[count]?.[0] });
    this.afterBatch();
  }

  getMany = async (rows: readonly string[]): Promise<(string | undefined)[]> =>
    rows.map((row) => this.values.get(row));
  waitAtMost = (promise: Promise<void>): Promise<void> => promise;
  yieldIfDue = (): undefined => undefined;
  withView = (): never => assert.fail('KNN reads only postings');
}

const everyNth = (step: number): Matches =>
  new Map(Array.from({ length: KEYS / step }, (_, n) => [`k${n * step}`, UNSCORED]));

for (const metric of ['L2', 'IP', 'COSINE'] as const)
  test(`${metric}: recall is high, with and without a filter`, async () => {
    const slot = new TestSlot(metric);
    assert.equal((await slot.search(slot.vector())).measured, KEYS, 'the search is exact during the build');
    await slot.build();
    await slot.assertRecall(0.95);
    await slot.assertRecall(0.95, { filter: everyNth(4) });
    await slot.assertRecall(1, { effort: 1000 });
    assert.equal((await slot.search(slot.vector(), { filter: everyNth(100) })).measured, KEYS / 100);
  });

test('writes during and after the build are seen at once, also for keys with several vectors', async () => {
  const slot = new TestSlot('L2', 2000, 3);
  const moved = new Map<string, string>();
  slot.afterBatch = () => {
    const [key, vector] = [`k${slot.random.below(1000)}`, slot.vector()];
    moved.set(key, vector);
    slot.write(key, slot.vector() + vector + slot.vector());
  };
  const approximate = await slot.build();
  slot.afterBatch = () => {};
  for (let n = 1000; n < 1300; n++) slot.write(`k${n}`, undefined);
  assert.equal(approximate.size, 3 * 1700);
  for (const [key, vector] of moved) assert.equal((await slot.search(vector)).keys[0], key);
  await slot.assertRecall(0.95);
  const query = slot.vector();
  slot.write('new', query);
  assert.equal((await slot.search(query)).keys[0], 'new');
  for (const after of [slot.vector(5), undefined]) {
    slot.write('new', after);
    const keys = await approximate.findCandidates(query, { count: K, effort: 1, pause: () => undefined });
    assert.deepEqual([keys?.length, keys?.includes('new')], [K, false]);
  }
});

test('the index is built when the slot has grown, and rebuilt when the data has drifted', async () => {
  const slot = new TestSlot('L2', 100);
  const budget = slot.env.memory.vectorIndexes;
  assert.equal((await slot.build()).size, 0);
  for (let n = 100; n < KEYS; n++) slot.write(`k${n}`, slot.vector());
  assert.equal((await slot.build()).size, KEYS);
  const { usedBytes } = budget;
  for (let n = 0; n < KEYS; n++) slot.write(`k${n}`, slot.vector(1000));
  await slot.build();
  await slot.assertRecall(0.95, { offset: 1000 });
  assert.ok(budget.usedBytes < 1.5 * usedBytes, 'the old file was released');
});

test('the search is exact while the memory budget is exhausted', async () => {
  const slot = new TestSlot('L2');
  const budget = slot.env.memory.vectorIndexes;
  budget.limitBytes = 4_000_000;
  const other = new Reservation(budget);
  other.grow(3_000_000);
  await slot.build();
  assert.equal(budget.usedBytes, 3_000_000);
  assert.equal((await slot.search(slot.vector())).measured, KEYS);
  other.release();
  slot.nowMs += 60_000;
  const approximate = await slot.build();
  assert.equal(approximate.size, KEYS);
  other.grow(budget.limitBytes - budget.usedBytes);
  const vector = slot.vector();
  for (let n = 0; n < 100; n++) slot.write(`new${n}`, vector);
  assert.equal((await slot.search(vector)).measured, KEYS + 100);
});
