/** Model-checks exactly-once forwarding with a third term, a third attempt, or a second loss of replies. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { check } from './forwarding-model.js';

for (const bounds of [
  { commands: 2, attempts: 2, terms: 3, losses: 1 },
  { commands: 1, attempts: 3, terms: 3, losses: 2 },
  { commands: 2, attempts: 3, terms: 2, losses: 1 },
])
  test(`the protocol is safe within ${JSON.stringify(bounds)}`, (context) => {
    const { counterexample, states } = check(bounds);
    context.diagnostic(`${states} states`);
    assert.equal(counterexample, undefined);
  });
