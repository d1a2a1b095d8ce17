/**
 * The events that the large-cluster simulation measures, in the order in which they should run. Each ends
 * when the cluster is idle again.
 */
import assert from 'node:assert/strict';
import { seededRandom } from '../../../src/runtime/random.js';
import type { Outcome } from '../history.js';
import { type NextAction, SimClient } from '../sim-client.js';
import type { SimMachine } from '../sim-machine.js';
import type { LargeCluster } from './large-cluster.js';

export interface LargeEvent {
  /** Runs the event, and resolves with its description. */
  run(sim: LargeCluster): Promise<string>;
}

const IDLE_MS = 30_000;
const RESIGN_MS = 2000;
const RESTARTS = 10;
/** Number of nodes to add, as a fraction of the existing nodes. */
const ADDED_SHARE = 0.2;
/** Number of slots of the new table, as a fraction of the existing slots. */
const SPLIT_SHARE = 0.1;
const CLIENTS = 10;
const THINK_US_MAX = 1_000_000;

export const EVENTS: Readonly<Record<string, LargeEvent>> = {
  start: {
    async run(sim) {
      sim.placement.start();
      for (const machine of sim.machines) machine.boot();
      await sim.settle();
      return `${sim.machines.length} empty nodes start`;
    },
  },
  rest: {
    async run(sim) {
      await sim.advance(IDLE_MS);
      return 'idle';
    },
  },
  rack: {
    async run(sim) {
      const lost = rackOne(sim);
      for (const machine of lost) sim.end(machine, 'drop');
      await sim.settle();
      return `a rack of ${lost.length} nodes loses power`;
    },
  },
  back: {
    async run(sim) {
      const lost = sim.machines.filter(({ proc }) => proc === undefined);
      for (const machine of lost) machine.boot();
      await sim.settle();
      return `${lost.length} nodes are back`;
    },
  },
  rolling: {
    async run(sim) {
      const some = sim.machines.slice(0, RESTARTS);
      for (const machine of some) await restart(sim, machine);
      await sim.settle();
      return `${some.length} nodes restart, one after the other`;
    },
  },
  grow: {
    async run(sim) {
      const count = Math.ceil(sim.machines.length * ADDED_SHARE);
      const added = Array.from({ length: count }, () => sim.addMachine());
      for (const machine of added) machine.boot();
      await sim.wait('new nodes', () => added.every(({ node }) => node?.placementUp === true));
      const before = sim.membersAdded;
      const { moves } = await sim.reply(sim.manager.operations.rebalance(false));
      await sim.settle();
      assert.equal(
        sim.membersAdded - before,
        moves.length,
        'the number of moved replicas differs from the plan',
      );
      return `${count} nodes are added, ${moves.length.toLocaleString('en')} replicas move to them`;
    },
  },
  split: { run: (sim) => splitNewTable(sim, 'growing', Math.ceil(sim.topologySlots * SPLIT_SHARE)) },
};

export async function splitNewTable(sim: LargeCluster, name: string, slots: number): Promise<string> {
  const { manager } = sim;
  await sim.reply(manager.createTable({ name, slots: 1, replicas: 3, mode: 'quorum' }));
  await sim.wait('the new table', () => sim.allHaveLeaders && sim.isTopologyCurrent);
  const clients = load(sim, name);
  await sim.reply(manager.operations.setSlots(name, slots));
  await sim.wait('the slots', () => !sim.isChanging);
  for (const client of clients) client.stop();
  await sim.settle();
  return `a table is split from 1 slot to ${slots.toLocaleString('en')} under load`;
}

function rackOne(sim: LargeCluster): readonly SimMachine[] {
  return sim.machines.filter((machine) => sim.rackOf(machine) === 1);
}

/** Restarts a node gracefully and waits until it is ready, as in a rolling restart. */
async function restart(sim: LargeCluster, machine: SimMachine): Promise<void> {
  const { node } = machine;
  await sim.reply(node!.transferLeaderships(RESIGN_MS).then(() => node!.close()));
  sim.end(machine, 'kill');
  machine.boot();
  await sim.wait('a restarted node', () => machine.node?.readiness.waitReason() === '' && sim.allHaveLeaders);
}

function load(sim: LargeCluster, table: string): readonly SimClient[] {
  const clients = Array.from({ length: CLIENTS }, (_, at) => {
    const rng = seededRandom(at, 0x10ad);
    const settle = (outcome: Outcome): void =>
      assert.equal(outcome, 'done', 'a write failed while slots were split');
    const next = (): NextAction => ({ argv: ['SET', `key${rng.below(100_000)}`, 'value'], settle });
    const settings = { pipeline: 2, thinkUsMax: THINK_US_MAX, table };
    return new SimClient(at + 1, 1 + (at % sim.machines.length), sim, rng, settings, next);
  });
  for (const client of clients) client.start();
  return clients;
}
