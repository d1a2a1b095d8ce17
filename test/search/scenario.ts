/** Changes the indexes and the cluster while the search workload runs, and compares the replicas. */

import assert from 'node:assert/strict';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { areOperationsDone } from '../sim/admin-operations.js';
import { FAULT_FREE_SCENARIO } from '../sim/crash-script.js';
import { pick, type Scenario } from '../sim/scenario.js';
import { healAndConverge, runSimulation } from '../sim/simulate.js';
import { range } from './model.js';
import { checkStoredSegments } from './stored-segments.js';
import { alterCommand, createCommand, INDEXES, SearchWorkload } from './workload.js';

export const CLUSTER_EVENTS = ['none', 'split', 'merge', 'failover', 'restart', 'snapshot'] as const;
export const INDEX_EVENTS = ['none', 'alter', 'recreate', 'flush', 'evict'] as const;
export type Step = readonly [(typeof CLUSTER_EVENTS)[number], (typeof INDEX_EVENTS)[number]];

const KIB = 1024;
const { node } = FAULT_FREE_SCENARIO;
/** The pool holds a few documents, checkpoints are frequent, and the consistency check runs all the time. */
const NODE: Scenario['node'] = {
  ...node,
  slot: {
    ...node.slot,
    poolBytes: 16 * KIB,
    logTailBytes: 1,
    requestTimeoutMs: 5000,
    indexes: { blockBytes: 512, batchBytes: 4 * KIB, commitDelayMs: 40, clusteredVectorsMin: 16 },
  },
  valueLog: {
    valueBytesMin: 200,
    blockBytes: 4 * KIB,
    fileBytes: 256 * KIB,
    sampleBytes: KIB,
    stepBytes: 64 * KIB,
  },
  checkpoint: { ...node.checkpoint, checkpointIntervalMs: 150 },
  snapshot: { ...node.snapshot, chunkBytes: 32 * KIB, bytesPerSecond: 16 * KIB * KIB },
  verify: { bytesPerSecond: 200 * KIB, intervalMs: 500, stepBytes: 32 * KIB },
  binlog: { ...node.binlog, segmentBytes: 64 * KIB, binlogBytesMax: 64 * KIB * KIB },
};

/** Returns the seeds in `SEARCH_SEEDS=first-last`, or the usual ones. */
export function selectedSeeds(usual: string): number[] {
  const [first = 1, last = first] = (process.env.SEARCH_SEEDS ?? usual).split('-').map(Number);
  return range(last + 1 - first).map((at) => first + at);
}

export async function withSearchCluster(
  seed: number,
  keysPerIndex: number,
  { featureLevel = FEATURE_LEVEL, ...scenario }: Partial<Scenario> & { readonly featureLevel?: number },
  body: (workload: SearchWorkload) => Promise<void>,
): Promise<void> {
  await runSimulation(
    { seed, scenario: { ...FAULT_FREE_SCENARIO, slots: 1, node: NODE, ...scenario } },
    async (sim) => {
      sim.placement.nodeFeatureLevel = featureLevel;
      await sim.start();
      await body(new SearchWorkload(sim, sim.rng(72), keysPerIndex));
      return 0;
    },
  );
}

/** Creates one index before its documents and the other after them. */
export async function populate(workload: SearchWorkload): Promise<void> {
  const [first, second] = workload.random.below(2) === 0 ? INDEXES : INDEXES.toReversed();
  await changeIndex(workload.run(createCommand(first!)));
  await workload.fill();
  await changeIndex(workload.run(createCommand(second!)));
  for (const index of INDEXES) await workload.awaitIndex(index, false);
}

/** A command that is repeated after a fault may already have been applied. */
async function changeIndex(replies: Promise<readonly unknown[]>): Promise<void> {
  for (const reply of await replies)
    assert.match(String(reply), /^OK$|already exists|Duplicate field|^Error: Unknown Index name/);
}

export function startClusterEvent({ sim, random }: SearchWorkload, event: Step[0]): void {
  const later = (usMax: number, run: () => void): void =>
    void sim.scheduler.after(random.below(usMax), event, undefined, run);
  if (event === 'split' || event === 'merge') {
    const { manager } = sim.placement.pm!;
    const { slots } = manager.state().tables[0]!;
    const { operations } = manager;
    if (event === 'merge' && slots === 1) return;
    const request =
      event === 'merge'
        ? operations.setSlots('default', slots - 1)
        : sim.scenario.by === 'range'
          ? operations.splitSlot('default', 0, {
              key: `${slots === 1 ? 'j' : 'h'}:${Math.max(1, 9 - slots)}`,
            })
          : operations.setSlots('default', slots + 1);
    request.catch((reason) => sim.scheduler.fail(reason));
  } else if (event !== 'none') {
    const groupId = pick(random, sim.groupIds());
    const leader = sim.machines.find((machine) => machine.node?.replicas.get(groupId)?.isLeader);
    const victims = event === 'restart' ? sim.machines : [leader ?? sim.machines[0]!];
    later(20_000, () => {
      for (const machine of victims) sim.stopMachine(machine, pick(random, ['kill', 'drop'] as const));
      if (event !== 'snapshot' || victims.length === sim.machines.length)
        for (const machine of victims) later(300_000, () => sim.bootIfDown(machine));
    });
  }
}

async function evict(workload: SearchWorkload): Promise<void> {
  const setLimit = async (bytes: number): Promise<void> => {
    const replies = await workload.run([
      'CONFIG',
      'SET',
      'maxmemory',
      `${bytes}`,
      'maxmemory-policy',
      'allkeys-random',
    ]);
    assert.deepEqual(replies, ['OK']);
    await workload.pass(1500);
  };
  await setLimit(1 << 30);
  const usedBytes = Number(/used_memory:(\d+)/.exec(String(await workload.run(['INFO', 'memory'])))![1]);
  await setLimit(Math.floor(usedBytes * 0.8));
  await setLimit(0);
  const keys = [...workload.docs.keys()];
  const exists = await workload.run(...keys.map((key) => ['EXISTS', key]));
  assert.ok(exists.includes(0), 'no document was evicted');
  for (const [at, key] of keys.entries()) if (exists[at] === 0) workload.docs.delete(key);
}

export async function runStep(workload: SearchWorkload, [clusterEvent, indexEvent]: Step): Promise<void> {
  const { sim, random, ready } = workload;
  const index = pick(random, INDEXES);
  if (indexEvent === 'evict') await evict(workload);
  startClusterEvent(workload, clusterEvent);
  if (indexEvent === 'flush') {
    assert.deepEqual(await workload.run(['FLUSHDB'], ['FT._LIST']), ['OK', []]);
    await populate(workload);
  } else if (indexEvent === 'alter') await changeIndex(workload.race(12, 6, 10_000, [[alterCommand(index)]]));
  else if (indexEvent === 'recreate') {
    ready.delete(index);
    await changeIndex(workload.race(12, 4, 10_000, [[['FT.DROPINDEX', index], createCommand(index)]]));
  }
  let rounds = 0;
  do {
    await workload.race(12, 6, pick(random, [2000, 30_000]));
    await workload.checkQueries(4, 30_000);
    await workload.checkAggregations(1);
    assert.ok(++rounds < 200, `the ${clusterEvent} did not finish`);
  } while (!areOperationsDone(sim.placement));
  // The other nodes compact their logs, so that the stopped one needs a snapshot.
  if (clusterEvent === 'snapshot') await workload.pass(500);
  await healAndConverge(sim);
  await workload.awaitIndex(index, indexEvent === 'alter' || ready.get(index)?.hasExtra === true);
  await workload.checkQueries(8);
  await workload.checkAggregations(2);
  await workload.checkTagValues(index);
}

/** Checks that the segments have the model's documents, and that neither deletions nor dropped indexes leave rows behind. */
export async function checkCleanup(workload: SearchWorkload): Promise<void> {
  const { sim, random, docs } = workload;
  await checkStoredSegments(sim, docs.keys());
  const dropped = pick(random, INDEXES);
  const deletions = [...docs.keys()].filter((key) => !key.startsWith(dropped)).map((key) => ['DEL', key]);
  await workload.run(...deletions, ['FT.DROPINDEX', dropped]);
  await workload.pass(500);
  assert.equal(await checkStoredSegments(sim, []), 0);
}
