/** Indexes of feature level 7 agree with the model before, during and after their rebuild. */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { SEGMENTS_LEVEL } from '../../src/cluster/features.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { pause } from '../../src/runtime/env.js';
import { readIndexRecord, readManifest } from '../../src/search/state/records.js';
import { SlotIndexes } from '../../src/search/writer/slot-indexes.js';
import { SlotIndexHost } from '../../src/slot/state/index/index-host.js';
import { pick } from '../sim/scenario.js';
import type { SimCluster } from '../sim/sim-cluster.js';
import { healAndConverge } from '../sim/simulate.js';
import {
  CLUSTER_EVENTS,
  checkCleanup,
  INDEX_EVENTS,
  populate,
  runStep,
  selectedSeeds,
  withSearchCluster,
} from './scenario.js';
import { recordsOf } from './stored-segments.js';

const EVENTS = ['split', 'failover', 'merge', 'restart'] as const;
/** Slots are not merged until their indexes have been rebuilt. */
const EVENTS_WITH_POSTINGS = CLUSTER_EVENTS.filter((event) => event !== 'merge');
const UPGRADE_MS_MAX = 10_000;
const SLOW_SCAN = { keys: 10, pauseMs: 1 };

/** Holds the scans back until the returned function is called, and then keeps them slow, so that events overlap with them. */
function holdScans(context: TestContext): () => void {
  let isHeld = true;
  const { listKeys } = SlotIndexHost.prototype;
  const listSlowly: typeof listKeys = async function (this: SlotIndexHost, from) {
    await pause(this.env, SLOW_SCAN.pauseMs);
    return isHeld ? undefined : listKeys.call(this, from, SLOW_SCAN.keys);
  };
  context.mock.method(SlotIndexHost.prototype, 'listKeys', listSlowly);
  return () => {
    isHeld = false;
  };
}

/** Returns the state of each index in each slot. */
function formatsOf(sim: SimCluster): Set<string> {
  return new Set(
    sim.groupIds().flatMap((groupId) => {
      const records = recordsOf(sim, groupId);
      return readIndexRecord(records).catalog.indexes.map(({ id }) => {
        const manifest = readManifest(records, id);
        return manifest === undefined ? 'postings' : (manifest.legacy ?? 'segments');
      });
    }),
  );
}

/** Makes leaders log entries of feature level 7, and write no segments, until the returned function is called. */
function holdUpgrade(context: TestContext): () => void {
  const mocks = [
    context.mock.getter(TopologyView.prototype, 'featureLevel', () => SEGMENTS_LEVEL - 1),
    context.mock.method(SlotIndexes, 'of', () => undefined),
  ];
  return () => {
    for (const { mock } of mocks) mock.restore();
  };
}

/** Restarts one node after another. Resolves once the rebuilds have begun. */
async function upgrade(sim: SimCluster): Promise<void> {
  for (const machine of sim.machines) {
    await healAndConverge(sim);
    sim.stopMachine(machine, 'kill');
    sim.bootIfDown(machine);
  }
  await sim.wait('the rebuilds', UPGRADE_MS_MAX, () => !formatsOf(sim).has('postings'));
}

for (const seed of selectedSeeds('1-8')) {
  const event = EVENTS[seed % EVENTS.length]!;
  const scenario = { slots: event === 'merge' ? 3 : 1 };
  test(`seed ${seed}: queries agree with the model through a rebuild with a ${event}`, (context) =>
    withSearchCluster(seed, 40, scenario, async (workload) => {
      const { sim, random } = workload;
      const releaseUpgrade = holdUpgrade(context);
      await populate(workload);
      await runStep(workload, [pick(random, EVENTS_WITH_POSTINGS), pick(random, INDEX_EVENTS)]);
      await workload.checkQueries(20);
      assert.deepEqual(formatsOf(sim), new Set(['postings']));
      const releaseScans = holdScans(context);
      releaseUpgrade();
      await upgrade(sim);
      await workload.race(12, 6, 2000);
      await workload.checkQueries(4);
      assert.deepEqual(formatsOf(sim), new Set(['serving']));
      releaseScans();
      await runStep(workload, [event, pick(random, ['none', 'none', 'alter'] as const)]);
      for (let rounds = 0; formatsOf(sim).has('serving'); rounds++) {
        assert.ok(rounds < 100, 'the rebuild did not finish');
        await workload.race(6, 4, 50_000);
        await workload.checkQueries(2, 50_000);
      }
      await runStep(workload, [event === 'split' ? 'failover' : 'split', 'none']);
      // This also fails for any row that is not a block of a segment.
      await checkCleanup(workload);
      assert.deepEqual(formatsOf(sim), new Set(['segments']));
    }));
}
