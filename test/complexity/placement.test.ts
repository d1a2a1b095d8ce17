/** Complexity tests of PM with many slots, tables and nodes. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { planLeaders } from '../../src/pm/home-nodes.js';
import { planPlacement } from '../../src/pm/replica-placement.js';
import { planResize } from '../../src/pm/replicas/resize.js';
import { clusterView } from '../../src/pm/services/views.js';
import { type HarnessNode, type HarnessPm, PmHarness } from '../pm/pm-harness.js';
import { type Environment, findQuadraticGrowth, NO_ENVIRONMENT, type Scenario } from './complexity.js';

const SIZE = Number(process.env.TALUS_GROWTH_PARTS ?? 50);
const NODES = 5;
/** Leader balancing has finished after this time. */
const SETTLED_MS = 30_000;

interface Placement {
  readonly sim: PmHarness;
  readonly pm: HarnessPm;
  readonly nodes: readonly HarnessNode[];
}

const PLACEMENT: Environment<Placement> = {
  async open() {
    const sim = new PmHarness();
    const pm = await sim.pm('pm-1:9300', NODES);
    const nodes: HarnessNode[] = [];
    for (let number = 1; number <= NODES; number++) nodes.push(await sim.node(pm, `node-${number}`));
    return { sim, pm, nodes };
  },
  close: ({ pm }) => pm.crash(),
};

/** Advances time while the nodes report evenly distributed leaders. */
async function runWithReports({ sim, pm, nodes }: Placement, ms: number): Promise<void> {
  const groups = pm.manager.state().tables.flatMap((table) => table.groups);
  const leaders = new Map(groups.map(({ groupId, birthNodeIds }) => [groupId, birthNodeIds[0]!]));
  for (let at = 0; at < ms; at += 1000) {
    for (const node of nodes) pm.manager.report(node.reportOf((groupId) => leaders.get(groupId)!));
    await sim.clock.pass(1000);
  }
}

const SLOT_SCENARIOS: readonly Scenario<Placement>[] = [
  {
    name: 'a table with many slots is created, gets leaders and is listed',
    async run(placement, n) {
      const { sim, pm } = placement;
      const { manager } = pm;
      const many = { name: 'many', slots: n, replicas: 3, mode: 'quorum' } as const;
      await sim.clock.settle(manager.createTable(many));
      await runWithReports(placement, SETTLED_MS);
      const view = clusterView(manager.state(), manager.nodeRegistry, manager.risks(), n);
      assert.equal(view.tables.find(({ name }) => name === 'many')?.slotList.length, n);
    },
  },
];

const numbers = (n: number): readonly number[] => Array.from({ length: n }, (_, i) => i);

/** Returns n empty nodes, each on its own host. */
function nodesOf(n: number) {
  return numbers(n).map((i) => ({ nodeId: i + 1, host: `h${i}`, zone: '', replicas: 0, alive: true }));
}

const PLANS: readonly Scenario<undefined>[] = [
  {
    name: 'placement of many slots',
    run: async (_, n) => void planPlacement({ nodes: nodesOf(NODES), slots: n, replicas: 3 }),
  },
  {
    name: 'placement on many nodes',
    run: async (_, n) => void planPlacement({ nodes: nodesOf(n), slots: 16, replicas: 3 }),
  },
  {
    name: 'adding replicas to many slots',
    async run(_, n, startCounting) {
      const nodes = nodesOf(NODES);
      const sets = planPlacement({ nodes, slots: n, replicas: 1 }).map((nodeIds) => ({
        nodeIds,
        nonVoters: [],
      }));
      startCounting();
      planResize({ nodes, sets, replicas: 3 });
    },
  },
  {
    name: 'leader placement for many slots in several tables, in batches',
    async run(_, n) {
      const targetNodeIds = numbers(NODES).map((i) => i + 1);
      const groups = numbers(n).map((groupId) => ({
        groupId,
        tableId: groupId % 7,
        leaderNodeId: 1,
        targetNodeIds,
        memberNodeIds: targetNodeIds,
        load: 0,
      }));
      for (const isSpread of [true, false]) planLeaders(groups, { isSpread: () => isSpread, movesMax: 32 });
    },
  },
];

test('managing a table is not quadratic in its slots', async () => {
  assert.deepEqual(await findQuadraticGrowth(PLACEMENT, SIZE, SLOT_SCENARIOS), []);
});

test('placement planning is not quadratic', async () => {
  assert.deepEqual(await findQuadraticGrowth(NO_ENVIRONMENT, SIZE, PLANS), []);
});
