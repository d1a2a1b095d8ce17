/**
 * Crash-point scenario for snapshot installation. While one machine is down, the others write, checkpoint,
 * compact their logs and write again. The machine then restarts, installs a snapshot of each slot, and
 * catches up from the log.
 */
import { FAULT_FREE_SCENARIO, runCommands, type ScriptedScenario } from './crash-script.js';
import type { SimCluster } from './sim-cluster.js';
import { healAndConverge } from './simulate.js';
import type { Workload } from './workload.js';

const CHECKPOINT_US = 60_000;

export const SNAPSHOT_INSTALL: ScriptedScenario = {
  scenario: {
    ...FAULT_FREE_SCENARIO,
    node: { ...FAULT_FREE_SCENARIO.node, slot: { ...FAULT_FREE_SCENARIO.node.slot, logTailBytes: 1 } },
  },
  run,
  check: (sim) => {
    const installed = sim.counters.get('snapshots installed') ?? 0;
    if (installed < sim.scenario.slots) throw new Error(`only ${installed} snapshots were installed`);
  },
};

async function run(sim: SimCluster, workload: Workload, enableCrashes: () => void): Promise<void> {
  await sim.start();
  const write = (machine: number): Promise<void> =>
    runCommands(
      sim,
      machine,
      (own, s) => [own.mset(s, ['a', 'b', 'c']), own.append('log0', s), own.increment('count0', s)],
      workload,
    );
  await write(1);
  await checkpoint(sim);
  const late = sim.machines[2]!;
  sim.stopMachine(late, 'drop');
  await write(1);
  await runCommands(sim, 2, (own, s) => [own.flush(s), own.set('d', s), own.setExpiring(s, 20)], workload);
  await write(2);
  await checkpoint(sim);
  await runCommands(sim, 1, (own, s) => [own.set('e', s), own.append('log1', s)], workload);
  enableCrashes();
  sim.bootIfDown(late);
  await healAndConverge(sim);
  await write(1);
  await healAndConverge(sim);
}

async function checkpoint(sim: SimCluster): Promise<void> {
  for (const { node } of sim.machines) void node?.checkpointer.runRound();
  await sim.scheduler.runUntil(sim.scheduler.nowUs + CHECKPOINT_US);
}
