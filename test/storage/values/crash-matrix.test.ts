/** Crashes the value log, or fills its disk, before each I/O operation of a workload (see workload.ts). */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../../src/runtime/random.js';
import { runs } from '../../property-runs.js';
import { nextTurn, rowNumbers, STOP_MODES } from './harness.js';
import { forEachOperation, listOperations } from './workload.js';

const SEEDS = rowNumbers(runs(1), 1);

test('the workload creates, reopens, reads and deletes several files', async () => {
  const labels = await listOperations(1);
  const filesWith = (operation: string): number =>
    new Set(labels.filter((label) => label.startsWith(`${operation} `))).size;
  for (const operation of ['create', 'append', 'sync', 'syncDirectory', 'read', 'remove'])
    assert.ok(filesWith(operation) >= 2, operation);
  assert.equal(filesWith('open'), 1);
});

for (const mode of STOP_MODES) {
  test(`recovers from a crash at every operation: ${mode}`, async () => {
    for (const seed of SEEDS)
      await forEachOperation(seed, async (workload, crashAt) => {
        await new Promise<void>((resolve, reject) => {
          const beforeOperation = (number: number): void => {
            if (number !== crashAt) return;
            workload.disk.stop(mode, seededRandom(seed, crashAt));
            resolve();
          };
          workload.run(beforeOperation).then(() => reject(new Error('the workload did not crash')), reject);
        });
        await workload.reopenAndVerify();
        await workload.verifyProgress();
      });
  });
}

/** A batch for the tree is small, so either part may run out of space while the other does not. */
const FULL_DISKS = [
  { name: 'the log', isLogFull: true, treeFull: undefined },
  { name: 'the tree', isLogFull: false, treeFull: 'rejecting' },
  { name: 'both, and the failed batch survives', isLogFull: true, treeFull: 'inDoubt' },
] as const;

for (const [index, { name, isLogFull, treeFull }] of FULL_DISKS.entries()) {
  test(`continues after the disk fills up: ${name}`, async () => {
    for (const seed of SEEDS)
      await forEachOperation(seed, async (workload, fullAt) => {
        // With a single workload, the kinds of full disk take turns. crash-matrix.long.ts runs all combinations.
        if (SEEDS.length === 1 && fullAt % FULL_DISKS.length !== index) return;
        const { disk } = workload;
        const fillForOneTurn = async (): Promise<void> => {
          // A few bytes remain, so that an append is written in part.
          if (isLogFull) disk.files.capacityBytes = disk.logBytes + (fullAt % 50);
          disk.treeFull = treeFull;
          await nextTurn();
          disk.files.capacityBytes = Number.MAX_SAFE_INTEGER;
          disk.treeFull = undefined;
        };
        let filling: Promise<void> | undefined;
        await workload.run((number) => {
          if (number === fullAt) filling = fillForOneTurn();
        });
        await filling;
        await workload.verifyProgress();
      });
  });
}
