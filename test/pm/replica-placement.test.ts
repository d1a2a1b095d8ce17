/**
 * Property tests of replica placement: for any set of nodes, a slot's replicas are separated and the load is
 * even.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import { countMachines, type PlacementNode, planPlacement } from '../../src/pm/replica-placement.js';

const slots = fc.integer({ min: 1, max: 200 });
const replicas = fc.constantFrom(1, 3, 5, 7);

function nodesOf(hosts: readonly string[], zones: readonly string[] = []): readonly PlacementNode[] {
  return hosts.map((host, index) => ({ nodeId: index + 1, host, zone: zones[index] ?? '', replicas: 0 }));
}

function countBy<T>(items: readonly T[]): ReadonlyMap<T, number> {
  const counts = new Map<T, number>();
  for (const item of items) counts.set(item, (counts.get(item) ?? 0) + 1);
  return counts;
}

function spread(counts: ReadonlyMap<number, number>, nodes: readonly PlacementNode[]): number {
  const all = nodes.map((node) => counts.get(node.nodeId) ?? 0);
  return Math.max(...all) - Math.min(...all);
}

test('each replica set has the requested number of distinct members', async () => {
  const hosts = fc.array(fc.constantFrom('h1', 'h2', 'h3', 'h4'), { minLength: 7, maxLength: 12 });
  await fc.assert(
    fc.property(hosts, slots, replicas, (names, slotCount, replicaCount) => {
      const sets = planPlacement({ nodes: nodesOf(names), slots: slotCount, replicas: replicaCount });
      assert.equal(sets.length, slotCount);
      for (const set of sets) assert.equal(new Set(set).size, replicaCount);
    }),
  );
});

test('on equal nodes, replica counts and initial leader counts differ by at most one', async () => {
  await fc.assert(
    fc.property(fc.integer({ min: 7, max: 15 }), slots, replicas, (nodeCount, slotCount, replicaCount) => {
      const nodes = nodesOf([...Array(nodeCount).keys()].map((n) => `h${n}`));
      const sets = planPlacement({ nodes, slots: slotCount, replicas: replicaCount, spreadsLeaders: true });
      assert.ok(spread(countBy(sets.flat()), nodes) <= 1, 'replicas');
      assert.ok(spread(countBy(sets.map((set) => set[0]!)), nodes) <= 1, 'initial leaders');
    }),
  );
});

test('replicas of a slot share a zone or a host only if there are fewer zones or hosts than replicas', async () => {
  const pairs = fc.array(fc.tuple(fc.constantFrom('a', 'b', 'c'), fc.integer({ min: 1, max: 3 })), {
    minLength: 5,
    maxLength: 12,
  });
  await fc.assert(
    fc.property(pairs, fc.constantFrom(1, 3, 5), (locations, replicaCount) => {
      const zones = locations.map(([zone]) => zone);
      const hosts = locations.map(([zone, number]) => `${zone}${number}`);
      const nodes = nodesOf(hosts, zones);
      const zoneOf = (nodeId: number): string => nodes[nodeId - 1]!.zone;
      for (const set of planPlacement({ nodes, slots: 20, replicas: replicaCount })) {
        const used = new Set(set.map(zoneOf)).size;
        assert.equal(used, Math.min(replicaCount, new Set(zones).size));
      }
    }),
  );
});

test('nodes on one host count as one failure domain while other hosts are available', () => {
  const sets = planPlacement({ nodes: nodesOf(['a', 'a', 'a', 'b', 'c']), slots: 12, replicas: 3 });
  const hostOf = (nodeId: number): string => ['a', 'a', 'a', 'b', 'c'][nodeId - 1]!;
  for (const set of sets) assert.deepEqual(new Set(set.map(hostOf)), new Set(['a', 'b', 'c']));
});

test('a node that already has many replicas gets fewer of a new table', () => {
  const [one, ...others] = nodesOf(['a', 'b', 'c', 'd']);
  const nodes = [{ ...one!, replicas: 100 }, ...others];
  const sets = planPlacement({ nodes, slots: 10, replicas: 3 });
  assert.equal(countBy(sets.flat()).get(1) ?? 0, 0);
});

test('a node shares slots with all other nodes, so that its load spreads widely when it fails', () => {
  const nodes = nodesOf([...Array(9).keys()].map((n) => `h${n}`));
  const sets = planPlacement({ nodes, slots: 60, replicas: 3 });
  const peers = new Set(sets.filter((set) => set.includes(1)).flat());
  assert.equal(peers.size, 9);
});

test('placement is deterministic and independent of the order of the nodes', () => {
  const request = { nodes: nodesOf(['a', 'b', 'b', 'c', 'd']), slots: 64, replicas: 3 };
  assert.deepEqual(
    planPlacement(request),
    planPlacement({ ...request, nodes: [...request.nodes].reverse() }),
  );
});

test('replicas of a slot never share a machine, and the nodes of a machine share its load', () => {
  const nodes = nodesOf(['h', 'h', 'h', 'h', 'h', 'h']).map((node, at) => ({
    ...node,
    machine: `m${at % 3}`,
  }));
  const sets = planPlacement({ nodes, slots: 30, replicas: 3 });
  for (const set of sets) assert.equal(new Set(set.map((nodeId) => (nodeId - 1) % 3)).size, 3);
  assert.ok(spread(countBy(sets.flat()), nodes) <= 1, 'replicas');
  assert.ok(spread(countBy(sets.map((set) => set[0]!)), nodes) <= 1, 'initial leaders');
});

test('each node without a machine name counts as its own machine', () => {
  const [one, ...others] = nodesOf(['a', 'b', 'c', 'd']);
  assert.equal(countMachines([one!, ...others]), 4);
  assert.equal(
    countMachines([{ ...one!, machine: 'm' }, ...others.map((node) => ({ ...node, machine: 'm' }))]),
    1,
  );
  assert.equal(countMachines([{ ...one!, machine: 'm' }, ...others]), 4);
});

test('the initial leaders of a new table are the nodes that lead the fewest other slots', () => {
  const nodes = nodesOf(['a', 'b', 'c']);
  const leaders = [1, 1, 1, 1, 1, 1, 2, 2, 2, 2, 2, 3, 3, 3, 3, 3];
  const existingLeaders = leaders.map((nodeId, groupId) => ({
    ...{
      groupId,
      tableId: 0,
      leaderNodeId: nodeId,
      targetNodeIds: [nodeId],
      memberNodeIds: [nodeId],
      load: 0,
    },
  }));
  const firsts = planPlacement({ nodes, slots: 4, replicas: 3, existingLeaders, spreadsLeaders: true }).map(
    (set) => set[0]!,
  );
  assert.ok(spread(countBy([...leaders, ...firsts]), nodes) <= 1);
});
