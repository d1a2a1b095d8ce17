/** Tests the Bloom filter of evicted keys. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { KeyFilter } from '../../src/slot/state/pool/key-filter.js';
import { hashKey, hashName } from '../../src/slot/state/pool/name-hash.js';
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

test('a key has the same hash as its name', () => {
  for (const name of ['', '\x00', '\xff\x80', ...keyNames('user:', 100)])
    assert.equal(hashKey(Buffer.from(name, 'latin1')), hashName(name));
});

test('keys that were ruled out together are found once they have been added', () => {
  const filter = new KeyFilter();
  const hashes = Int32Array.from(keyNames('user:', 60_000), hashName);
  for (let from = 0; from < hashes.length; from += 500) {
    filter.ruleOut(hashes.subarray(Math.max(0, from - 500), from + 500));
    for (const hash of hashes.subarray(from, from + 500))
      filter.add(hash, Number.POSITIVE_INFINITY, hash % 2 === 0);
    assert.ok(hashes.subarray(Math.max(0, from - 1000), from + 500).every((hash) => filter.mayContain(hash)));
  }
});

test('similar names collide about as rarely as random numbers', () => {
  const binary = Array.from({ length: 100_000 }, (_, at) =>
    String.fromCharCode(at & 255, (at >> 8) & 255, at >> 16),
  );
  const names = [
    ...keyNames('user:', 100_000),
    ...keyNames('', 100_000).map((name) => `${name}:profile`),
    ...binary,
  ];
  assert.ok(names.length - new Set(names.map(hashName)).size < 30);
});
