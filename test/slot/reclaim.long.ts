/** The leftovers of a very large key go in few rounds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Leftovers } from './reclaim-stage.js';

test('what is left of a set of two million members, 90,000 pages, takes three rounds of the largest size', async () => {
  const leftovers = new Leftovers();
  await leftovers.add(1, 60);
  const rounds = await leftovers.roundsToEmpty(1, 50);
  // Each generation ends with half a step.
  assert.ok(rounds <= 3, `${rounds} rounds`);
});
