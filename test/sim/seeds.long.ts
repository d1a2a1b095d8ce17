/** Runs enough seeds of the long form to cover every rare path, and as many seeds of the short form. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createJobs, runBatch } from './batch.js';
import { SEEDS_FOR_FULL_COVERAGE, uncoveredPaths } from './coverage.js';
import { coverageMinimums } from './scenario.js';
import { simulate } from './simulate.js';
import { Totals } from './totals.js';

const FIRST_SEED = 10_000;

for (const form of ['long', 'short'] as const) {
  test(`${SEEDS_FOR_FULL_COVERAGE} random runs of the ${form} form pass`, async () => {
    const totals = new Totals(coverageMinimums(form));
    const failures: string[] = [];
    await runBatch({
      jobs: createJobs(FIRST_SEED, SEEDS_FOR_FULL_COVERAGE, { form }, 0),
      onReport: (report) => {
        totals.add(report);
        if (report.kind === 'failed') failures.push(`seed ${report.seed}: ${report.message}`);
        return false;
      },
    });
    assert.deepEqual(failures, []);
    assert.deepEqual(totals.coverageGaps(), []);
    if (form === 'long') assert.deepEqual(uncoveredPaths(totals.counters), []);
  });
}

/** Seeds of the long form that once failed, and that no smaller test reproduces. */
const PAST_FAILURES: readonly { readonly seed: number; readonly what: string }[] = [
  {
    seed: 533,
    what: 'an async leader does not retain written entries that were already applied as committed',
  },
  { seed: 929, what: 'a process keeps running if the disk is too full to record a new log start' },
  { seed: 1436, what: 'same as seed 533, for another group' },
  {
    seed: 205,
    what: 'a binlog that rolls while purge removes its oldest segment is not reported as corrupt',
  },
  { seed: 736, what: 'same as seed 205, on another node' },
];

for (const { seed, what } of PAST_FAILURES) {
  test(`seed ${seed}: ${what}`, async () => {
    await simulate(seed);
  });
}
