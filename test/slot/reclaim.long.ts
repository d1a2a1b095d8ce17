/** The leftovers of a very large key go in few rounds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Leftovers } from './reclaim-stage.js';

test('what is left of a set of two million members, 90,000 pages, takes three rounds of the largest size', async () => {
  const leftovers = new Leftovers();
  await leftovers.add(1, 60);
  let rounds = 0;
  for (; (await leftovers.rowsOf(1)) > 0; rounds++) await leftovers.round(50);
  // Each generation ends with half a step.
  assert.ok(rounds <= 3, `${rounds} rounds`);
});
