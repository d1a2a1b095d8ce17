/** Model-checks exactly-once forwarding within small bounds. `forwarding.long.ts` uses larger ones. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { check, FLAWS } from './forwarding-model.js';

const BOUNDS = { commands: 2, attempts: 2, terms: 2, losses: 1 };

test('no command runs twice, and none is uncertain unless a replica has lost its replies', () => {
  const { counterexample, outcomes } = check(BOUNDS);
  assert.equal(counterexample, undefined);
  assert.deepEqual([...outcomes].sort(), ['done', 'inDoubt', 'notLogged', 'sent', 'unknown']);
});

for (const flaw of FLAWS)
  test(`the checker finds a counterexample if ${flaw}`, () => {
    assert.match(
      check(BOUNDS, flaw).counterexample?.at(-1) ?? 'none',
      /declared not logged, but is committed/,
    );
  });
