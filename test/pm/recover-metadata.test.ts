/**
 * Tests rebuilding PM's metadata from a node's topology. The cluster ID is preserved, known nodes can
 * register although their keys were lost, and no ID is reused.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import { isManagerTable } from '../../src/cluster/manager-table.js';
import type { Topology } from '../../src/cluster/topology.js';
import { applyTopologyChange, diffTopology } from '../../src/cluster/topology-change.js';
import {
  buildRecoveredState,
  newestTopology,
  withNewManagerTable,
  withoutManagerTable,
} from '../../src/pm/initial-metadata.js';
import { allGroups, applyChange, buildTopology, decodeState, encodeState } from '../../src/pm/model.js';
import { planRegistration } from '../../src/pm/nodes/registration.js';
import { decodeTopologyChange, encodeTopologyChange } from '../../src/rpc/placement/topology-change-wire.js';
import { decodeTopology, encodeTopology } from '../../src/rpc/placement/topology-wire.js';
import { address, PmHarness, registrationKey } from './pm-harness.js';

async function lostCluster(): Promise<Topology> {
  const harness = new PmHarness();
  const pm = await harness.pm();
  for (const name of ['a', 'b', 'c']) await harness.node(pm, name);
  await harness.clock.pass(50);
  await harness.clock.settle(pm.manager.createTable({ name: 'gone', slots: 4, mode: 'quorum' }));
  await harness.clock.settle(pm.manager.dropTable('gone'));
  return pm.manager.topology!;
}

test('recovered metadata survives a round trip and has a higher epoch than any node has seen', async () => {
  const lost = await lostCluster();
  const state = buildRecoveredState(newestTopology([{ ...lost, epoch: 1, tables: [] }, lost]), 'commit', 0);
  const records = encodeState(state).map((write) => {
    assert.ok(write.kind === 'put');
    return { key: write.key, value: write.value, revision: 1 };
  });
  const read = decodeState(records)!;
  assert.deepEqual(read, state);
  assert.equal(read.cluster.clusterId, lost.clusterId);
  assert.ok(read.cluster.epoch > lost.epoch + 1000);
  assert.deepEqual(
    allGroups(read).map(desiredNodeIds),
    lost.tables.flatMap((table) => table.groups).map(desiredNodeIds),
  );
});

test('ID counters skip past any values that the lost PM may have assigned', async () => {
  const lost = await lostCluster();
  const { cluster, tables } = buildRecoveredState(lost, 'commit', 0);
  assert.ok(cluster.nextNodeId > 100);
  assert.ok(cluster.nextTableId > 100, 'also beyond dropped tables');
  assert.ok(cluster.nextGroupId > 100_000);
  assert.ok(tables.every(({ groups }) => groups.every((group) => group.nextIncarnation! > 10)));
});

test('repeated recoveries never reuse the ID of a group that is gone', async () => {
  const throughWire = (before: Topology, after: Topology): Topology => {
    const change = decodeTopologyChange(encodeTopologyChange(diffTopology(before, after)));
    return decodeTopology(encodeTopology(applyTopologyChange(before, change)));
  };
  const recover = (topology: Topology) => buildRecoveredState(withoutManagerTable(topology), 'commit', 0);
  const managerGroupOf = ({ tables }: Topology): number => tables.find(isManagerTable)!.groups[0]!.groupId;

  // The first recovered PM creates a table with eight slots, drops it, and is lost too.
  const first = recover(await lostCluster());
  const used = first.cluster.nextGroupId + 7;
  const later = applyChange(first, first.cluster, { cluster: { nextGroupId: used + 1 } });
  const topology = throughWire(buildTopology(first), buildTopology(later));
  assert.ok(recover(topology).cluster.nextGroupId > used);

  const builtIn = withNewManagerTable(topology, 1);
  assert.ok(managerGroupOf(builtIn) > used);
  assert.ok(recover(builtIn).cluster.nextGroupId > managerGroupOf(builtIn));
  assert.ok(managerGroupOf(withNewManagerTable(builtIn, 1)) > managerGroupOf(builtIn));
});

test("a node's first registration sets its key, and other keys are rejected afterwards", async () => {
  const state = buildRecoveredState(await lostCluster(), 'commit', 0);
  const registration = { registrationKey: registrationKey('a'), nodeId: 1, address: address('a', 7000) };
  const change = planRegistration(state, registration)!;
  assert.equal(change.putNode!.nodeId, 1);
  const after = applyChange(state, state.cluster, change);
  assert.equal(planRegistration(after, registration), undefined);
  assert.throws(
    () => planRegistration(after, { ...registration, registrationKey: registrationKey('other') }),
    /not registered in this cluster/,
  );
  const fresh = planRegistration(after, {
    registrationKey: registrationKey('d'),
    address: address('d', 7000),
  })!;
  assert.equal(fresh.putNode!.nodeId, state.cluster.nextNodeId);
});
