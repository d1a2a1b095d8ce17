/** Which copies move: never two of a slot in one place, never more than needed, and always to an end. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import fc from 'fast-check';
import { type Move, type MoveGroup, type MoveNode, planMoves } from '../../src/pm/operations/move-plan.js';

function node(nodeId: number, role: MoveNode['role'] = 'accepting', place: Partial<MoveNode> = {}): MoveNode {
  return { nodeId, role, host: `host-${nodeId}`, zone: '', ...place };
}

/** As if every leader had done what is desired. */
function after(groups: readonly MoveGroup[], moves: readonly Move[]): readonly MoveGroup[] {
  return groups.map((group) => {
    const nodeIds = group.nodeIds.map(
      (id) => moves.find((one) => one.groupId === group.groupId && one.fromNodeId === id)?.toNodeId ?? id,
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
      const apart: MoveNode[] = [];
      for (let k = 0; k < nodes.length && apart.length < 3; k++) {
        const next = nodes[(first + k) % nodes.length]!;
        if (!apart.some(({ machine }) => machine === next.machine)) apart.push(next);
      }
      return { groupId: i + 1, nodeIds: apart.map(({ nodeId }) => nodeId), weight };
    });
    return { nodes, groups };
  });

test('whatever moves, copies of a slot stay apart, go only where they may, and nothing is left to move then', () => {
  fc.assert(
    fc.property(cluster, ({ nodes, groups }) => {
      const byId = new Map(nodes.map((one) => [one.nodeId, one]));
      const { moves, stuck } = planMoves(nodes, groups, { even: true });
      assert.deepEqual(planMoves(nodes, groups, { even: true }), { moves, stuck }, 'the same answer again');
      for (const { toNodeId, fromNodeId } of moves) {
        assert.equal(byId.get(toNodeId)!.role, 'accepting');
        assert.notEqual(byId.get(fromNodeId)!.role, 'inactive');
      }
      const then = after(groups, moves);
      for (const { nodeIds } of then) {
        const machines = nodeIds.map((id) => byId.get(id)!.machine);
        assert.equal(new Set(machines).size, nodeIds.length, 'two copies on one machine');
      }
      const leaving = nodes.filter(({ role }) => role === 'leaving').map(({ nodeId }) => nodeId);
      const left = then.flatMap(({ nodeIds }) => nodeIds).filter((id) => leaving.includes(id)).length;
      assert.equal(left, stuck, 'what can leave has left');
      assert.deepEqual(planMoves(nodes, then, { even: true }).moves, []);
    }),
    { numRuns: 300 },
  );
});

test('two new nodes take their share, and nothing else moves', () => {
  const groups = Array.from({ length: 64 }, (_, i) => ({ groupId: i + 1, nodeIds: [1, 2, 3], weight: 1 }));
  const nodes = [1, 2, 3, 4, 5].map((id) => node(id));
  const { moves } = planMoves(nodes, groups, { even: true });
  const counts = [...loads(nodes, after(groups, moves)).values()];
  assert.ok(Math.max(...counts) - Math.min(...counts) <= 4, counts.join());
  assert.ok(moves.length <= 78, `${moves.length} moves where 2 x 192 / 5 are enough`);
  assert.ok(moves.every(({ toNodeId }) => toNodeId > 3));
});

test('bytes count: one large slot weighs as much as many small ones', () => {
  const groups = [10, 1, 1, 1, 1, 1, 1, 1, 1, 1, 1].map((weight, i) => ({
    groupId: i + 1,
    nodeIds: [1],
    weight,
  }));
  const nodes = [node(1), node(2)];
  const { moves } = planMoves(nodes, groups, { even: true });
  assert.deepEqual([...loads(nodes, after(groups, moves)).values()], [10, 10]);
  assert.equal(moves.length, 1, 'the large one alone');
});

test('a zone that has a copy gets no second one to even things out, and does to save a copy', () => {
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

test('1,000 nodes with 100,000 slots are planned, and even then', () => {
  const nodes = Array.from({ length: 1000 }, (_, i) =>
    node(i + 1, i < 10 ? 'leaving' : 'accepting', { zone: `z${i % 3}` }),
  );
  const groups = Array.from({ length: 100_000 }, (_, i): MoveGroup => {
    const first = (i * 7) % 900;
    return { groupId: i + 1, nodeIds: [first + 1, first + 2, first + 3], weight: 1 + (i % 5) / 5 };
  });
  const { moves, stuck } = planMoves(nodes, groups, { even: true });
  assert.equal(stuck, 0);
  const kept = [...loads(nodes, after(groups, []))].length;
  assert.equal(kept, 1000);
  const taking = [...loads(nodes, byMoves(groups, moves))].filter(([id]) => id > 10).map(([, load]) => load);
  const average = taking.reduce((sum, one) => sum + one, 0) / taking.length;
  assert.ok(Math.max(...taking) <= average * 1.06, `${Math.max(...taking)} beside ${average}`);
  assert.ok(Math.min(...taking) >= average * 0.94, `${Math.min(...taking)} beside ${average}`);
});

/** As `after`, for many. */
function byMoves(groups: readonly MoveGroup[], moves: readonly Move[]): readonly MoveGroup[] {
  const ofGroup = new Map<number, Move[]>();
  for (const move of moves) ofGroup.set(move.groupId, [...(ofGroup.get(move.groupId) ?? []), move]);
  return groups.map((group) => after([group], ofGroup.get(group.groupId) ?? [])[0]!);
}
