/**
 * Disk loss simulation. Machines fail, some with their disks. An operator follows the program's advice in
 * random order, and more machines fail. Once all advice has been followed, each slot must serve every
 * acknowledged write that survived on some disk.
 */
import { feasibleReplicaCount, targetReplicaCount } from '../../../src/pm/replicas/replica-count.js';
import { ModelCluster } from './model-cluster.js';
import { Operator } from './operator.js';

const ACTIONS_MAX = 150;

/** Runs one seed. On failure, rejects with the violation and the steps that led to it. */
export async function simulateDiskLoss(seed: number): Promise<void> {
  const sim = new ModelCluster(seed);
  const operator = new Operator(sim);
  try {
    await runScenario(sim, operator);
  } catch (error) {
    const transcript = [...operator.transcript, 'current advice:', ...operator.advice()].join('\n  ');
    throw new Error(`${(error as Error).message}\n  ${transcript}`, { cause: error });
  }
}

async function runScenario(sim: ModelCluster, operator: Operator): Promise<void> {
  const { rng } = sim;
  await sim.start(3 + rng.below(4));
  for (let waves = 1 + rng.below(3); waves > 0; waves--) {
    await failMachines(sim, operator);
    if (waves > 1) for (let actions = rng.below(8); actions > 0; actions--) await operator.act();
  }
  for (let actions = 0; actions < ACTIONS_MAX && (await operator.act()); actions++)
    await sim.advance(rng.below(5));
  await sim.advance(40);
  for (const [groupId, keys] of sim.survivingWrites) {
    if (keys.size === 0) continue;
    const leader = sim.leaderOf(groupId);
    if (leader === undefined)
      throw new Error(`group ${groupId} has no leader, although a disk holds its writes`);
    const served = new Set(leader.keys);
    const missing = [...keys].filter((key) => !served.has(key));
    if (missing.length > 0)
      throw new Error(`group ${groupId} is missing ${missing.length} writes that survived on a disk`);
    checkReplicaCount(sim, groupId, leader.configuration.voters.length);
  }
}

/** Fails some machines, with or without their disks. At least one machine stays up. */
async function failMachines(sim: ModelCluster, operator: Operator): Promise<void> {
  const { rng } = sim;
  const up = sim.machines.filter(({ isUp }) => isUp);
  for (let failures = 1 + rng.below(up.length - 1); failures > 0; failures--) {
    const left = up.filter(({ isUp }) => isUp);
    const machine = left[rng.below(left.length)]!;
    const losesDisk = rng.below(3) > 0;
    operator.transcript.push(`${machine.name} (${machine.nodeId}) ${losesDisk ? 'is lost' : 'is down'}`);
    sim.kill(machine, losesDisk);
    await sim.advance(rng.below(4));
  }
  await sim.advance(6);
}

function checkReplicaCount(sim: ModelCluster, groupId: number, replicaCount: number): void {
  const table = sim.manager
    .state()
    .tables.find(({ groups }) => groups.some((group) => group.groupId === groupId))!;
  const machines = sim.machines.filter(({ isUp }) => isUp).length;
  const expected = feasibleReplicaCount(targetReplicaCount(table), machines);
  if (replicaCount < expected)
    throw new Error(
      `group ${groupId} has ${replicaCount} replicas, but there are enough machines for ${expected}`,
    );
}
