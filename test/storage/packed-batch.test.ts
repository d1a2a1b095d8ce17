/** Tests the reuse of the buffers that hold packed rows. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SLAB_BYTES_MAX, Slabs } from '../../src/storage/engine/packed-batch.js';

function filled(count: number): Slabs {
  const slabs = new Slabs();
  while (slabs.all.length < count) slabs.addGap(Buffer.from('key'), SLAB_BYTES_MAX / 2);
  return slabs;
}

test('a large batch reuses each buffer of the previous one exactly once', () => {
  const first = filled(200);
  const released = new Set(first.all);
  first.release();
  const { all } = filled(210);
  assert.equal(new Set(all).size, 210);
  assert.equal(all.filter((slab) => released.has(slab)).length, 200);
});
