/** What befalls a large cluster, in the order in which it makes sense. Each ends when the cluster has come to rest again. */
import assert from 'node:assert/strict';
import { seededRandom } from '../../../src/runtime/random.js';
import type { Fate } from '../history.js';
import { type Next, SimClient } from '../sim-clients.js';
import type { SimMachine } from '../sim-machine.js';
import type { LargeWorld } from './large-world.js';

export interface LargeEvent {
  /** What it does to this world, in words. Resolves when it is over. */
  run(world: LargeWorld): Promise<string>;
}

const REST_MS = 30_000;
const RESIGN_MS = 2000;
const RESTARTS = 10;
/** Of the nodes that there are, so many are added. */
const ADDED_SHARE = 0.2;
/** Of the slots that there are, a new table gets so many. */
const SPLIT_SHARE = 0.1;
const CLIENTS = 10;
const THINK_US_MAX = 1_000_000;

export const EVENTS: Readonly<Record<string, LargeEvent>> = {
  start: {
    async run(world) {
      world.placement.start();
      for (const machine of world.machines) machine.boot();
      await world.settle();
      return `${world.machines.length} empty nodes start`;
    },
  },
  rest: {
    async run(world) {
      await world.pass(REST_MS);
      return 'nothing happens';
    },
  },
  rack: {
    async run(world) {
      const lost = rackOne(world);
      for (const machine of lost) world.end(machine, 'drop');
      await world.settle();
      return `a rack of ${lost.length} nodes loses its power`;
    },
  },
  back: {
    async run(world) {
      const lost = world.machines.filter(({ life }) => life === undefined);
      for (const machine of lost) machine.boot();
      await world.settle();
      return `${lost.length} nodes are back`;
    },
  },
  rolling: {
    async run(world) {
      const some = world.machines.slice(0, RESTARTS);
      for (const machine of some) await restart(world, machine);
      await world.settle();
      return `${some.length} nodes restart, one after the other`;
    },
  },
  grow: {
    async run(world) {
      const count = Math.ceil(world.machines.length * ADDED_SHARE);
      const added = Array.from({ length: count }, () => world.addMachine());
      for (const machine of added) machine.boot();
      await world.wait('new nodes', () => added.every(({ node }) => node?.placementUp === true));
      const before = world.newcomers;
      const { moves } = await world.reply(world.manager.operations.rebalance(false));
      await world.settle();
      assert.equal(world.newcomers - before, moves.length, 'other copies have moved than were planned');
      return `${count} nodes are added, ${moves.length.toLocaleString('en')} copies move there`;
    },
  },
  split: { run: (world) => splitNewTable(world, 'growing', Math.ceil(world.topologySlots * SPLIT_SHARE)) },
};

export async function splitNewTable(world: LargeWorld, name: string, slots: number): Promise<string> {
  const { manager } = world;
  await world.reply(manager.createTable({ name, slots: 1, replicas: 3, mode: 'quorum' }));
  await world.wait('the new table', () => world.isLed && world.isKnown);
  const clients = load(world, name);
  await world.reply(manager.operations.setSlots(name, slots));
  await world.wait('the slots', () => !world.isChanging);
  for (const client of clients) client.stop();
  await world.settle();
  return `a table is split from 1 slot to ${slots.toLocaleString('en')} under load`;
}

function rackOne(world: LargeWorld): readonly SimMachine[] {
  return world.machines.filter((machine) => world.rackOf(machine) === 1);
}

/** As an operator does it: the next one when this one is ready again. */
async function restart(world: LargeWorld, machine: SimMachine): Promise<void> {
  const { node } = machine;
  await world.reply(node!.transferLeaderships(RESIGN_MS).then(() => node!.close()));
  world.end(machine, 'kill');
  machine.boot();
  await world.wait('a restarted node', () => machine.node?.readiness.waitReason() === '' && world.isLed);
}

function load(world: LargeWorld, table: string): readonly SimClient[] {
  const clients = Array.from({ length: CLIENTS }, (_, at) => {
    const rng = seededRandom(at, 0x10ad);
    const settle = (fate: Fate): void => assert.equal(fate, 'done', 'a write failed while slots were split');
    const next = (): Next => ({ argv: ['SET', `key${rng.below(100_000)}`, 'value'], settle });
    const settings = { pipeline: 2, thinkUsMax: THINK_US_MAX, table };
    return new SimClient(at + 1, 1 + (at % world.machines.length), world, rng, settings, next);
  });
  for (const client of clients) client.start();
  return clients;
}
