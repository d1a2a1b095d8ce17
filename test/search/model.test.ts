/** Compares searches with a brute-force model in the simulator. `model.long.ts` runs many seeds, and all faults. */
import { test } from 'node:test';
import { pause } from '../../src/runtime/env.js';
import { StepLog } from '../../src/search/writer/step-log.js';
import { checkCleanup, populate, runStep, withSearchCluster } from './scenario.js';
import { checkStoredSegments } from './stored-segments.js';

test('queries agree with the model during writes, a backfill and a split', () =>
  withSearchCluster(1, 25, { machines: 2, replicas: 2 }, async (workload) => {
    await populate(workload);
    await runStep(workload, ['split', 'alter']);
    await checkCleanup(workload);
  }));

test('a document that is replaced during a merge stays in the index once', (context) =>
  withSearchCluster(1, 30, { machines: 1, replicas: 1 }, async (workload) => {
    const { sim, random } = workload;
    const { putBlocks } = StepLog.prototype;
    // Merges then often end in the middle of a commit.
    const putSlowly: typeof putBlocks = async function (this: StepLog, ...args) {
      await pause(sim.machines[0]!.proc!, random.below(8) === 0 ? 250 : 40);
      return putBlocks.apply(this, args);
    };
    context.mock.method(StepLog.prototype, 'putBlocks', putSlowly);
    await populate(workload);
    for (let round = 0; round < 100; round++) await workload.race(3, 0, 1000);
    await checkStoredSegments(sim, workload.docs.keys());
  }));
