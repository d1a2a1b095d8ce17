/** Lists of strings in one piece of memory, be it a string or a Buffer: nothing shows which. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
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

/** Every byte there is, and beginnings in common that are longer than what is compared byte by byte. */
const string = fc
  .tuple(fc.constantFrom(0, 31, 32, 33, 200), fc.uint8Array({ maxLength: 300 }))
  .map(([common, rest]) => Buffer.concat([Buffer.alloc(common, 0xe9), rest]));
/** Together on either side of what a list keeps as a string. */
const strings = fc.array(string, { minLength: 1, maxLength: 30 });

const stringsOf = (list: ByteList): Buffer[] =>
  Array.from({ length: list.count }, (_, i) => stringAt(list, i));

test('a list gives back what was put into it, one by one and all together', () => {
  fc.assert(
    fc.property(strings, (given) => {
      const list = byteListOf(given);
      assert.deepEqual(stringsOf(list), given);
      assert.deepEqual(stringsOf(unpackList(list)), given);
      assert.deepEqual(concatenatedBytes(list), Buffer.concat(given));
      assert.ok(listsEqual(packList(unpackList(list)), list));
    }),
  );
});

test('strings are compared as their bytes are', () => {
  fc.assert(
    fc.property(strings, string, (given, other) => {
      const list = byteListOf(given);
      given.forEach((one, i) => {
        for (const key of [other, ...given]) {
          assert.equal(Math.sign(compareAt(list, i, key)), Buffer.compare(one, key));
          assert.equal(equalsAt(list, i, key), one.equals(key));
        }
        assert.equal(Math.sign(compareWithin(unpackList(list), i, 0)), Buffer.compare(one, given[0]!));
      });
    }),
    { numRuns: 50 },
  );
});

test('a list of others’ parts is the list of their strings, and keeps none of them', () => {
  fc.assert(
    fc.property(strings, strings, fc.nat(30), fc.nat(30), (a, b, from, to) => {
      const [first, second] = [Math.min(from, a.length), Math.min(to, b.length)];
      const slices = [
        { list: byteListOf(a), from: first, to: a.length },
        { list: byteListOf(b), from: 0, to: second },
      ];
      const wanted = [...a.slice(first), ...b.slice(0, second)];
      const joined = concatLists(slices);
      assert.deepEqual(stringsOf(joined), wanted);
      assert.ok(listsEqual(joined, byteListOf(wanted)), 'alike however it came about');
      for (const { list } of slices) {
        if (typeof joined.bytes !== 'string')
          assert.notEqual(joined.bytes.buffer, unpackList(list).bytes.buffer);
      }
    }),
  );
});

test('what is small does not keep the memory that it came in', () => {
  const large = Buffer.alloc(1024 * 1024, 'x');
  for (const length of [10, 100_000]) {
    const kept = concatenatedBytes(packList(unpackedListOf(large.subarray(0, length), [length])));
    assert.ok(kept.buffer.byteLength <= 2 * Math.max(length, Buffer.poolSize), `${length}`);
  }
});
