/** Tests that the shortcuts of the block compressor lose no data and little space. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../src/runtime/random.js';
import { compressSnappy, decompressSnappy } from '../../../src/storage/snappy.js';
import { BlockCompressor } from '../../../src/storage/values/block-compressor.js';
import { randomValue } from './harness.js';

const random = seededRandom(1);
const hex = (bytes: number) => randomValue(random, bytes).toString('hex');
const word = () => ['accepted', 'rejected', 'archived', 'awaiting'][Math.floor(4 * random.float())];

const ROWS = {
  'fixed layout': () => `session:${hex(4)}:token=${hex(24)};scope=read,write;`,
  'fixed layout with repeated words': () =>
    `order:${hex(4)}${word()}${word()}${word()}${hex(2)};currency=EUR;`,
  'varying lengths': () => JSON.stringify({ id: hex(1 + Math.floor(12 * random.float())), state: word() }),
  noise: () => randomValue(random, 60).toString('latin1'),
};

test('blocks round-trip, and are nearly as small as with full effort, while the kind of data changes', () => {
  const compressor = new BlockCompressor();
  const out = Buffer.alloc(8192);
  for (const [kind, row] of [...Object.entries(ROWS), ...Object.entries(ROWS)]) {
    let [bytes, bytesMin] = [0, 0];
    for (let block = 0; block < 1000; block++) {
      const rows = Buffer.from(Array.from({ length: 30 }, row).join(''), 'latin1');
      const end = compressor.compress(rows, out, 5);
      assert.deepEqual(decompressSnappy(out.subarray(0, end), 5), rows);
      bytes += end - 5;
      bytesMin += compressSnappy(rows, out, 0);
    }
    assert.ok(bytes <= 1.03 * bytesMin, `${kind}: ${bytes} bytes instead of ${bytesMin}`);
  }
});
