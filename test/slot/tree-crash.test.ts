/** Runs the crash scenarios for both kinds of tree, on the real buffer pool and both engines. */
import { test } from 'node:test';
import { runs } from '../property-runs.js';
import { LevelDisk, MemoryDisk } from './crash-disks.js';
import { runTreeCrashScenario } from './tree-crash-scenario.js';

const MEMORY_RUNS = 150;
const LEVEL_RUNS = 30;

for (const kind of ['ordered', 'positional'] as const) {
  test(`${kind} tree survives crashes on the in-memory engine`, async () => {
    for (let seed = 1; seed <= runs(MEMORY_RUNS); seed++)
      await runTreeCrashScenario(kind, seed, new MemoryDisk());
  });

  test(`${kind} tree survives crashes on LevelDB`, async () => {
    const disk = await LevelDisk.open();
    try {
      for (let seed = 1; seed <= runs(LEVEL_RUNS); seed++) await runTreeCrashScenario(kind, seed, disk);
    } finally {
      await disk.close();
    }
  });
}
