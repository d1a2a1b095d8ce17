/** Tests the blocks of the value log. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { Slabs } from '../../../src/storage/engine/packed-batch.js';
import { Block, BlockEncoder } from '../../../src/storage/values/block.js';

test('incompressible values are readable, and compression resumes soon after them', () => {
  const encoder = new BlockEncoder();
  const [key, location] = [Buffer.from('key'), { file: 1, offset: 0 }];
  const storedBytes = (value: Buffer) => {
    const out = new Slabs();
    const rows = new Slabs();
    rows.addRow(key, value);
    const position = encoder.add(rows.all[0]!, 0);
    const bytes = encoder.close(location, out);
    assert.deepEqual(
      new Block(out.contents()[0]!, location).borrowValue(key, { position, valueBytes: value.length }),
      value,
    );
    return bytes;
  };
  for (let block = 0; block < 100; block++) assert.ok(storedBytes(randomBytes(2000)) < 2030);
  const sizes = Array.from({ length: 30 }, () => storedBytes(Buffer.alloc(2000)));
  assert.ok(sizes.slice(8).every((bytes) => bytes < 200));
});
