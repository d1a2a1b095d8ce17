/** Tests that sorting keys by their numeric prefixes gives the same order as a comparison sort. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { sortedIndexes, sortKeepingLast } from '../../src/slot/tree/key-sort.js';

/**
 * Generates keys with shared prefixes, keys that end within the prefix, and zero bytes, which the sort also
 * uses as padding.
 */
const key = fc
  .tuple(
    fc.constantFrom('', 'ab', 'abcd', 'abcdefgh', '\0\0\0\0', 'abcd\0\0\0\0'),
    fc.array(fc.constantFrom(0, 1, 200), { maxLength: 5 }),
  )
  .map(([start, suffix]) => Buffer.concat([Buffer.from(start), Buffer.from(suffix)]));

test('sorts keys bytewise and stably', async () => {
  await fc.assert(
    fc.property(fc.array(key, { maxLength: 200, size: 'max' }), (keys) => {
      const expected = keys.map((_, i) => i).sort((a, b) => Buffer.compare(keys[a]!, keys[b]!) || a - b);
      assert.deepEqual(sortedIndexes(keys), expected);
    }),
  );
});

test('keeps the last of several changes to one key', async () => {
  await fc.assert(
    fc.property(fc.array(key, { maxLength: 60, size: 'max' }), (keys) => {
      const all = keys.map((one, at) => ({ key: one, at }));
      const last = new Map(all.map((one) => [one.key.toString('latin1'), one]));
      const expected = [...last.values()].sort((a, b) => Buffer.compare(a.key, b.key));
      assert.deepEqual(sortKeepingLast(all), expected);
    }),
  );
});

test('sorts keys that are in order, or in order except for the last one', async () => {
  await fc.assert(
    fc.property(fc.array(key, { maxLength: 20 }), key, (first, last) => {
      const keys = [...first.sort(Buffer.compare), last];
      const expected = keys.map((_, i) => i).sort((a, b) => Buffer.compare(keys[a]!, keys[b]!) || a - b);
      assert.deepEqual(sortedIndexes(keys), expected);
    }),
  );
});
