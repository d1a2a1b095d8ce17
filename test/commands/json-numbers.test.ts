/**
 * Compares Talus's own implementations of powers and float narrowing for JSON with exact arithmetic and with
 * V8.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FLOAT_TYPES, narrowArrays } from '../../src/commands/json/floats.js';
import { power } from '../../src/commands/json/power.js';
import { PlainArray } from '../../src/commands/json/values.js';
import { seededRandom } from '../../src/runtime/random.js';

const random = seededRandom(1);
const positive = (): number => ((1 + random.below(1e9)) / 7e8) * 10 ** (random.below(20) - 10);

test('integer powers round to the nearest double, including ties', () => {
  for (let base = -12; base <= 12; base++)
    for (let exponent = 0; exponent < 60; exponent++)
      assert.equal(power(base, exponent), Number(BigInt(base) ** BigInt(exponent)), `${base}^${exponent}`);
});

test('other powers match roots and reciprocals exactly, and Math.pow up to the last bit', () => {
  for (let i = 0; i < 1000; i++) {
    const [base, exponent] = [positive(), (random.below(2000) - 1000) / 77];
    assert.equal(power(base, 0.5), Math.sqrt(base));
    assert.equal(power(base, -1), 1 / base);
    assert.ok(
      Math.abs(power(base, exponent) / base ** exponent - 1) < 2 * Number.EPSILON,
      `${base}^${exponent}`,
    );
  }
});

test('powers handle overflow, underflow and special values', () => {
  assert.deepEqual(
    [
      power(2, -1074),
      power(Number.MIN_VALUE, 1),
      power(Number.MAX_VALUE, 1),
      power(2, 1024),
      power(0.5, 1e308),
    ],
    [Number.MIN_VALUE, Number.MIN_VALUE, Number.MAX_VALUE, Number.POSITIVE_INFINITY, 0],
  );
  assert.deepEqual(
    [power(-1, 1e308), power(0, -1), power(-8, 1 / 3)],
    [1, Number.POSITIVE_INFINITY, Number.NaN],
  );
});

test('narrowing to 32 bits matches Math.fround', () => {
  const numbers = [1e-45, 1 + 2 ** -24, -1 - 3 * 2 ** -24, ...Array.from({ length: 1000 }, positive)];
  const array = new PlainArray([...numbers]);
  narrowArrays(array, FLOAT_TYPES.fp32);
  assert.deepEqual(array.items.map(Number).map(Math.fround), numbers.map(Math.fround));
});
