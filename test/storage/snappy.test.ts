/** Tests of the Snappy codec. The vectors follow `format_description.txt` in Google's Snappy repository. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { seededRandom } from '../../src/runtime/random.js';
import { CorruptionError } from '../../src/storage/corruption.js';
import { compressedBytesMax, compressSnappy, decompressSnappy } from '../../src/storage/snappy.js';
import { runs } from '../property-runs.js';
import { randomValue } from './values/harness.js';

const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex');

/** Compresses at an offset, and checks that nothing outside of the promised space is touched. */
function compress(input: Buffer, predictsMatches = false): Buffer {
  const out = Buffer.alloc(3 + compressedBytesMax(input.length) + 3, 0xaa);
  const end = compressSnappy(input, out, 3, predictsMatches);
  assert.ok(end - 3 <= compressedBytesMax(input.length));
  assert.deepEqual([out.subarray(0, 3), out.subarray(end, end + 3)], [hex('aaaaaa'), hex('aaaaaa')]);
  return out.subarray(3, end);
}

/** Consists of random runs and of repetitions of earlier bytes, with lengths at the limits of each element. */
const input = fc
  .array(
    fc.record({
      length: fc.oneof(fc.nat(14), fc.integer({ min: 58, max: 70 }), fc.integer({ min: 250, max: 2100 })),
      distance: fc.oneof(fc.constant(0), fc.nat(8), fc.nat(3000)),
      seed: fc.nat(),
    }),
    { maxLength: 12 },
  )
  .map((parts) => {
    const bytes: number[] = [];
    for (const { length, distance, seed } of parts) {
      const isCopy = distance > 0 && distance <= bytes.length;
      for (const byte of randomValue(seededRandom(seed), length))
        bytes.push(isCopy ? bytes.at(-distance)! : byte);
    }
    return Buffer.from(bytes);
  });

test('every kind of element is decompressed as the format specifies', () => {
  const vectors = [
    ['00', ''],
    ['07 08 786162 01 02', 'xababab'],
    ['07 08 786162 0e 0200', 'xababab'],
    ['07 08 786162 0f 02000000', 'xababab'],
    ['41 00 61 fe 0100', 'a'.repeat(65)],
    [`3c ec ${'61'.repeat(60)}`, 'a'.repeat(60)],
    [`40 f0 3f ${'61'.repeat(64)}`, 'a'.repeat(64)],
    ['02 f4 0100 6162', 'ab'],
    ['02 f8 010000 6162', 'ab'],
    ['02 fc 01000000 6162', 'ab'],
    // The upper three bits of the tag extend the distance to 300.
    [`b702 f4 2b01 62 ${'61'.repeat(299)} 3d 2c`, `b${'a'.repeat(299)}b${'a'.repeat(10)}`],
  ] as const;
  for (const [compressed, text] of vectors) assert.equal(String(decompressSnappy(hex(compressed))), text);
});

test('the compressor writes the elements that the format specifies', () => {
  assert.deepEqual(compress(Buffer.alloc(0)), hex('00'));
  assert.deepEqual(compress(Buffer.from('xababab')), hex('07 08 786162 01 02'));
  assert.deepEqual(compress(Buffer.alloc(65, 'a')), hex('41 00 61 fe 0100'));
  assert.deepEqual(compress(Buffer.alloc(2_097_150)).subarray(0, 3), hex('feff7f'));
});

test('any input round-trips, and a prefix can be decompressed on its own', async () => {
  const property = fc.property(input, fc.nat(), (bytes, position) => {
    const compressed = compress(bytes);
    assert.deepEqual(decompressSnappy(compressed), bytes);
    assert.deepEqual(decompressSnappy(compress(bytes, true)), bytes);
    const prefixBytes = position % (bytes.length + 1);
    const prefix = decompressSnappy(compressed, 0, prefixBytes, (size) => Buffer.alloc(size + 10));
    assert.ok(prefix.length >= prefixBytes);
    assert.deepEqual(prefix, bytes.subarray(0, prefix.length));
  });
  await fc.assert(property, { numRuns: runs(200) });
});

test('long literals and repetitions around the maximum distance round-trip', () => {
  for (const distance of [2047, 2048, 65_535, 65_536, 65_537, 200_000]) {
    const bytes = randomValue(seededRandom(distance), distance);
    const zeroPadded = Buffer.concat([bytes.subarray(0, 11), Buffer.alloc(distance - 11)]);
    for (const part of [bytes, zeroPadded]) {
      const twice = Buffer.concat([part, part]);
      assert.ok(decompressSnappy(compress(twice)).equals(twice), `distance ${distance}`);
    }
  }
});

test('repetitive data shrinks, and a prefix does not decompress the remainder', () => {
  const compressed = compress(Buffer.alloc(100_000, 'a short text'));
  assert.ok(compressed.length < 5000);
  assert.ok(decompressSnappy(compressed, 0, 100).length < 200);
});

test('invalid input is rejected', () => {
  const invalid = {
    'no length': '',
    'an unfinished length': '80',
    'a length of six bytes': '808080808000',
    'an impossible length': 'ffffffff0f 00 61',
    'too little output': '02 00 61',
    'too much output': '01 04 6162',
    'an unfinished literal': '02 04 61',
    'an unfinished operand': '05 00 61 0e 01',
    'a distance of zero': '05 00 61 01 00',
    'a distance before the start': '05 00 61 01 02',
    'a copy beyond the length': '04 00 61 01 01',
  };
  for (const [what, bytes] of Object.entries(invalid))
    assert.throws(() => decompressSnappy(hex(bytes)), CorruptionError, what);
});

test('corrupt input is rejected, or at least never exposes uninitialized memory', async () => {
  const property = fc.property(input, fc.nat(), fc.nat(255), (bytes, position, byte) => {
    const compressed = compress(bytes);
    const at = position % compressed.length;
    assert.throws(() => decompressSnappy(compressed.subarray(0, at)), CorruptionError);
    compressed[at] = byte;
    const decompressInto = (fill: number): Buffer | undefined => {
      try {
        return decompressSnappy(compressed, 0, undefined, (size) => Buffer.alloc(size, fill));
      } catch (error) {
        assert.ok(error instanceof CorruptionError);
        return undefined;
      }
    };
    assert.deepEqual(decompressInto(0), decompressInto(1));
  });
  await fc.assert(property, { numRuns: runs(200) });
});
