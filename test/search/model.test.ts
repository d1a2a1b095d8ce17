/** Compares searches with a brute-force model in the simulator. `model.long.ts` runs many seeds, and all faults. */
import { test } from 'node:test';
import { checkCleanup, populate, runStep, withSearchCluster } from './scenario.js';

test('queries agree with the model during writes, a backfill and a split', () =>
  withSearchCluster(1, 25, { machines: 2, replicas: 2 }, async (workload) => {
    await populate(workload);
    await runStep(workload, ['split', 'alter']);
    await checkCleanup(workload);
  }));
