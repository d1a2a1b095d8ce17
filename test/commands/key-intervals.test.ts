/**
 * Tests key intervals: the interval of a pattern contains every matching key, and bounds have the same
 * meaning as in ZRANGE.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { encodeBounds, intervalForPattern, parseInterval } from '../../src/commands/keys/key-intervals.js';
import { globMatches } from '../../src/commands/util/glob.js';
import { containsKey, isWithin } from '../../src/slot/model/position.js';

const text = fc.array(fc.constantFrom(...'ab*?[]\\^-'.split(''), '\xfe', '\xff', '\0'), { maxLength: 6 });
const bytesOf = (characters: readonly string[]): Buffer => Buffer.from(characters.join(''), 'latin1');

test("every key that matches a pattern is in the pattern's interval", async () => {
  await fc.assert(
    fc.property(text, text, (pattern, name) => {
      const [glob, key] = [bytesOf(pattern), bytesOf(name)];
      assert.ok(!globMatches(glob, key) || containsKey(intervalForPattern(glob), key));
    }),
    { numRuns: 20_000 },
  );
});

test('inclusive and exclusive bounds are correct, and survive re-encoding', () => {
  const names = ['', 'a', 'a\0', 'ab', 'b', '\xff\xff'];
  const isInInterval = (low: string, high: string, name: string): boolean => {
    const interval = parseInterval(Buffer.from(low, 'latin1'), Buffer.from(high, 'latin1'));
    const reparsed = parseInterval(...encodeBounds(interval));
    assert.equal(isWithin(name, reparsed), isWithin(name, interval));
    return isWithin(name, interval);
  };
  for (const name of names) {
    for (const bound of names) {
      assert.equal(isInInterval(`[${bound}`, '+', name), name >= bound);
      assert.equal(isInInterval(`(${bound}`, '+', name), name > bound);
      assert.equal(isInInterval('-', `[${bound}`, name), name <= bound);
      assert.equal(isInInterval('-', `(${bound}`, name), name < bound);
    }
  }
  for (const text of ['a', '', '++']) assert.throws(() => parseInterval(Buffer.from(text), Buffer.from('+')));
});
