/**
 * Tests how a node's slots share the buffer pool. A slot may use memory that others leave unused, and is
 * always entitled to its own share.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Reservation } from '../../src/runtime/memory/account.js';
import { MemoryTree } from '../../src/runtime/memory/tree.js';
import { SharedPool } from '../../src/slot/state/pool/shared-pool.js';

/** One sixty-fourth of the pool (100 bytes) is headroom. */
const POOL = { poolBytes: 6400 };

test('one slot may use the memory that others leave unused, and must release it when they need it', () => {
  const pool = new SharedPool(POOL);
  const called: string[] = [];
  const join = (name: string) => pool.join(() => called.push(name));
  const [large, small] = [join('large'), join('small'), join('idle'), join('idler')];
  assert.equal(large!.reportUsage(6000), 6000);
  assert.equal(large!.reportUsage(7000), 6300);
  assert.equal(large!.reportUsage(6300), 6300);
  assert.deepEqual(called, []);

  assert.equal(small!.reportUsage(1300), 1300);
  assert.deepEqual(called, ['large']);
  assert.equal(large!.reportUsage(6300), 5000);
  assert.equal(large!.reportUsage(5000), 5000);

  assert.equal(small!.reportUsage(6400), 1600, 'each slot keeps its own share');
  assert.equal(large!.reportUsage(5000), 1600);
});

test('a slot that leaves frees its memory, and its later reports are ignored', () => {
  const pool = new SharedPool(POOL);
  const [one, other] = [pool.join(() => {}), pool.join(() => {})];
  one.reportUsage(6000);
  one.leave();
  one.reportUsage(6000);
  assert.equal(other.reportUsage(6300), 6300);
  assert.equal(other.shareBytes, 6400);
});

test('a slot that cannot shrink is not asked to on every report', () => {
  const pool = new SharedPool(POOL);
  let calls = 0;
  const stuck = pool.join(() => calls++);
  const growing = pool.join(() => {});
  stuck.reportUsage(6300);
  for (let bytes = 1; bytes <= 1000; bytes++) growing.reportUsage(bytes);
  assert.equal(calls, 10);
});

test('a reservation shrinks the pool to a quarter, and fails beyond that', () => {
  const memory = new MemoryTree();
  memory.root.limitBytes = 800_000;
  let shrinks = 0;
  const slot = new SharedPool({ poolBytes: 640_000 }, memory).join(() => shrinks++);
  assert.equal(slot.reportUsage(600_000), 600_000);
  const query = new Reservation(memory.queries);
  query.grow(640_000);
  assert.equal(shrinks, 1);
  assert.equal(slot.reportUsage(600_000), 160_000);
  assert.throws(() => query.grow(1), /OOM .* queries/);
  query.release();
  assert.equal(slot.reportUsage(600_000), 600_000);
});

test("the engine's table indexes take up to half of the pool", () => {
  const memory = new MemoryTree();
  const slot = new SharedPool({ poolBytes: 640_000 }, memory).join(() => {});
  for (const [indexBytes, poolBytes] of [
    [0, 640_000],
    [100_000, 540_000],
    [900_000, 320_000],
    [0, 640_000],
  ]) {
    memory.tableIndexes.set(indexBytes!);
    assert.equal(slot.reportUsage(1_000_000), poolBytes);
  }
});
