/**
 * Tests topology diffs. Applying a diff must reproduce the new topology, and a diff must omit what is
 * unchanged.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as fc from 'fast-check';
import type { GroupInfo, NodeInfo, TableInfo, Topology } from '../../src/cluster/topology.js';
import { applyTopologyChange, diffTopology } from '../../src/cluster/topology-change.js';

const PLAIN = { noNullPrototype: true } as const;
const small = fc.integer({ min: 1, max: 4 });
const group: fc.Arbitrary<GroupInfo> = fc.record({ groupId: small, birthNodeIds: fc.array(small) }, PLAIN);
const endpoint = { host: 'h', peerPort: 1, respPort: 2, clusterPort: 3, httpPort: 4, zone: '' };
const node: fc.Arbitrary<NodeInfo> = fc
  .record({ nodeId: small, name: fc.constantFrom('a', 'b') }, PLAIN)
  .map((item) => ({ ...item, ...endpoint }));
const table: fc.Arbitrary<TableInfo> = fc
  .record({ tableId: small, replicas: small, groups: fc.array(group, { minLength: 1, maxLength: 3 }) }, PLAIN)
  .chain((item) => {
    const slots = item.groups.length;
    const starts = fc.option(fc.array(small, { minLength: slots, maxLength: slots }));
    const plain = { ...item, name: `t${item.tableId}`, slots, mode: 'quorum' } as const;
    return starts.map((generated) => ({ ...plain, ...(generated && { starts: generated }) }));
  });
const ids = fc.option(fc.array(small, { minLength: 1, maxLength: 3 }), { nil: undefined });

const byId = (selector: 'nodeId' | 'tableId') => ({
  selector: (item: object) => (item as Record<string, number>)[selector],
  maxLength: 4,
});

const topology: fc.Arbitrary<Topology> = fc
  .record({
    nodes: fc.uniqueArray(node, byId('nodeId')),
    tables: fc.uniqueArray(table, byId('tableId')),
    droppedTableIds: ids,
    removedNodeIds: ids,
  })
  .map(({ nodes, tables, droppedTableIds, removedNodeIds }) => ({
    ...{ clusterId: 'c', epoch: 1, featureLevel: 2 },
    nodes: nodes.sort((a, b) => a.nodeId - b.nodeId),
    tables: tables.sort((a, b) => a.tableId - b.tableId),
    ...(droppedTableIds && { droppedTableIds }),
    ...(removedNodeIds && { removedNodeIds }),
  }));

test('applying the diff of two topologies to the first yields the second', async () => {
  await fc.assert(
    fc.property(topology, topology, fc.constantFrom(8, 9), (before, next, featureLevel) => {
      const after = { ...next, epoch: 2, featureLevel };
      assert.deepEqual(applyTopologyChange(before, diffTopology(before, after)), after);
    }),
    { numRuns: 1000 },
  );
});

test('the diff for a replica move contains one slot, regardless of the slot count', () => {
  const groups = Array.from({ length: 16_384 }, (_, at) => ({ groupId: at + 1, birthNodeIds: [1, 2, 3] }));
  const item: TableInfo = { tableId: 0, name: 'default', slots: 16_384, replicas: 3, mode: 'quorum', groups };
  const before: Topology = { clusterId: 'c', epoch: 1, nodes: [], tables: [item] };
  const members = [1, 2, 4].map((nodeId) => ({ nodeId, incarnation: nodeId === 4 ? 1 : 0 }));
  const changed = groups.map((group, slot) => (slot === 7 ? { ...group, members } : { ...group }));
  const change = diffTopology(before, { ...before, epoch: 2, tables: [{ ...item, groups: changed }] });
  assert.deepEqual(change.tables, []);
  assert.deepEqual(
    change.tableChanges?.map(({ groups }) => groups.length),
    [1],
  );
});

test('a change that was stored below feature level 6 is applied', () => {
  const [first, second, third] = [1, 2, 3].map((groupId) => ({ groupId, birthNodeIds: [1] }));
  const item: TableInfo = {
    tableId: 0,
    name: 'default',
    slots: 2,
    replicas: 1,
    mode: 'quorum',
    groups: [first!, second!],
  };
  const before: Topology = { clusterId: 'c', epoch: 1, nodes: [], tables: [item] };
  const moved = { ...first!, members: [{ nodeId: 2, incarnation: 1 }] };
  const { tables } = applyTopologyChange(before, {
    ...{ fromEpoch: 1, epoch: 2, nodes: [], goneNodeIds: [], goneTableIds: [] },
    tables: [{ ...item, slots: 3, groups: [] }],
    groups: [
      { tableId: 0, slot: 0, group: moved },
      { tableId: 0, slot: 2, group: third! },
    ],
  });
  assert.deepEqual(tables, [{ ...item, slots: 3, groups: [moved, second, third] }]);
});
