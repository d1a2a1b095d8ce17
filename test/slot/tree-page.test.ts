/**
 * Tests the on-disk format of tree pages: pages round-trip, the format is stable, and invalid pages are
 * rejected.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { byteListOf, compareAt } from '../../src/slot/tree/byte-list.js';
import {
  cellCount,
  decodePage,
  encodePage,
  findChildIndex,
  findKeyIndex,
  type InnerPage,
  pagesEqual,
  shortestSeparator,
  type TreePage,
} from '../../src/slot/tree/page.js';
import { FormatError } from '../../src/util/bytes.js';

const string = fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes));
const ascending = (strings: Buffer[]): Buffer[] => strings.sort(Buffer.compare);
const distinct = (minLength: number): fc.Arbitrary<Buffer[]> =>
  fc
    .uniqueArray(string, { minLength, maxLength: 30, selector: (value) => value.toString('hex') })
    .map(ascending);
const rows = { minLength: 1, maxLength: 30 } as const;

const leafOfValues = fc
  .array(string, rows)
  .map((values): TreePage => ({ kind: 'leaf', width: 1, strings: byteListOf(values) }));
const leafOfKeys = distinct(1).map((keys): TreePage => {
  return {
    kind: 'leaf',
    width: 2,
    strings: byteListOf(keys.flatMap((key, i) => [key, Buffer.alloc(i, 'v')])),
  };
});
const child = fc.tuple(fc.integer({ min: 1, max: 0xffffffff }), fc.integer({ min: 1, max: 2 ** 40 }));
const inner = fc
  .tuple(fc.array(child, rows), fc.option(distinct(30), { nil: undefined }))
  .map(([children, bounds]): TreePage => {
    const separators = bounds
      ?.slice(0, children.length)
      .map((value, i) => (i === 0 ? Buffer.alloc(0) : value));
    return {
      kind: 'inner',
      children: children.map(([number]) => number),
      counts: children.map(([, count]) => count),
      separators: separators && byteListOf(separators),
    };
  });
const page = fc.oneof(leafOfValues, leafOfKeys, inner);

test('a page round-trips', async () => {
  await fc.assert(
    fc.property(page, (value) => {
      const bytes = encodePage(value);
      assert.ok(pagesEqual(decodePage(bytes), value));
      assert.deepEqual(encodePage(decodePage(bytes)), bytes);
    }),
    { numRuns: 500 },
  );
});

test('the page encoding is stable', () => {
  const bytes = (...texts: string[]): Buffer[] => texts.map((text) => Buffer.from(text));
  const pages: [TreePage, string][] = [
    [{ kind: 'leaf', width: 1, strings: byteListOf(bytes('ab', '')) }, '010002' + '0200' + '6162'],
    [
      { kind: 'leaf', width: 2, strings: byteListOf(bytes('a', 'x', 'b', '')) },
      '010102' + '01010100' + '617862',
    ],
    [
      { kind: 'inner', children: [7, 300], counts: [1, 128], separators: undefined },
      '010202' + '0701' + 'ac028001',
    ],
    [
      { kind: 'inner', children: [7, 9], counts: [1, 2], separators: byteListOf(bytes('', 'm')) },
      '010302' + '0701' + '0902' + '0001' + '6d',
    ],
  ];
  for (const [value, hex] of pages) assert.equal(encodePage(value).toString('hex'), hex);
});

test('rejects a page that is truncated, has trailing bytes, or has an unknown version or kind', async () => {
  await fc.assert(
    fc.property(page, (value) => {
      const bytes = encodePage(value);
      for (let length = 0; length < bytes.length; length++) {
        assert.throws(() => decodePage(bytes.subarray(0, length)), FormatError);
      }
      assert.throws(() => decodePage(Buffer.concat([bytes, Buffer.from([0])])), FormatError);
      assert.throws(() => decodePage(Buffer.concat([Buffer.from([2]), bytes.subarray(1)])), FormatError);
      assert.throws(() => decodePage(Buffer.concat([Buffer.from([1, 4]), bytes.subarray(2)])), FormatError);
    }),
    { numRuns: 50 },
  );
});

test('rejects inconsistent pages', () => {
  const leaf = (...keys: string[]): TreePage => {
    return {
      kind: 'leaf',
      width: 2,
      strings: byteListOf(keys.flatMap((k) => [Buffer.from(k), Buffer.alloc(0)])),
    };
  };
  const innerOf = (part: Partial<InnerPage>): TreePage => {
    const separators = byteListOf([Buffer.alloc(0), Buffer.from('m')]);
    return { kind: 'inner', children: [1, 2], counts: [1, 1], separators, ...part };
  };
  const invalidPages: Record<string, TreePage> = {
    'no rows': leaf(),
    'keys out of order': leaf('b', 'a'),
    'a key twice': leaf('a', 'a'),
    'no children': innerOf({ children: [], counts: [], separators: undefined }),
    'page 0': innerOf({ children: [0, 2] }),
    'a page number beyond 32 bits': innerOf({ children: [2 ** 32, 2] }),
    'a child without entries': innerOf({ counts: [1, 0] }),
    'too many entries': innerOf({ counts: [Number.MAX_SAFE_INTEGER, 1] }),
    'a bound before the first child': innerOf({
      separators: byteListOf([Buffer.from('a'), Buffer.from('m')]),
    }),
    'a separator that is empty': innerOf({ separators: byteListOf([Buffer.alloc(0), Buffer.alloc(0)]) }),
  };
  for (const [name, value] of Object.entries(invalidPages)) {
    assert.throws(() => decodePage(encodePage(value)), FormatError, name);
  }
  assert.doesNotThrow(() => decodePage(encodePage(innerOf({}))));
});

test('mutated and random bytes either decode to a page that round-trips or throw FormatError', async () => {
  const changes = fc.array(fc.tuple(fc.nat(200), fc.nat(255)), { minLength: 1, maxLength: 4 });
  const mutated = fc.tuple(page, changes).map(([value, edits]) => {
    const bytes = encodePage(value);
    for (const [at, byte] of edits) bytes[at % bytes.length] = byte;
    return bytes;
  });
  const noise = fc
    .tuple(fc.nat(3), fc.uint8Array({ maxLength: 60 }))
    .map(([kind, bytes]) => Buffer.from([1, kind, ...bytes]));
  await fc.assert(
    fc.property(fc.oneof(mutated, noise), (bytes) => {
      let value: TreePage;
      try {
        value = decodePage(bytes);
      } catch (error) {
        assert.ok(error instanceof FormatError, String(error));
        return;
      }
      assert.ok(cellCount(value) > 0);
      assert.ok(pagesEqual(decodePage(encodePage(value)), value));
    }),
    { numRuns: 3000 },
  );
});

test('a corrupt, huge count is rejected without allocating', () => {
  const hugeCount = Buffer.from([0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x7f]);
  for (const kind of [0, 1, 2, 3]) {
    assert.throws(() => decodePage(Buffer.concat([Buffer.from([1, kind]), hugeCount])), FormatError);
    assert.throws(() => decodePage(Buffer.concat([Buffer.from([1, kind, 1]), hugeCount])), FormatError);
  }
});

test('strings compare bytewise, regardless of their length and common prefix', async () => {
  const tail = fc.uint8Array({ maxLength: 4 });
  const prefixLength = fc.constantFrom(0, 1, 29, 30, 31, 32, 33, 64);
  const near = fc
    .tuple(prefixLength, tail)
    .map(([length, end]) => Buffer.from([...Buffer.alloc(length), ...end]));
  await fc.assert(
    fc.property(fc.oneof(near, string), fc.oneof(near, string), (a, b) => {
      assert.equal(Math.sign(compareAt(byteListOf([b, a]), 1, b)), Buffer.compare(a, b));
    }),
    { numRuns: 1000 },
  );
});

test('shortestSeparator returns the shortest string that separates two keys', async () => {
  await fc.assert(
    fc.property(string, string, (a, b) => {
      const [below, above] = ascending([a, b]) as [Buffer, Buffer];
      if (below.equals(above)) return;
      const separator = shortestSeparator(below, above);
      assert.ok(Buffer.compare(below, separator) < 0 && Buffer.compare(separator, above) <= 0);
      const shorter = above.subarray(0, separator.length - 1);
      assert.ok(Buffer.compare(below, shorter) >= 0);
    }),
  );
});

test('findKeyIndex and findChildIndex return the position of a key', async () => {
  await fc.assert(
    fc.property(distinct(1), string, (keys, key) => {
      const below = keys.filter((value) => Buffer.compare(value, key) < 0).length;
      const strings = byteListOf(keys.flatMap((value) => [value, value]));
      assert.equal(findKeyIndex({ kind: 'leaf', width: 2, strings }, key), below);
      const bounds = [Buffer.alloc(0), ...keys.filter((value) => value.length > 0)];
      const children = bounds.map((_, i) => i + 1);
      const at = findChildIndex(
        { kind: 'inner', children, counts: children, separators: byteListOf(bounds) },
        key,
      );
      assert.ok(Buffer.compare(bounds[at]!, key) <= 0);
      assert.ok(at === bounds.length - 1 || Buffer.compare(key, bounds[at + 1]!) < 0);
    }),
    { numRuns: 300 },
  );
});
