/** Runs every focused scenario. Replay a seed with `npm run sim -- --focus NAME --seed N`. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { createJobs, runBatch } from '../batch.js';
import { Totals } from '../totals.js';
import { FOCUSED_MINIMUMS, FOCUSED_SCENARIOS } from './scenarios.js';

const SEEDS = 10;
const TWICE_EVERY = 10;

for (const focus of FOCUSED_SCENARIOS.keys()) {
  test(`${SEEDS} runs of the focused scenario ${focus} satisfy all invariants`, async () => {
    const totals = new Totals(FOCUSED_MINIMUMS);
    const failures: string[] = [];
    await runBatch({
      jobs: createJobs(1, SEEDS, { focus }, TWICE_EVERY),
      workers: 1,
      onReport: (report) => {
        totals.add(report);
        if (report.kind === 'failed') failures.push(`seed ${report.seed}: ${report.message}`);
        return false;
      },
    });
    assert.deepEqual(failures, []);
    assert.deepEqual(totals.coverageGaps(), []);
  });
}
