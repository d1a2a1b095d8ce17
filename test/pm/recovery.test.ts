/**
 * Metadata founded anew from a topology: the same cluster, known nodes that get in with keys that nobody remembers, and no id twice.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredNodeIds } from '../../src/cluster/group-members.js';
import type { Topology } from '../../src/cluster/topology.js';
import { buildRecoveredState, newestTopology } from '../../src/pm/initial-metadata.js';
import { allGroups, applyChange, decodeState, encodeState } from '../../src/pm/model.js';
import { planRegistration } from '../../src/pm/nodes/registration.js';
import { address, registrationKey, World } from './world.js';

async function lostCluster(): Promise<Topology> {
  const world = new World();
  const pm = await world.pm();
  for (const name of ['a', 'b', 'c']) await world.node(pm, name);
  await world.clock.pass(50);
  await world.clock.settle(pm.manager.createTable({ name: 'gone', slots: 4, mode: 'quorum' }));
  await world.clock.settle(pm.manager.dropTable('gone'));
  return pm.manager.topology!;
}

test('what is founded anew is read back as it was written, and newer than all that nodes have heard', async () => {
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

test('counters go on beyond what a lost PM may have given out since', async () => {
  const lost = await lostCluster();
  const { cluster, tables } = buildRecoveredState(lost, 'commit', 0);
  assert.ok(cluster.nextNodeId > 100);
  assert.ok(cluster.nextTableId > 100, 'also beyond dropped tables');
  assert.ok(cluster.nextGroupId > 100_000);
  assert.ok(tables.every(({ groups }) => groups.every((group) => group.nextIncarnation! > 10)));
});

test('a node shows its key with its first registration; then no other key speaks for it', async () => {
  const state = buildRecoveredState(await lostCluster(), 'commit', 0);
  const one = { registrationKey: registrationKey('a'), nodeId: 1, address: address('a', 7000) };
  const change = planRegistration(state, one)!;
  assert.equal(change.putNode!.nodeId, 1);
  const after = applyChange(state, state.cluster, change);
  assert.equal(planRegistration(after, one), undefined);
  assert.throws(
    () => planRegistration(after, { ...one, registrationKey: registrationKey('other') }),
    /not registered in this cluster/,
  );
  const fresh = planRegistration(after, {
    registrationKey: registrationKey('d'),
    address: address('d', 7000),
  })!;
  assert.equal(fresh.putNode!.nodeId, state.cluster.nextNodeId);
});
