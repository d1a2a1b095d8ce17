/**
 * Tests numbered databases. Each is created once with the default table's settings, even while a node is
 * down.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { type HarnessNode, type HarnessPm, PmHarness } from './pm-harness.js';

async function cluster(
  harness: PmHarness,
  names = ['a', 'b', 'c'],
): Promise<readonly [HarnessPm, readonly HarnessNode[]]> {
  const pm = await harness.pm();
  const nodes: HarnessNode[] = [];
  for (const name of names) nodes.push(await harness.node(pm, name));
  await harness.clock.pass(1500);
  return [pm, nodes];
}

function tableOf(node: HarnessNode, name: string): TableInfo {
  return node.topology.tables.find((table) => table.name === name) ?? assert.fail(`no table ${name}`);
}

test('concurrent requests create a database only once, and named tables do not use its ID', async () => {
  const harness = new PmHarness();
  const [pm, [node]] = await cluster(harness);
  const requests = Promise.all([3, 3, 5, 3].map((number) => pm.manager.openDatabase(number)));
  await harness.clock.settle(requests);
  const { tableId, slots, replicas, mode } = tableOf(node!, '3');
  assert.deepEqual({ tableId, slots, replicas, mode }, { tableId: 3, slots: 1, replicas: 3, mode: 'quorum' });
  const { epoch } = node!.topology;
  await harness.clock.settle(pm.manager.openDatabase(3));
  assert.equal(node!.topology.epoch, epoch);
  await harness.clock.settle(pm.manager.createTable({ name: 'orders', mode: 'quorum' }));
  assert.equal(tableOf(node!, 'orders').tableId, 16);
  await assert.rejects(
    pm.manager.openDatabase(16),
    /number: 16 is not valid, expected an integer from 0 to 15/,
  );
});

test("a database gets the default table's replica count while a node is down, but is not created without a live majority", async () => {
  const harness = new PmHarness();
  const [pm, nodes] = await cluster(harness);
  pm.manager.closeSession(nodes[2]!);
  await harness.clock.settle(pm.manager.openDatabase(1));
  for (const { birthNodeIds } of tableOf(nodes[0]!, '1').groups) {
    assert.deepEqual([...birthNodeIds].sort(), [1, 2, 3]);
    assert.equal(birthNodeIds[2], 3, 'the down node does not campaign first');
  }
  pm.manager.closeSession(nodes[1]!);
  await assert.rejects(
    harness.clock.settle(pm.manager.openDatabase(2)),
    /a majority of its 3 replicas must be placed on live nodes, but the cluster has only 1 available machine/,
  );
});

test('a dropped database is recreated with a new ID, because nodes delete the data of the old ID', async () => {
  const harness = new PmHarness();
  const [pm, [node]] = await cluster(harness);
  await harness.clock.settle(pm.manager.openDatabase(4));
  await harness.clock.settle(pm.manager.dropTable('4'));
  await harness.clock.settle(pm.manager.openDatabase(4));
  const { tableId } = tableOf(node!, '4');
  assert.equal(tableId, 16);
  assert.ok(!node!.topology.droppedTableIds!.includes(tableId));
});
