/**
 * Tests `ByteList`, a list of byte strings in one allocation. It must behave the same whether it is backed by
 * a string or by a Buffer.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import {
  type ByteList,
  byteListOf,
  compareAt,
  compareWithin,
  concatenatedBytes,
  concatLists,
  equalsAt,
  listsEqual,
  packList,
  stringAt,
  unpackedListOf,
  unpackList,
} from '../../src/slot/tree/byte-list.js';

/**
 * Generates arbitrary bytes after a common prefix. Some prefixes are longer than the part that is compared
 * byte by byte.
 */
const string = fc
  .tuple(fc.constantFrom(0, 31, 32, 33, 200), fc.uint8Array({ maxLength: 300 }))
  .map(([common, suffix]) => Buffer.concat([Buffer.alloc(common, 0xe9), suffix]));
/** Generates lists whose total size is below or above the limit for string-backed lists. */
const strings = fc.array(string, { minLength: 1, maxLength: 30 });

const stringsOf = (list: ByteList): Buffer[] =>
  Array.from({ length: list.count }, (_, i) => stringAt(list, i));

test('a list returns its strings individually and concatenated', async () => {
  await fc.assert(
    fc.property(strings, (input) => {
      const list = byteListOf(input);
      assert.deepEqual(stringsOf(list), input);
      assert.deepEqual(stringsOf(unpackList(list)), input);
      assert.deepEqual(concatenatedBytes(list), Buffer.concat(input));
      assert.ok(listsEqual(packList(unpackList(list)), list));
    }),
  );
});

test('strings compare bytewise', async () => {
  await fc.assert(
    fc.property(strings, string, (input, other) => {
      const list = byteListOf(input);
      input.forEach((item, i) => {
        for (const key of [other, ...input]) {
          assert.equal(Math.sign(compareAt(list, i, key)), Buffer.compare(item, key));
          assert.equal(equalsAt(list, i, key), item.equals(key));
        }
        assert.equal(Math.sign(compareWithin(unpackList(list), i, 0)), Buffer.compare(item, input[0]!));
      });
    }),
    { numRuns: 50 },
  );
});

test('concatenating slices gives the same strings and shares no memory with the sources', async () => {
  await fc.assert(
    fc.property(strings, strings, fc.nat(30), fc.nat(30), (a, b, from, to) => {
      const [first, second] = [Math.min(from, a.length), Math.min(to, b.length)];
      const slices = [
        { list: byteListOf(a), from: first, to: a.length },
        { list: byteListOf(b), from: 0, to: second },
      ];
      const expected = [...a.slice(first), ...b.slice(0, second)];
      const joined = concatLists(slices);
      assert.deepEqual(stringsOf(joined), expected);
      assert.ok(
        listsEqual(joined, byteListOf(expected)),
        'the list equals one built directly from the strings',
      );
      for (const { list } of slices) {
        if (typeof joined.bytes !== 'string')
          assert.notEqual(joined.bytes.buffer, unpackList(list).bytes.buffer);
      }
    }),
  );
});

test('a small list does not retain the large buffer that it came from', () => {
  const large = Buffer.alloc(1024 * 1024, 'x');
  for (const length of [10, 100_000]) {
    const copied = concatenatedBytes(packList(unpackedListOf(large.subarray(0, length), [length])));
    assert.ok(copied.buffer.byteLength <= 2 * Math.max(length, Buffer.poolSize), `${length}`);
  }
});
