/**
 * Tests page eviction from the buffer pool: recently used pages are evicted last, each pass is limited, and
 * dirty pages are never evicted.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createGeneration, type Generation } from '../../src/slot/model/value-body.js';
import { WriteBuffer } from '../../src/slot/state/buffer/write-buffer.js';
import { PagePool } from '../../src/slot/state/pool/page-pool.js';
import { byteListOf } from '../../src/slot/tree/byte-list.js';
import type { TreePage } from '../../src/slot/tree/tree.js';

const PAGES = 100;
const NOTHING: ReadonlySet<string> = new Set();
const LEAF: TreePage = { kind: 'leaf', width: 1, strings: byteListOf([Buffer.from('item')]) };

/** Returns a pool of clean pages. */
function poolOf(...generations: readonly Generation[]): PagePool {
  const pool = new PagePool(new WriteBuffer(1));
  for (const generation of generations) {
    pool.addGeneration(generation);
    pool.publish(generation, new Map(Array.from({ length: PAGES }, (_, i) => [i + 1, LEAF])), 1);
  }
  pool.buffer.freeze();
  pool.onWritten(pool.buffer.thaw());
  return pool;
}

const cachedPages = (pool: PagePool, generation: Generation): number[] =>
  Array.from({ length: PAGES }, (_, i) => i + 1).filter(
    (page) => pool.find({ generation, page }) !== undefined,
  );

test('an eviction pass is limited, the next pass resumes after it, and recently used pages are evicted last', () => {
  const generation = createGeneration(1, 0, 0);
  const pool = poolOf(generation);
  const totalBytes = pool.bytes;
  for (const page of [1, 2, 3]) pool.find({ generation, page });
  assert.deepEqual(pool.evict(0, NOTHING, 10), { pages: 10, hasMore: true });
  assert.deepEqual(pool.evict((totalBytes / PAGES) * 3, NOTHING, 1000), { pages: 87, hasMore: false });
  assert.deepEqual(cachedPages(pool, generation), [1, 2, 3]);
});

test('dirty pages are not evicted, and the pass still terminates', () => {
  const generation = createGeneration(1, 0, 0);
  const pool = poolOf(generation);
  pool.publish(generation, new Map([[7, LEAF]]), PAGES + 1);
  assert.deepEqual(pool.evict(0, NOTHING, Number.POSITIVE_INFINITY), { pages: PAGES - 1, hasMore: false });
  pool.buffer.freeze();
  assert.deepEqual(pool.evict(0, NOTHING, Number.POSITIVE_INFINITY), { pages: 0, hasMore: false });
  assert.deepEqual(cachedPages(pool, generation), [7]);
});

test('the byte count stays correct if a collection is deleted during eviction', () => {
  const [deleted, other] = [createGeneration(1, 0, 0), createGeneration(2, 0, 0)];
  const pool = poolOf(deleted, other);
  const half = pool.bytes / 2;
  pool.evict(0, NOTHING, 10);
  pool.retire(deleted);
  assert.equal(pool.bytes, half);
  pool.evict(0, NOTHING, Number.POSITIVE_INFINITY);
  assert.equal(pool.bytes, 0);
});
