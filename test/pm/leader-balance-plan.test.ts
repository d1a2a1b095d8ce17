/**
 * Property tests of leader balancing: leaders end up as even as possible, with few transfers, and only on
 * nodes that have a replica.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { planLeaders } from '../../src/pm/home-nodes.js';
import { balanceLeaders, type GroupLeadership } from '../../src/pm/leader-balance-plan.js';

function placeLeaders(
  groups: readonly GroupLeadership[],
  isPreferred: (nodeId: number) => boolean,
  movesMax = Infinity,
) {
  const slots = groups.map((group) => ({ ...group, memberNodeIds: group.targetNodeIds, load: 0 }));
  return planLeaders(slots, { isSpread: () => true, isPreferred, movesMax });
}

function leadersAfter(
  groups: readonly GroupLeadership[],
  moves: ReadonlyMap<number, number>,
): readonly number[] {
  return groups.map((group) => moves.get(group.groupId) ?? group.leaderNodeId);
}

function spread(leaders: readonly number[], nodes: readonly number[]): number {
  const counts = nodes.map((node) => leaders.filter((leader) => leader === node).length);
  return Math.max(...counts) - Math.min(...counts);
}

/** Generates groups that any node may lead, with arbitrary current leaders. */
const freeGroups = fc
  .record({
    nodes: fc.integer({ min: 2, max: 7 }),
    leaders: fc.array(fc.tuple(fc.integer({ min: 0, max: 3 }), fc.nat()), { minLength: 1, maxLength: 60 }),
  })
  .map(({ nodes, leaders }) => {
    const all = [...Array(nodes).keys()].map((n) => n + 1);
    const groups = leaders.map(
      ([tableId, rng], groupId): GroupLeadership => ({
        groupId,
        tableId,
        leaderNodeId: all[rng % nodes]!,
        targetNodeIds: all,
      }),
    );
    return { all, groups };
  });

test('leader counts differ by at most one, per table and overall', async () => {
  await fc.assert(
    fc.property(freeGroups, ({ all, groups }) => {
      const leaders = leadersAfter(groups, balanceLeaders(groups));
      assert.ok(spread(leaders, all) <= 1, 'overall');
      for (const tableId of new Set(groups.map((group) => group.tableId))) {
        const tableLeaders = leaders.filter((_, index) => groups[index]!.tableId === tableId);
        assert.ok(spread(tableLeaders, all) <= 1, `table ${tableId}`);
      }
    }),
  );
});

test('balancing one table needs no more transfers than there are surplus leaders', async () => {
  await fc.assert(
    fc.property(freeGroups, ({ all, groups }) => {
      const table = groups.map((group) => ({ ...group, tableId: 0 }));
      const minimum = Math.floor(table.length / all.length);
      const surplus = all
        .map((node) => table.filter((group) => group.leaderNodeId === node).length - minimum)
        .reduce((sum, excess) => sum + Math.max(0, excess), 0);
      assert.ok(balanceLeaders(table).size <= surplus);
    }),
  );
});

test('a balanced cluster needs no further transfers', async () => {
  await fc.assert(
    fc.property(freeGroups, ({ groups }) => {
      const leaders = leadersAfter(groups, balanceLeaders(groups));
      const balanced = groups.map((group, index) => ({ ...group, leaderNodeId: leaders[index]! }));
      assert.equal(balanceLeaders(balanced).size, 0);
    }),
  );
});

test('for any replica sets, leadership moves only to replicas and no single transfer would improve the result', async () => {
  const groupsOf = fc.array(
    fc.tuple(
      fc.integer({ min: 0, max: 2 }),
      fc.uniqueArray(fc.integer({ min: 1, max: 6 }), { minLength: 1, maxLength: 3 }),
    ),
    { minLength: 1, maxLength: 40 },
  );
  await fc.assert(
    fc.property(groupsOf, (rows) => {
      const groups = rows.map(
        ([tableId, set], groupId): GroupLeadership => ({
          groupId,
          tableId,
          leaderNodeId: set[0]!,
          targetNodeIds: set,
        }),
      );
      const leaders = leadersAfter(groups, balanceLeaders(groups));
      assert.ok(groups.every((group, index) => group.targetNodeIds.includes(leaders[index]!)));
      const led = (tableId: number, node: number): number =>
        leaders.filter((leader, index) => leader === node && groups[index]!.tableId === tableId).length;
      for (const [index, group] of groups.entries()) {
        for (const target of group.targetNodeIds) {
          assert.ok(led(group.tableId, leaders[index]!) - led(group.tableId, target) <= 1);
        }
      }
    }),
  );
});

test('leaders are balanced through a third node when no direct transfer is possible', () => {
  const group = (groupId: number, targetNodeIds: readonly number[]): GroupLeadership => ({
    groupId,
    tableId: 0,
    leaderNodeId: targetNodeIds[0]!,
    targetNodeIds,
  });
  // Node 1 shares groups only with node 2, and node 2 with node 3. Two transfers turn the counts 2, 1, 0 into
  // 1, 1, 1.
  const moves = balanceLeaders([group(1, [1, 2]), group(2, [1, 2]), group(3, [2, 3])]);
  assert.deepEqual(moves.get(3), 3);
  assert.equal(moves.size, 2);
});

test('the number of transfers is limited', () => {
  const groups = [...Array(100).keys()].map((groupId) => ({
    groupId,
    tableId: 0,
    leaderNodeId: 1,
    targetNodeIds: [1, 2, 3],
  }));
  assert.equal(balanceLeaders(groups, 10).size, 10);
});

test('a preferred node leads all of its groups, and the other groups are balanced', async () => {
  await fc.assert(
    fc.property(freeGroups, fc.integer({ min: 1, max: 7 }), ({ all, groups }, preferred) => {
      const held = groups.map((group, at) =>
        at % 3 === 0 ? withoutTarget(group, preferred, all) : { ...group, tableId: 0 },
      );
      const leaders = leadersAfter(
        held,
        placeLeaders(held, (nodeId) => nodeId === preferred),
      );
      const isHeld = (at: number): boolean => held[at]!.targetNodeIds.includes(preferred);
      for (const [at, leader] of leaders.entries()) assert.equal(leader === preferred, isHeld(at));
      const rest = leaders.filter((_, at) => !isHeld(at));
      assert.ok(
        spread(
          rest,
          all.filter((node) => node !== preferred),
        ) <= 1,
      );
    }),
  );
});

/** Returns the group without a replica on the node, and with another leader if necessary. */
function withoutTarget(group: GroupLeadership, nodeId: number, all: readonly number[]): GroupLeadership {
  const targetNodeIds = all.filter((node) => node !== nodeId);
  const leaderNodeId = group.leaderNodeId === nodeId ? targetNodeIds[0]! : group.leaderNodeId;
  return { ...group, tableId: 0, leaderNodeId, targetNodeIds };
}

test('the transfer limit also applies to a preferred node', () => {
  const groups = [...Array(100).keys()].map((groupId) => ({
    groupId,
    tableId: 0,
    leaderNodeId: 2,
    targetNodeIds: [1, 2, 3],
  }));
  const moves = placeLeaders(groups, (nodeId) => nodeId === 1, 10);
  assert.deepEqual([...moves.values()], new Array(10).fill(1));
});
