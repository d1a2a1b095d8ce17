/**
 * No command and no advice makes a cluster less recoverable than it was: whoever does what `talus status`, `talus doctor` and refusals say, in any
 * order, keeps all that a disk still has.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { loseDisks } from './lost-disks.js';

/** Some: `npm run sim:disks` runs hundreds. */
const SEEDS = 20;
/** A lost leader alone had heard that a change of members was over; advice that named three nodes at once. */
const FOUND = [1024, 1108];

test(`${SEEDS} clusters that lose disks serve in the end what was left of their data`, async () => {
  const failures: string[] = [];
  for (const seed of [...Array.from({ length: SEEDS }, (_, at) => at + 1), ...FOUND])
    await loseDisks(seed).catch((reason: Error) => void failures.push(`seed ${seed}: ${reason.message}`));
  assert.deepEqual(failures, []);
});
