/** Tests that PM leaves metadata unchanged if a node has seen a later epoch, as after a restore from an outdated backup. */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { TopologyCounters } from '../../src/cluster/topology-counters.js';
import { address, HarnessNode, PmHarness, registrationKey } from './pm-harness.js';
import { rejection } from './rejection.js';

const TABLE_SPEC = { name: 'users', slots: 2, replicas: 3, mode: 'quorum' as const };
const LATER_EPOCH = 999;

async function startCluster() {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const nodes = [];
  for (const key of ['a', 'b', 'c', 'd']) nodes.push(await harness.node(pm, key));
  await harness.clock.settle(pm.manager.createTable(TABLE_SPEC));
  return { harness, pm, node: nodes[0]! };
}

function restartOfFirstNode(port: number, counters: TopologyCounters) {
  const boot = { number: 2, id: 'bb' };
  return {
    registrationKey: registrationKey('a'),
    address: address('a', port),
    boot,
    counters,
    featureLevel: FEATURE_LEVEL,
  };
}

test('every change is rejected once a node has reported a later epoch', async () => {
  const { harness, pm, node } = await startCluster();
  const { manager } = pm;
  const drain = await harness.clock.settle(manager.operations.drain('b'));
  await harness.clock.pass(100);
  const before = manager.state();
  manager.report({ ...node.reportOf(() => 1), epoch: LATER_EPOCH });
  const changes: Record<string, () => Promise<unknown>> = {
    'any commit': () => manager.catalog.commit(() => ({})),
    'a new node': () =>
      manager.register({ registrationKey: registrationKey('e'), address: address('e', 7000) }),
    'a new table': () => manager.createTable({ ...TABLE_SPEC, name: 'orders' }),
    'a drop': () => manager.tableDrops.whenResolved('users', () => manager.dropTable('users')),
    'an activation': () => manager.operations.activate('b'),
    'a cancellation': () => manager.operations.cancel(drain.id),
  };
  for (const [name, change] of Object.entries(changes))
    await assert.rejects(
      harness.clock.settle(change()),
      rejection('FAILED_PRECONDITION', /outdated backup/),
      name,
    );
  await harness.clock.pass(5000);
  assert.equal(manager.state(), before);
});

test('a restarted node with a later epoch gets a session, but its boot is not recorded', async () => {
  const { harness, pm } = await startCluster();
  const { manager } = pm;
  const before = manager.state();
  const { clusterId, nodeId } = await harness.clock.settle(
    manager.register(restartOfFirstNode(7000, { epoch: LATER_EPOCH })),
  );
  manager.openSession(new HarnessNode(nodeId), clusterId, registrationKey('a'));
  await harness.clock.pass(5000);
  assert.equal(manager.state(), before);
});

test('the new address of a node with a later epoch is not recorded, and neither is any later change', async () => {
  const { harness, pm } = await startCluster();
  const { manager } = pm;
  const before = manager.state();
  await assert.rejects(
    harness.clock.settle(manager.register(restartOfFirstNode(8000, { epoch: LATER_EPOCH }))),
    rejection('UNAVAILABLE', /outdated backup/),
  );
  await assert.rejects(
    harness.clock.settle(manager.dropTable('users')),
    rejection('FAILED_PRECONDITION', /outdated backup/),
  );
  assert.equal(manager.state(), before);
});

test('the restart of a node with the current epoch is recorded', async () => {
  const { harness, pm } = await startCluster();
  const { manager } = pm;
  await harness.clock.settle(manager.register(restartOfFirstNode(7000, manager.state().cluster)));
  await harness.clock.pass(100);
  assert.equal(manager.state().nodes[0]!.boot?.number, 2);
  assert.ok(manager.risks().every(({ kind }) => kind !== 'outdated-metadata'));
});

test('metadata whose epoch has caught up is still recognized by its group IDs, and is reported as a risk', async () => {
  const { harness, pm } = await startCluster();
  const { manager } = pm;
  const before = manager.state();
  const counters = { epoch: before.cluster.epoch - 1, nextGroupId: before.cluster.nextGroupId + 1 };
  await harness.clock.settle(manager.register(restartOfFirstNode(7000, counters)));
  await assert.rejects(
    harness.clock.settle(manager.createTable({ ...TABLE_SPEC, name: 'orders' })),
    rejection('FAILED_PRECONDITION', /never had.*outdated backup/),
  );
  assert.equal(manager.state(), before);
  assert.equal(manager.risks()[0]?.kind, 'outdated-metadata');
});

test('a node that joined after the backup gets a retryable error, so that it can start', async () => {
  const { harness, pm } = await startCluster();
  const { manager } = pm;
  const { clusterId, nextNodeId: nodeId } = manager.state().cluster;
  const later = { registrationKey: registrationKey('e'), address: address('e', 7000), clusterId, nodeId };
  await assert.rejects(
    harness.clock.settle(manager.register({ ...later, counters: { epoch: LATER_EPOCH } })),
    rejection('UNAVAILABLE', /outdated backup/),
  );
  assert.equal(manager.risks()[0]?.kind, 'outdated-metadata');
});
