/** Compares searches with a brute-force model over many seeds. `SEARCH_SEEDS=first-last` selects them. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { seededRandom } from '../../src/runtime/random.js';
import { areOperationsDone } from '../sim/admin-operations.js';
import { pick } from '../sim/scenario.js';
import { range } from './model.js';
import { sendAll } from './requests.js';
import {
  CLUSTER_EVENTS,
  checkCleanup,
  INDEX_EVENTS,
  populate,
  runStep,
  type Step,
  selectedSeeds,
  startClusterEvent,
  withSearchCluster,
} from './scenario.js';
import { createCommand, INDEXES } from './workload.js';

for (const seed of selectedSeeds('1-15')) {
  const random = seededRandom(seed);
  const by = seed % 4 === 0 ? 'range' : undefined;
  const slots = by === 'range' ? 1 : pick(random, [1, 2, 3]);
  const steps = Array.from(
    { length: 6 },
    (): Step => [pick(random, CLUSTER_EVENTS), pick(random, INDEX_EVENTS)],
  );
  test(`seed ${seed}, ${slots} slots by ${by ?? 'hash'}: ${steps.map((step) => step.join('+')).join(', ')}`, () =>
    withSearchCluster(seed, seed % 5 === 0 ? 300 : 40, { by, slots }, async (workload) => {
      await populate(workload);
      await workload.checkQueries(20);
      for (const step of steps) await runStep(workload, step);
      await workload.race(6, 0, 1);
      await workload.checkScores(pick(random, INDEXES));
      await checkCleanup(workload);
    }));
}

test('a replica that installs a snapshot has the same postings', () =>
  withSearchCluster(1, 40, {}, async (workload) => {
    await populate(workload);
    await runStep(workload, ['snapshot', 'recreate']);
    assert.ok(workload.sim.counters.has('snapshots installed'));
    await checkCleanup(workload);
  }));

test('queries agree with the model on a slot that is large enough to sort by postings', () =>
  withSearchCluster(1, 1400, { machines: 1, replicas: 1 }, async (workload) => {
    await populate(workload);
    await workload.checkQueries(60);
    await workload.race(100, 30, 20_000);
  }));

for (const by of [undefined, 'range'] as const)
  test(`deep pages agree with the model in one and several slots by ${by ?? 'hash'}`, () =>
    withSearchCluster(2, 700, { machines: 1, replicas: 1, by }, async (workload) => {
      await populate(workload);
      for (const event of ['none', 'split', 'split'] as const) {
        startClusterEvent(workload, event);
        do await workload.checkPages(15);
        while (!areOperationsDone(workload.sim.placement));
        for (const _ of range(4)) {
          await workload.race(20, 0, 1000);
          await workload.checkPages(15);
        }
      }
      await workload.checkAggregations(5);
      for (const index of INDEXES) await workload.checkScores(index);
      await checkCleanup(workload);
    }));

/** With slow disks, searches and backfills are in progress at the moment when a slot's range changes. */
const SLOW_DISK = { operationUsMax: 3000, syncUsMax: 3000, slowSyncEvery: 0, slowSyncUsMax: 0 };

for (const seed of [1, 2]) {
  test(`seed ${seed}: every document is counted once while slots split and merge`, () =>
    withSearchCluster(seed, 25, { disk: SLOW_DISK }, async (workload) => {
      const { sim, random, docs } = workload;
      await populate(workload);
      const expected = [...docs].filter(
        ([key, { n }]) => key.startsWith('h') && typeof n === 'number',
      ).length;
      const searches = range(25).map(() => [['FT.SEARCH', 'h', '@n:[-inf +inf]', 'LIMIT', '0', '0']]);
      const recreate = [['FT.DROPINDEX', 'j'], createCommand('j')];
      for (const event of ['split', 'merge', 'split', 'split', 'merge', 'merge'] as const) {
        startClusterEvent(workload, event);
        do {
          const [, ...replies] = await sendAll(sim, random, [recreate, ...searches], 50_000);
          for (const reply of replies) assert.deepEqual(reply, [[expected]], `during a ${event}`);
        } while (!areOperationsDone(sim.placement));
        await workload.awaitIndex('j', false);
        await workload.checkQueries(4);
      }
      await checkCleanup(workload);
    }));
}
