/** Model-checks the commit in one round with a repeated request, a third slot, or a third transaction. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { check } from './commit-model.js';

for (const bounds of [
  { txns: ['ww', 'ww'], elections: 1, extraGrants: 1 },
  { txns: ['rww', 'w-r'], elections: 1, extraGrants: 0 },
  { txns: ['ww', 'r-', '-r'], elections: 1, extraGrants: 0 },
])
  test(`the protocol is safe within ${JSON.stringify(bounds)}`, (context) => {
    const { counterexample, states } = check(bounds);
    context.diagnostic(`${states} states`);
    assert.equal(counterexample, undefined);
  });
