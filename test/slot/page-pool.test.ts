/** Pages go when memory is short: those in use last, a few in each turn of the event loop, and never one that is written nowhere. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createGeneration, type Generation } from '../../src/slot/model/value-body.js';
import { PagePool } from '../../src/slot/state/pool/page-pool.js';
import { byteListOf } from '../../src/slot/tree/byte-list.js';
import type { TreePage } from '../../src/slot/tree/tree.js';

const PAGES = 100;
const NOTHING: ReadonlySet<string> = new Set();
const LEAF: TreePage = { kind: 'leaf', width: 1, strings: byteListOf([Buffer.from('item')]) };

/** Clean pages: they have been written. */
function poolOf(...lives: readonly Generation[]): PagePool {
  const pool = new PagePool();
  for (const generation of lives) {
    pool.addGeneration(generation);
    pool.publish(generation, new Map(Array.from({ length: PAGES }, (_, i) => [i + 1, LEAF])), 1);
  }
  pool.freeze();
  pool.thaw();
  return pool;
}

const held = (pool: PagePool, generation: Generation): number[] =>
  Array.from({ length: PAGES }, (_, i) => i + 1).filter(
    (page) => pool.find({ generation, page }) !== undefined,
  );

test('one look drops so many at most, the next one goes on behind it, and pages in use are the last', () => {
  const generation = createGeneration(1, 0, 0);
  const pool = poolOf(generation);
  const whole = pool.bytes;
  for (const page of [1, 2, 3]) pool.find({ generation, page });
  assert.deepEqual(pool.evict(0, NOTHING, 10), { pages: 10, hasMore: true });
  assert.deepEqual(pool.evict((whole / PAGES) * 3, NOTHING, 1000), { pages: 87, hasMore: false });
  assert.deepEqual(held(pool, generation), [1, 2, 3]);
});

test('what is not written stays, and is not looked through for ever', () => {
  const generation = createGeneration(1, 0, 0);
  const pool = poolOf(generation);
  pool.publish(generation, new Map([[7, LEAF]]), PAGES + 1);
  assert.deepEqual(pool.evict(0, NOTHING, Number.POSITIVE_INFINITY), { pages: PAGES - 1, hasMore: false });
  pool.freeze();
  assert.deepEqual(pool.evict(0, NOTHING, Number.POSITIVE_INFINITY), { pages: 0, hasMore: false });
  assert.deepEqual(held(pool, generation), [7]);
});

test('a collection that is deleted while its pages are being dropped leaves the figures right', () => {
  const [gone, other] = [createGeneration(1, 0, 0), createGeneration(2, 0, 0)];
  const pool = poolOf(gone, other);
  const half = pool.bytes / 2;
  pool.evict(0, NOTHING, 10);
  pool.retire(gone);
  assert.equal(pool.bytes, half);
  pool.evict(0, NOTHING, Number.POSITIVE_INFINITY);
  assert.equal(pool.bytes, 0);
});
