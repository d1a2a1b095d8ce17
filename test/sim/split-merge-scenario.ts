/**
 * Crash-point scenario in which a slot is split and merged again. There are three variants: three machines;
 * one machine, whose replica cannot recover lost data from a peer; and a range-partitioned table.
 */

import { areOperationsDone } from './admin-operations.js';
import { FAULT_FREE_SCENARIO, runCommands, type ScriptedScenario } from './crash-script.js';
import type { SimCluster } from './sim-cluster.js';
import { healAndConverge } from './simulate.js';
import type { Workload } from './workload.js';

const STEP_MS_MAX = 20_000;

export const [SPLIT_MERGE, SPLIT_MERGE_SINGLE_NODE, SPLIT_MERGE_BY_RANGE] = (
  [
    [3, undefined],
    [1, undefined],
    [1, 'range'],
  ] as const
).map(
  ([machines, by]): ScriptedScenario => ({
    scenario: { ...FAULT_FREE_SCENARIO, machines, replicas: machines, by, slots: 1 },
    run,
    check: (sim) => {
      for (const kind of ['split', 'merge'])
        if (!sim.counters.has(`slots ${kind}`)) throw new Error(`no ${kind} happened`);
    },
  }),
) as [ScriptedScenario, ScriptedScenario, ScriptedScenario];

async function run(sim: SimCluster, workload: Workload, enableCrashes: () => void): Promise<void> {
  await sim.start();
  const write = (): Promise<void> =>
    runCommands(
      sim,
      1,
      (own, s) => [own.mset(s, ['a', 'b', 'c', 'd']), own.append('log0', s), own.increment('count0', s)],
      workload,
    );
  await write();
  enableCrashes();
  for (const slots of [2, 1]) {
    await setSlotCount(sim, slots);
    await write();
  }
  await healAndConverge(sim);
}

export async function setSlotCount(sim: SimCluster, slots: number): Promise<void> {
  const { manager } = sim.placement.pm!;
  const { operations } = manager;
  // Choosing a split key automatically takes longer than this scenario lasts.
  const needsSplitKey = sim.scenario.by === 'range' && slots > 1;
  const request = needsSplitKey
    ? operations.splitSlot('default', 0, { key: 'c' })
    : operations.setSlots('default', slots);
  request.catch((reason) => sim.scheduler.fail(reason));
  const isDone = (): boolean =>
    manager.state().tables[0]!.slots === slots && areOperationsDone(sim.placement);
  await sim.wait(`${slots} slots`, STEP_MS_MAX, isDone);
}
