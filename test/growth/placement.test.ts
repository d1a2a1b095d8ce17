/** What the placement manager does for many slots, tables and nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { placeLeaders } from '../../src/pm/leader-balance-plan.js';
import { planPlacement } from '../../src/pm/replica-placement.js';
import { planResize } from '../../src/pm/replicas/resize.js';
import { clusterView } from '../../src/pm/services/views.js';
import { World, type WorldNode, type WorldPm } from '../pm/world.js';
import { NOWHERE, type Scenario, type Theatre, tooSteep } from './growth.js';

const PARTS = Number(process.env.TALUS_GROWTH_PARTS ?? 50);
const NODES = 5;
/** Leaders have settled then. */
const SETTLED_MS = 30_000;

interface Placement {
  readonly world: World;
  readonly pm: WorldPm;
  readonly nodes: readonly WorldNode[];
}

const PLACEMENT: Theatre<Placement> = {
  async open() {
    const world = new World();
    const pm = await world.pm('pm-1:9300', NODES);
    const nodes: WorldNode[] = [];
    for (let number = 1; number <= NODES; number++) nodes.push(await world.node(pm, `node-${number}`));
    return { world, pm, nodes };
  },
  close: ({ pm }) => pm.crash(),
};

/** Nodes lead equally many, and say so, while time passes. */
async function live({ world, pm, nodes }: Placement, ms: number): Promise<void> {
  const groups = pm.manager.state().tables.flatMap((table) => table.groups);
  const leaders = new Map(groups.map(({ groupId, birthNodeIds }) => [groupId, birthNodeIds[0]!]));
  for (let at = 0; at < ms; at += 1000) {
    for (const node of nodes) pm.manager.report(node.reportOf((groupId) => leaders.get(groupId)!));
    await world.clock.pass(1000);
  }
}

const SLOT_SCENARIOS: readonly Scenario<Placement>[] = [
  {
    name: 'a table of many slots is made, led and shown',
    async tell(placement, n) {
      const { world, pm } = placement;
      const { manager } = pm;
      const many = { name: 'many', slots: n, replicas: 3, mode: 'quorum' } as const;
      await world.clock.settle(manager.createTable(many));
      await live(placement, SETTLED_MS);
      const view = clusterView(manager.state(), manager.nodeRegistry, manager.risks(), n);
      assert.equal(view.tables.find(({ name }) => name === 'many')?.slotList.length, n);
    },
  },
];

const numbers = (n: number): readonly number[] => Array.from({ length: n }, (_, i) => i);

/** Each with its own host, and none with more than the others. */
function nodesOf(n: number) {
  return numbers(n).map((i) => ({ nodeId: i + 1, host: `h${i}`, zone: '', replicas: 0, alive: true }));
}

const PLANS: readonly Scenario<undefined>[] = [
  {
    name: 'places for many slots',
    tell: async (_, n) => void planPlacement({ nodes: nodesOf(NODES), slots: n, replicas: 3 }),
  },
  {
    name: 'places on many nodes',
    tell: async (_, n) => void planPlacement({ nodes: nodesOf(n), slots: 16, replicas: 3 }),
  },
  {
    name: 'more copies of many slots',
    async tell(_, n, begin) {
      const nodes = nodesOf(NODES);
      const sets = planPlacement({ nodes, slots: n, replicas: 1 }).map((nodeIds) => ({
        nodeIds,
        nonVoters: [],
      }));
      begin();
      planResize({ nodes, sets, replicas: 3 });
    },
  },
  {
    name: 'leaders of many slots in many tables, some at a time',
    async tell(_, n) {
      const targetNodeIds = numbers(NODES).map((i) => i + 1);
      const groups = numbers(n).map((groupId) => ({
        groupId,
        tableId: groupId % 7,
        leaderNodeId: 1,
        targetNodeIds,
      }));
      placeLeaders(groups, () => false, 32);
    },
  },
];

test('many slots', async () => {
  assert.deepEqual(await tooSteep(PLACEMENT, PARTS, SLOT_SCENARIOS), []);
});

test('plans', async () => {
  assert.deepEqual(await tooSteep(NOWHERE, PARTS, PLANS), []);
});
