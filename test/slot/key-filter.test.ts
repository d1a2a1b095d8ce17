/** Tests the Bloom filter of evicted keys. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyFilter } from '../../src/slot/state/pool/key-filter.js';
import { hashName } from '../../src/slot/state/pool/name-hash.js';
import { keyNames } from './pool-harness.js';

test('a filter with several stages has no false negatives, few false positives and a small size', () => {
  const filter = new KeyFilter();
  const names = [...keyNames('user:', 120_000), '', '\x00', '\x00\x00', '\xff'.repeat(1000)];
  assert.ok(names.every((name) => filter.add(hashName(name), Number.POSITIVE_INFINITY)));
  assert.ok(names.every((name) => filter.mayContain(hashName(name))));
  const others = keyNames('user:-', 50_000);
  const falsePositives = others.filter((name) => filter.mayContain(hashName(name))).length;
  assert.ok(falsePositives < 0.003 * others.length, `${falsePositives} false positives`);
  assert.ok(filter.bytes < 5 * names.length, `${filter.bytes} bytes`);
});

test('a filter rejects a new key rather than exceed its size limit, and keeps the earlier keys', () => {
  const names = keyNames('user:', 50_000);
  for (const bytesMax of [0, 31, 1000.5, 40_000, 60_000]) {
    const filter = new KeyFilter();
    const added = names.findIndex((name) => !filter.add(hashName(name), bytesMax));
    assert.ok(added >= Math.floor(bytesMax / 32) * 16, `${added} keys in ${bytesMax} bytes`);
    assert.ok(filter.bytes <= bytesMax);
    assert.ok(names.slice(0, added).every((name) => filter.mayContain(hashName(name))));
  }
});

test('adding the same key again takes no space', () => {
  const filter = new KeyFilter();
  assert.equal(filter.mayContain(hashName('key')), false);
  for (let count = 0; count < 1000; count++) assert.ok(filter.add(hashName('key'), 32));
  assert.equal(filter.bytes, 32);
});
