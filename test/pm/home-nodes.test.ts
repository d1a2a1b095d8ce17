/** Tests that a table's slots are led together, and apart only while that pays. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { Activity } from '../../src/cluster/activity.js';
import { planLeaders, type SlotLeadership } from '../../src/pm/home-nodes.js';
import { planPlacement } from '../../src/pm/replica-placement.js';
import { type HarnessNode, PmHarness } from './pm-harness.js';

const NODES = [1, 2, 3];

function slot(
  groupId: number,
  tableId: number,
  leaderNodeId: number,
  members = NODES,
  load = 0,
): SlotLeadership {
  return { groupId, tableId, leaderNodeId, targetNodeIds: members, memberNodeIds: members, load };
}

/** Follows the plans until there are none. */
function settle(initial: readonly SlotLeadership[], movesMax = Infinity) {
  let slots = initial;
  for (let round = 0; round <= 3 * initial.length; round++) {
    const moves = planLeaders(slots, { isSpread: () => false, maySwap: true, movesMax });
    if (moves.size === 0) return slots;
    slots = slots.map((one) => ({ ...one, leaderNodeId: moves.get(one.groupId) ?? one.leaderNodeId }));
  }
  assert.fail('leaders keep moving');
}

const leadersOf = (slots: readonly SlotLeadership[], table: number) =>
  new Set(slots.filter(({ tableId }) => tableId === table).map(({ leaderNodeId }) => leaderNodeId));

test('each table ends up on one node, and the numbers of tables differ by at most one', async () => {
  const rows = fc.array(fc.tuple(fc.nat(5), fc.constantFrom(...NODES), fc.nat(5000)), {
    minLength: 1,
    maxLength: 80,
  });
  await fc.assert(
    fc.property(rows, fc.integer({ min: 1, max: 40 }), (given, movesMax) => {
      const slots = settle(
        given.map(([tableId, leader, load], groupId) => slot(groupId, tableId, leader, NODES, load)),
        movesMax,
      );
      const homes = [...new Set(given.map(([tableId]) => tableId))].map((id) => [...leadersOf(slots, id)]);
      assert.ok(homes.every(({ length }) => length === 1));
      const counts = NODES.map((node) => homes.filter(([home]) => home === node).length);
      assert.ok(Math.max(...counts) - Math.min(...counts) <= 1);
    }),
  );
});

test('with any replica sets, leaders stop moving, and only replicas lead', async () => {
  const members = fc.uniqueArray(fc.integer({ min: 1, max: 5 }), { minLength: 1, maxLength: 3 });
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.nat(3), members, fc.nat(5000)), { minLength: 1, maxLength: 40 }),
      (given) => {
        const slots = given.map(([tableId, set, load], groupId) =>
          slot(groupId, tableId, set[0]!, set, load),
        );
        assert.ok(
          settle(slots, 4).every(({ leaderNodeId, memberNodeIds }) => memberNodeIds.includes(leaderNodeId)),
        );
      },
    ),
    { numRuns: 2000 },
  );
});

test('the home is the node that leads the most slots, unless only another has them all', () => {
  const slots = [slot(1, 0, 3), slot(2, 0, 3), slot(3, 0, 1)];
  assert.deepEqual(leadersOf(settle(slots), 0), new Set([3]));
  assert.deepEqual(leadersOf(settle([...slots, slot(4, 0, 2, [2, 4, 5])]), 0), new Set([2]));
});

test('a table of which no node has more than half is spread', () => {
  const slots = Array.from({ length: 12 }, (_, at) => (at < 6 ? slot(at, 0, 1) : slot(at, 0, 4, [4, 5, 6])));
  assert.equal(leadersOf(settle(slots), 0).size, 6);
});

test('two busy tables get different homes', () => {
  const loads = [5000, 5000, 0, 0, 0, 0];
  const slots = settle(
    loads.flatMap((load, table) =>
      [0, 1].map((at) => slot(2 * table + at, table, 1 + Math.floor(table / 2), NODES, load)),
    ),
  );
  assert.notDeepEqual(leadersOf(slots, 0), leadersOf(slots, 1));
});

test('a new table starts on a node that is the home of the fewest tables', () => {
  const nodes = NODES.map((nodeId) => ({ nodeId, host: `h${nodeId}`, zone: '', replicas: 0 }));
  const existingLeaders = [slot(1, 0, 1, [1]), slot(2, 0, 1, [1]), slot(3, 1, 3, [3])];
  const sets = planPlacement({ nodes, slots: 16, replicas: 3, existingLeaders });
  assert.deepEqual(new Set(sets.map(([first]) => first)), new Set([2]));
});

interface Load {
  /** The share of one event loop that the whole table needs. */
  readonly utilization: number;
  readonly crossingFraction?: number;
  readonly idleCores?: number;
  readonly commands?: number;
}

/** Three nodes that follow PM's orders, and report the load of a table with 16 slots. */
async function startCluster(firstLeaderOf: (groupId: number) => number) {
  const harness = new PmHarness();
  harness.spreadLeaders = false;
  const pm = await harness.pm();
  const nodes: HarnessNode[] = [];
  for (const key of ['a', 'b', 'c']) nodes.push(await harness.node(pm, key));
  await harness.clock.pass(50);
  const groupIds = nodes[0]!.topology.tables[0]!.groups.map(({ groupId }) => groupId);
  const leaders = new Map(groupIds.map((groupId) => [groupId, firstLeaderOf(groupId)]));
  const activityOf = (
    nodeId: number,
    { utilization, crossingFraction = 0, idleCores = 2, commands = 100 }: Load,
  ) => {
    const led = groupIds.filter((groupId) => utilization > 0 && leaders.get(groupId) === nodeId);
    const loopBusyMs = (1000 * utilization * led.length) / groupIds.length;
    return {
      spanMs: 1000,
      slots: led.map((groupId) => ({ groupId, commands, crossSlotCommands: commands * crossingFraction })),
      process: { loopBusyMs, machineIdleMs: 1000 * idleCores } as Activity['process'],
    };
  };
  /** Returns how many nodes lead slots afterward, and how many leaders have moved. */
  return async (seconds: number, load: Load) => {
    let transfers = 0;
    for (let second = 0; second < seconds; second++) {
      for (const node of nodes) {
        pm.manager.report(node.reportOf((groupId) => leaders.get(groupId)!));
        pm.manager.nodeRegistry.noteLoads(node.nodeId, activityOf(node.nodeId, load));
      }
      await harness.clock.pass(1000);
      for (const { groupId, toNodeId } of nodes.flatMap(({ orders }) => orders.splice(0))) {
        leaders.set(groupId, toNodeId);
        transfers++;
      }
    }
    return { nodes: new Set(leaders.values()).size, transfers };
  };
}

test('a table is spread while it would saturate its home, and gathered well after that', async () => {
  const run = await startCluster(() => 1);
  assert.deepEqual(await run(90, { utilization: 0.6 }), { nodes: 1, transfers: 0 });
  assert.deepEqual(await run(60, { utilization: 1 }), { nodes: 3, transfers: 10 });
  assert.deepEqual(await run(900, { utilization: 0.6 }), { nodes: 3, transfers: 0 });
  assert.deepEqual(await run(300, { utilization: 0 }), { nodes: 3, transfers: 0 });
  assert.deepEqual(await run(400, { utilization: 0 }), { nodes: 1, transfers: 10 });
});

test('a saturated table stays on its home if its requests span slots, or if no core is idle', async () => {
  const run = await startCluster(() => 1);
  assert.deepEqual(await run(120, { utilization: 1, crossingFraction: 0.2 }), { nodes: 1, transfers: 0 });
  assert.deepEqual(await run(120, { utilization: 1, idleCores: 0 }), { nodes: 1, transfers: 0 });
});

test('a spread table is gathered once its requests span slots', async () => {
  const run = await startCluster(() => 1);
  assert.equal((await run(120, { utilization: 1 })).nodes, 3);
  assert.equal((await run(60, { utilization: 1, crossingFraction: 0.2 })).nodes, 1);
});

test('a table that spreading has made slower returns to its home, and stays there for an hour', async () => {
  const run = await startCluster(() => 1);
  assert.equal((await run(60, { utilization: 1 })).nodes, 3);
  assert.deepEqual(await run(150, { utilization: 2.5, commands: 75 }), { nodes: 1, transfers: 10 });
  assert.deepEqual(await run(3300, { utilization: 1 }), { nodes: 1, transfers: 0 });
  assert.equal((await run(300, { utilization: 1 })).nodes, 3);
});

test('leaders that a failover or an earlier PM left apart are gathered, unless one node is clearly too few', async () => {
  const apart = (groupId: number) => 1 + (groupId % 3);
  assert.deepEqual(await (await startCluster(apart))(200, { utilization: 1.6 }), { nodes: 3, transfers: 0 });
  for (const utilization of [0, 0.6])
    assert.deepEqual(await (await startCluster(apart))(70, { utilization }), { nodes: 1, transfers: 10 });
});
