/**
 * Simulates a power loss at every disk operation of a binlog workload, in every crash mode. No acknowledged
 * write may be lost.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { runs } from '../property-runs.js';
import type { CrashMode } from '../sim/sim-files.js';
import { emptyDisk, runUntilCrash } from './binlog-crash-scenario.js';

/** The number of series, each of which has twenty crashes. */
const CRASH_SERIES = 15;
const modes: readonly CrashMode[] = ['drop', 'torn', 'scattered'];

for (const mode of modes) {
  test(`the binlog recovers from a crash at every disk operation, and from a second crash: ${mode}`, async () => {
    for (const seed of [1, 2, 3]) {
      let crashes = 0;
      for (let crashAt = 1; ; crashAt++) {
        const first = await runUntilCrash(emptyDisk(), seed, crashAt, mode);
        if (!first.crashed) break;
        crashes += 1;
        await runUntilCrash(first, seed + 1000, 40 + (crashAt % 90), mode);
      }
      assert.ok(crashes > 100, `${crashes} disk operations`);
    }
  });

  test(`the binlog recovers from twenty consecutive crashes on one disk: ${mode}`, async () => {
    for (let seed = 1; seed <= runs(CRASH_SERIES); seed++) {
      let state: Awaited<ReturnType<typeof runUntilCrash>> | ReturnType<typeof emptyDisk> = emptyDisk();
      for (let crashCount = 0; crashCount < 20; crashCount++)
        state = await runUntilCrash(
          state,
          seed * 100 + crashCount,
          5 + ((seed * 31 + crashCount * 17) % 200),
          mode,
        );
    }
  });
}
