/**
 * Tests the planner for replica moves. It never puts two replicas of a slot on one machine, never moves more
 * than necessary, and always converges.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { type Move, type MoveGroup, type MoveNode, planMoves } from '../../src/pm/operations/move-plan.js';

function node(
  nodeId: number,
  role: MoveNode['role'] = 'accepting',
  overrides: Partial<MoveNode> = {},
): MoveNode {
  return { nodeId, role, host: `host-${nodeId}`, zone: '', ...overrides };
}

/** Returns the groups as they are after all moves have completed. */
function applyMoves(groups: readonly MoveGroup[], moves: readonly Move[]): readonly MoveGroup[] {
  return groups.map((group) => {
    const nodeIds = group.nodeIds.map(
      (id) => moves.find((item) => item.groupId === group.groupId && item.fromNodeId === id)?.toNodeId ?? id,
    );
    return { ...group, nodeIds };
  });
}

function loads(nodes: readonly MoveNode[], groups: readonly MoveGroup[]): ReadonlyMap<number, number> {
  const sums = new Map(nodes.map(({ nodeId }) => [nodeId, 0]));
  for (const { nodeIds, weight } of groups) for (const id of nodeIds) sums.set(id, sums.get(id)! + weight);
  return sums;
}

const cluster = fc
  .record({
    roles: fc.array(
      fc.constantFrom<MoveNode['role']>('accepting', 'accepting', 'accepting', 'leaving', 'inactive'),
      {
        minLength: 3,
        maxLength: 12,
      },
    ),
    machines: fc.integer({ min: 3, max: 12 }),
    zones: fc.integer({ min: 1, max: 4 }),
    slots: fc.array(fc.tuple(fc.nat(1000), fc.integer({ min: 1, max: 9 })), { minLength: 1, maxLength: 60 }),
  })
  .map(({ roles, machines, zones, slots }) => {
    const nodes = roles.map((role, i) =>
      node(i + 1, role, { machine: `m${i % machines}`, zone: `z${i % zones}` }),
    );
    const groups = slots.map(([first, weight], i): MoveGroup => {
      const chosen: MoveNode[] = [];
      for (let k = 0; k < nodes.length && chosen.length < 3; k++) {
        const next = nodes[(first + k) % nodes.length]!;
        if (!chosen.some(({ machine }) => machine === next.machine)) chosen.push(next);
      }
      return { groupId: i + 1, nodeIds: chosen.map(({ nodeId }) => nodeId), weight };
    });
    return { nodes, groups };
  });

test('replicas of a slot stay on separate machines, move only to eligible nodes, and need no further moves afterwards', async () => {
  await fc.assert(
    fc.property(cluster, ({ nodes, groups }) => {
      const byId = new Map(nodes.map((item) => [item.nodeId, item]));
      const { moves, stuck } = planMoves(nodes, groups, { even: true });
      assert.deepEqual(
        planMoves(nodes, groups, { even: true }),
        { moves, stuck },
        'the plan is deterministic',
      );
      for (const { toNodeId, fromNodeId } of moves) {
        assert.equal(byId.get(toNodeId)!.role, 'accepting');
        assert.notEqual(byId.get(fromNodeId)!.role, 'inactive');
      }
      const moved = applyMoves(groups, moves);
      for (const { nodeIds } of moved) {
        const machines = nodeIds.map((id) => byId.get(id)!.machine);
        assert.equal(new Set(machines).size, nodeIds.length, 'two replicas are on one machine');
      }
      const leaving = nodes.filter(({ role }) => role === 'leaving').map(({ nodeId }) => nodeId);
      const left = moved.flatMap(({ nodeIds }) => nodeIds).filter((id) => leaving.includes(id)).length;
      assert.equal(left, stuck, 'only stuck replicas remain on leaving nodes');
      assert.deepEqual(planMoves(nodes, moved, { even: true }).moves, []);
    }),
    { numRuns: 300 },
  );
});

test('two new nodes take their share, and nothing else moves', () => {
  const groups = Array.from({ length: 64 }, (_, i) => ({ groupId: i + 1, nodeIds: [1, 2, 3], weight: 1 }));
  const nodes = [1, 2, 3, 4, 5].map((id) => node(id));
  const { moves } = planMoves(nodes, groups, { even: true });
  const counts = [...loads(nodes, applyMoves(groups, moves)).values()];
  assert.ok(Math.max(...counts) - Math.min(...counts) <= 4, counts.join());
  assert.ok(moves.length <= 78, `${moves.length} moves where 2 x 192 / 5 are enough`);
  assert.ok(moves.every(({ toNodeId }) => toNodeId > 3));
});

test('balancing is by size, so one large slot weighs as much as many small ones', () => {
  const groups = [10, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1].map((weight, i) => ({
    groupId: i + 1,
    nodeIds: [1],
    weight,
  }));
  const nodes = [node(1), node(2)];
  const { moves } = planMoves(nodes, groups, { even: true });
  assert.deepEqual([...loads(nodes, applyMoves(groups, moves)).values()], [10, 10]);
  assert.equal(moves.length, 1, 'only the large slot moves');
});

test('a zone gets a second replica of a slot only to drain a node, never for balance', () => {
  const zones = [
    node(1, 'accepting', { zone: 'a' }),
    node(2, 'accepting', { zone: 'b' }),
    node(3, 'accepting', { zone: 'b' }),
  ];
  const groups = Array.from({ length: 6 }, (_, i) => ({ groupId: i + 1, nodeIds: [1, 2], weight: 1 }));
  const even = planMoves(zones, groups, { even: true }).moves;
  assert.deepEqual(
    [...new Set(even.map(({ fromNodeId, toNodeId }) => `${fromNodeId}>${toNodeId}`))],
    ['2>3'],
  );
  const emptied = [{ ...zones[0]!, role: 'leaving' as const }, ...zones.slice(1)];
  assert.equal(planMoves(emptied, groups, { even: false }).moves.length, 6);
});

test('the plan for 1,000 nodes and 100,000 slots is balanced', () => {
  const nodes = Array.from({ length: 1000 }, (_, i) =>
    node(i + 1, i < 10 ? 'leaving' : 'accepting', { zone: `z${i % 3}` }),
  );
  const groups = Array.from({ length: 100_000 }, (_, i): MoveGroup => {
    const first = (i * 7) % 900;
    return { groupId: i + 1, nodeIds: [first + 1, first + 2, first + 3], weight: 1 + (i % 5) / 5 };
  });
  const { moves, stuck } = planMoves(nodes, groups, { even: true });
  assert.equal(stuck, 0);
  const nodeCount = [...loads(nodes, applyMoves(groups, []))].length;
  assert.equal(nodeCount, 1000);
  const taking = [...loads(nodes, applyMovesIndexed(groups, moves))]
    .filter(([id]) => id > 10)
    .map(([, load]) => load);
  const average = taking.reduce((sum, item) => sum + item, 0) / taking.length;
  assert.ok(
    Math.max(...taking) <= average * 1.06,
    `${Math.max(...taking)} compared with an average of ${average}`,
  );
  assert.ok(
    Math.min(...taking) >= average * 0.94,
    `${Math.min(...taking)} compared with an average of ${average}`,
  );
});

/** Like `applyMoves`, but efficient for many groups. */
function applyMovesIndexed(groups: readonly MoveGroup[], moves: readonly Move[]): readonly MoveGroup[] {
  const movesByGroup = new Map<number, Move[]>();
  for (const move of moves) movesByGroup.set(move.groupId, [...(movesByGroup.get(move.groupId) ?? []), move]);
  return groups.map((group) => applyMoves([group], movesByGroup.get(group.groupId) ?? [])[0]!);
}

test('a rebalance comes to an end although the weights of equally large slots fluctuate', async () => {
  const noise = fc.iterator(fc.double({ min: 2.99, max: 3.01, noNaN: true }), { minLength: Infinity });
  await fc.assert(
    fc.property(
      fc.integer({ min: 4, max: 7 }),
      fc.integer({ min: 2, max: 9 }),
      noise,
      (count, slots, weights) => {
        const nodes = Array.from({ length: count }, (_, at) => node(at + 1));
        const reweigh = (groups: readonly MoveGroup[]) =>
          groups.map((group) => ({ ...group, weight: weights.next().value as number }));
        const groups = reweigh(
          Array.from({ length: slots }, (_, at) => ({ groupId: at + 1, nodeIds: [1, 2, 3], weight: 0 })),
        );
        const balanced = applyMoves(groups, planMoves(nodes, groups, { even: true }).moves);
        assert.deepEqual(planMoves(nodes, reweigh(balanced), { even: true }).moves, []);
      },
    ),
  );
});

test('after a rebalance, no replica could move to a zone with fewer replicas of its slot', async () => {
  await fc.assert(
    fc.property(cluster, ({ nodes, groups }) => {
      const accepting = nodes.filter(({ role }) => role === 'accepting');
      for (const { nodeIds } of applyMoves(groups, planMoves(nodes, groups, { even: true }).moves)) {
        for (const from of accepting.filter(({ nodeId }) => nodeIds.includes(nodeId))) {
          const others = nodes.filter((other) => other !== from && nodeIds.includes(other.nodeId));
          const neighbors = ({ zone }: MoveNode): number =>
            others.filter((other) => other.zone === zone).length;
          const eligible = accepting.filter((to) => others.every(({ machine }) => machine !== to.machine));
          assert.ok(eligible.every((to) => neighbors(to) >= neighbors(from)));
        }
      }
    }),
    { numRuns: 300 },
  );
});

test('a rebalance separates replicas whose nodes were later given the same machine', () => {
  const nodes = [...'ppqr'].map((machine, at) => node(at + 1, 'accepting', { machine }));
  const { moves } = planMoves(nodes, [{ groupId: 1, nodeIds: [1, 2, 3], weight: 1 }], { even: true });
  assert.deepEqual(moves, [{ groupId: 1, fromNodeId: 1, toNodeId: 4 }]);
});
