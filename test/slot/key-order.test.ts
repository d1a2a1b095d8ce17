/** Sorting keys by their first bytes as numbers comes to the order of a comparing sort. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { sortedIndexes, sortKeepingLast } from '../../src/slot/tree/key-sort.js';

/** Many with the same beginning, some that end within it, and zeros, which stand for what is beyond an end. */
const key = fc
  .tuple(
    fc.constantFrom('', 'ab', 'abcd', 'abcdefgh', '\0\0\0\0', 'abcd\0\0\0\0'),
    fc.array(fc.constantFrom(0, 1, 200), { maxLength: 5 }),
  )
  .map(([start, rest]) => Buffer.concat([Buffer.from(start), Buffer.from(rest)]));

test('keys come in bytewise order, equal ones in the order given', () => {
  fc.assert(
    fc.property(fc.array(key, { maxLength: 200, size: 'max' }), (keys) => {
      const expected = keys.map((_, i) => i).sort((a, b) => Buffer.compare(keys[a]!, keys[b]!) || a - b);
      assert.deepEqual(sortedIndexes(keys), expected);
    }),
  );
});

test('of several changes to one key the last counts', () => {
  fc.assert(
    fc.property(fc.array(key, { maxLength: 60, size: 'max' }), (keys) => {
      const all = keys.map((one, at) => ({ key: one, at }));
      const last = new Map(all.map((one) => [one.key.toString('latin1'), one]));
      const expected = [...last.values()].sort((a, b) => Buffer.compare(a.key, b.key));
      assert.deepEqual(sortKeepingLast(all), expected);
    }),
  );
});
