/** Runs a few seeds of the auto-split scenario. `npm run sim -- --growth` runs more. */
import { test } from 'node:test';
import { simulateAutoSplit } from './auto-split-scenario.js';

/** One seed with the queue table and one without. */
const SEEDS = [1, 4];

for (const seed of SEEDS)
  test(`a table splits under load and merges afterward, without client errors (seed ${seed})`, async () => {
    await simulateAutoSplit(seed);
  });
