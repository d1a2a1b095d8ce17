/** Runs the randomized test of all features in the simulator. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createJobs, runBatch } from '../sim/batch.js';

const FIRST_SEED = 500_000;
const SEEDS = 1000;
const TWICE_EVERY = 100;

test(`replies and contents match the model in ${SEEDS} seeds (npm run sim -- --everything)`, async () => {
  const failures: string[] = [];
  let passed = 0;
  await runBatch({
    jobs: createJobs(FIRST_SEED, SEEDS, { testsEverything: true }, TWICE_EVERY),
    onReport: (report) => {
      if (report.kind === 'failed') {
        failures.push(`seed ${report.seed}: ${report.message}`);
        console.log(failures.at(-1));
      } else passed++;
      return false;
    },
  });
  assert.deepEqual(failures, []);
  assert.equal(passed, SEEDS);
});
