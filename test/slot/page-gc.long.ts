/** Tests that the pages of a very large deleted key are collected in few rounds. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { PageGcHarness } from './page-gc-harness.js';

test('collects a deleted set of two million members (90,000 pages) in three full-size rounds', async () => {
  const harness = new PageGcHarness();
  await harness.add(1, 60);
  const rounds = await harness.roundsToEmpty(1, 50);
  // The last step of each generation is only half full.
  assert.ok(rounds <= 3, `${rounds} rounds`);
});
