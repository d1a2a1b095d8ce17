/**
 * Machines die, some with their disks; an operator does what the program advises, in any order; more machines die. In the end all advice is
 * followed, and each slot of which a disk was left serves all answered writes that it held.
 */
import { feasibleReplicaCount, targetReplicaCount } from '../../../src/pm/replicas/replica-count.js';
import { Operator } from './operator.js';
import { DiskWorld } from './world.js';

const ACTS_MAX = 150;

/** Rejects with what went wrong and how it came to that. */
export async function loseDisks(seed: number): Promise<void> {
  const world = new DiskWorld(seed);
  const operator = new Operator(world);
  try {
    await tell(world, operator);
  } catch (error) {
    const scenario = [...operator.scenario, 'what is said now:', ...operator.advice()].join('\n  ');
    throw new Error(`${(error as Error).message}\n  ${scenario}`, { cause: error });
  }
}

async function tell(world: DiskWorld, operator: Operator): Promise<void> {
  const { rng } = world;
  await world.start(3 + rng.below(4));
  for (let waves = 1 + rng.below(3); waves > 0; waves--) {
    await strike(world, operator);
    if (waves > 1) for (let acts = rng.below(8); acts > 0; acts--) await operator.act();
  }
  for (let acts = 0; acts < ACTS_MAX && (await operator.act()); acts++) await world.pass(rng.below(5));
  await world.pass(40);
  for (const [groupId, keys] of world.owed) {
    if (keys.size === 0) continue;
    const leader = world.leaderOf(groupId);
    if (leader === undefined)
      throw new Error(`group ${groupId} has no leader, though a disk holds its writes`);
    const served = new Set(leader.keys);
    const missing = [...keys].filter((key) => !served.has(key));
    if (missing.length > 0)
      throw new Error(`group ${groupId} serves ${missing.length} writes less than a disk held`);
    checkCopies(world, groupId, leader.configuration.voters.length);
  }
}

/** Some machines go, some of them for good; one at least is left whole. */
async function strike(world: DiskWorld, operator: Operator): Promise<void> {
  const { rng } = world;
  const up = world.machines.filter(({ isUp }) => isUp);
  for (let strikes = 1 + rng.below(up.length - 1); strikes > 0; strikes--) {
    const left = up.filter(({ isUp }) => isUp);
    const machine = left[rng.below(left.length)]!;
    const losesDisk = rng.below(3) > 0;
    operator.scenario.push(`${machine.name} (${machine.nodeId}) ${losesDisk ? 'is lost' : 'is down'}`);
    world.kill(machine, losesDisk);
    await world.pass(rng.below(4));
  }
  await world.pass(6);
}

function checkCopies(world: DiskWorld, groupId: number, copies: number): void {
  const table = world.manager
    .state()
    .tables.find(({ groups }) => groups.some((group) => group.groupId === groupId))!;
  const machines = world.machines.filter(({ isUp }) => isUp).length;
  const expected = feasibleReplicaCount(targetReplicaCount(table), machines);
  if (copies < expected)
    throw new Error(`group ${groupId} has ${copies} copies, and there are machines for ${expected}`);
}
