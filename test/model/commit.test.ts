/** Model-checks the commit in one round within small bounds. `commit.long.ts` uses larger ones. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { check, FLAWS } from './commit-model.js';

/** One writer, write skew, a reader beside a writer, and two writers of the same keys. */
const SCENARIOS = [
  { txns: ['ww'], elections: 2, extraGrants: 2 },
  { txns: ['rw', 'wr'], elections: 1, extraGrants: 0 },
  { txns: ['ww', 'rr'], elections: 1, extraGrants: 0 },
  { txns: ['ww', 'ww'], elections: 1, extraGrants: 0 },
];

test('transactions are atomic and strictly serializable, and recovery finishes them', () => {
  const results = SCENARIOS.map((bounds) => check(bounds));
  for (const { counterexample } of results) assert.equal(counterexample, undefined);
  assert.deepEqual([...results[0]!.outcomes].sort(), ['refused', 'replied']);
});

for (const flaw of FLAWS)
  test(`the checker finds a counterexample if ${flaw}`, () => {
    assert.ok(SCENARIOS.some((bounds) => check(bounds, flaw).counterexample !== undefined));
  });
