/** Tests the sort with which the storage thread orders the rows of a checkpoint. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { EngineWrite } from '../../src/storage/engine/engine.js';
import { SLAB_BYTES_MAX, Slabs } from '../../src/storage/engine/packed-batch.js';
import { sortRows } from '../../src/storage/engine/row-sort.js';

function sorted(writes: readonly EngineWrite[]): EngineWrite[] {
  const slabs = new Slabs();
  for (const write of writes) slabs.addWrite(write);
  return [...sortRows(slabs)];
}

const byKey = (a: EngineWrite, b: EngineWrite): number => a.key.compare(b.key);

test('rows are sorted by key, and the versions of a key keep their order', async () => {
  const row = fc.record({
    prefix: fc.constantFrom('', 'a', 'a long common prefix'),
    bytes: fc.array(fc.constantFrom(0, 1, 0xff), { maxLength: 9 }),
    valueBytes: fc.oneof(
      { weight: 50, arbitrary: fc.integer({ min: -9, max: 3000 }) },
      { weight: 1, arbitrary: fc.constant(SLAB_BYTES_MAX) },
    ),
  });
  await fc.assert(
    fc.property(fc.array(row, { maxLength: 300, size: 'max' }), (rows) => {
      const writes = rows.map(({ prefix, bytes, valueBytes }, at): EngineWrite => {
        const key = Buffer.from([...Buffer.from(prefix), ...bytes, 1]);
        return valueBytes % 5 === 0 || valueBytes < 0
          ? { kind: 'delete', key }
          : { kind: 'put', key, value: Buffer.alloc(valueBytes, at) };
      });
      assert.deepEqual(sorted(writes), writes.toSorted(byKey));
    }),
  );
});

test('keys that defeat the sort keep all their versions in order', () => {
  const nested = Array.from({ length: 400 }, (_, at) => Buffer.alloc(8 * (400 - at), 'a'));
  const padded = [3, 1, 2].map((length) => Buffer.alloc(length));
  const keys = [...nested, ...padded, ...padded, ...nested];
  const writes = keys.map((key, at): EngineWrite => ({ kind: 'put', key, value: Buffer.from(`${at}`) }));
  assert.deepEqual(sorted(writes).sort(byKey), writes.toSorted(byKey));
});
