/** Runs enough seeds of the long form to cover every rare path, and as many seeds of the short form. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createJobs, runBatch } from './batch.js';
import { SEEDS_FOR_FULL_COVERAGE, uncoveredPaths } from './coverage.js';
import { coverageMinimums } from './scenario.js';
import { Totals } from './totals.js';

const FIRST_SEED = 10_000;
const PROGRESS_SEEDS = 50;

for (const form of ['long', 'short'] as const) {
  test(`${SEEDS_FOR_FULL_COVERAGE} random runs of the ${form} form pass`, async () => {
    const totals = new Totals(coverageMinimums(form));
    const failures: string[] = [];
    await runBatch({
      jobs: createJobs(FIRST_SEED, SEEDS_FOR_FULL_COVERAGE, { form }, 0),
      onReport: (report) => {
        totals.add(report);
        const line = `seed ${report.seed}: ${report.kind === 'failed' ? report.message : 'passed'}`;
        if (report.kind === 'failed') failures.push(line);
        if (report.kind === 'failed' || report.seed % PROGRESS_SEEDS === 0) console.log(line);
        return false;
      },
    });
    const uncovered = form === 'long' ? uncoveredPaths(totals.counters) : [];
    assert.deepEqual([...failures, ...totals.coverageGaps(), ...uncovered], []);
  });
}
