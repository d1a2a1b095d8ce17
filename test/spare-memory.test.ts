/** Tests the reuse of buffers. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { SpareMemory } from '../src/util/spare-memory.js';

test('memory is large enough, wastes little, and is handed out once for each release', () => {
  const spares = new SpareMemory(1 << 20);
  for (let bytes = 1; bytes < 5000; bytes++) {
    const memory = spares.take(bytes);
    assert.ok(memory.byteLength >= bytes && memory.byteLength <= 1.125 * bytes);
    spares.release(memory);
    assert.ok(spares.take(bytes) === memory && spares.take(bytes) !== memory);
  }
});

test('the sizes that were released longest ago make room for others', () => {
  const spares = new SpareMemory(1024);
  const all = [256, 256, 128, 512, 2048].map((bytes) => spares.take(bytes));
  for (const memory of all) spares.release(memory);
  assert.deepEqual(
    all.map((memory) => spares.take(memory.byteLength) === memory),
    [true, false, true, true, false],
  );
});
