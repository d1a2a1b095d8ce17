/** Intervals of names: what a pattern may match is never left out, and bounds mean what they mean to ZRANGE. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { encodeBounds, intervalForPattern, parseInterval } from '../../src/commands/keys/key-intervals.js';
import { globMatches } from '../../src/commands/util/glob.js';
import { containsKey, isWithin } from '../../src/slot/model/position.js';

const text = fc.array(fc.constantFrom(...'ab*?[]\\^-'.split(''), '\xfe', '\xff', '\0'), { maxLength: 6 });
const bytesOf = (characters: readonly string[]): Buffer => Buffer.from(characters.join(''), 'latin1');

test('a name that a pattern matches is among those that are asked for', () => {
  fc.assert(
    fc.property(text, text, (pattern, name) => {
      const [glob, key] = [bytesOf(pattern), bytesOf(name)];
      assert.ok(!globMatches(glob, key) || containsKey(intervalForPattern(glob), key));
    }),
    { numRuns: 20_000 },
  );
});

test('bounds include their names or not, also where they are told anew', () => {
  const names = ['', 'a', 'a\0', 'ab', 'b', '\xff\xff'];
  const isAsked = (low: string, high: string, name: string): boolean => {
    const asked = parseInterval(Buffer.from(low, 'latin1'), Buffer.from(high, 'latin1'));
    const again = parseInterval(...encodeBounds(asked));
    assert.equal(isWithin(name, again), isWithin(name, asked));
    return isWithin(name, asked);
  };
  for (const name of names) {
    for (const bound of names) {
      assert.equal(isAsked(`[${bound}`, '+', name), name >= bound);
      assert.equal(isAsked(`(${bound}`, '+', name), name > bound);
      assert.equal(isAsked('-', `[${bound}`, name), name <= bound);
      assert.equal(isAsked('-', `(${bound}`, name), name < bound);
    }
  }
  for (const word of ['a', '', '++']) assert.throws(() => parseInterval(Buffer.from(word), Buffer.from('+')));
});
