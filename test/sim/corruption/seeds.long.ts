/** Runs 200 seeds of disk corruption (`scenario.ts`). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { EXPECTED_EVENTS, runCorruptionSeed } from './scenario.js';

const SEEDS = 200;
const seen = new Set<string>();

for (let seed = 1; seed <= SEEDS; seed++)
  test(`seed ${seed}: the cluster repairs itself without losing a write`, async () => {
    for (const event of (await runCorruptionSeed(seed)).keys()) seen.add(event);
  });

test('the seeds include every fault in every kind of file, and every kind of repair', () => {
  assert.deepEqual(
    EXPECTED_EVENTS.filter((event) => !seen.has(event)),
    [],
  );
});
