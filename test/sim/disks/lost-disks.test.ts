/**
 * Checks that no command or advice makes a cluster less recoverable. An operator who follows `talus status`,
 * `talus doctor` and error messages, in any order, must keep all data that is still on some disk.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { simulateDiskLoss } from './lost-disks.js';

/** A small sample. `npm run sim:disks` runs hundreds. */
const SEEDS = 20;
/**
 * Seeds in which only a lost leader knew that a membership change had finished, or in which the advice named
 * three nodes at once.
 */
const REGRESSION_SEEDS = [1024, 1108];

test(`${SEEDS} clusters that lose disks end up serving all surviving data`, async () => {
  const failures: string[] = [];
  for (const seed of [...Array.from({ length: SEEDS }, (_, at) => at + 1), ...REGRESSION_SEEDS])
    await simulateDiskLoss(seed).catch(
      (reason: Error) => void failures.push(`seed ${seed}: ${reason.message}`),
    );
  assert.deepEqual(failures, []);
});
