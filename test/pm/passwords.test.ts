/**
 * Tests table passwords in a running cluster. Two can be valid at once, setting one is idempotent, and a
 * password in PM's configuration is applied only once.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { type HarnessNode, type HarnessPm, PmHarness } from './pm-harness.js';

async function cluster(harness: PmHarness, password?: string): Promise<readonly [HarnessPm, HarnessNode]> {
  const pm = await harness.pm('pm-1:9300', 1, undefined, password);
  const node = await harness.node(pm, 'a');
  // Report immediately, as a real node does. A newly started PM changes nothing until it has reports.
  pm.manager.report(node.reportOf(() => node.nodeId));
  await harness.clock.pass(2500);
  return [pm, node];
}

/** Returns the table's valid passwords, newest first. */
function passwordsOf(node: HarnessNode, name: string): readonly (string | undefined)[] {
  const table: TableInfo =
    node.topology.tables.find((candidate) => candidate.name === name) ?? assert.fail(name);
  return [table.passwordHash, table.olderPasswordHash]
    .filter((hash) => hash !== undefined)
    .map((hash) => hash.replace('hashed:', ''));
}

test('the previous password stays valid until it is dropped, even if the new one is set twice', async () => {
  const harness = new PmHarness();
  const [pm, node] = await cluster(harness);
  const change = (password: string | undefined, dropOld = false) =>
    harness.clock.settle(pm.manager.passwords.change('orders', { dropOld, ...(password && { password }) }));
  await harness.clock.settle(pm.manager.createTable({ name: 'orders', mode: 'quorum', password: 'one' }));
  await change('two');
  await change('two');
  assert.deepEqual(passwordsOf(node, 'orders'), ['two', 'one']);
  await change(undefined, true);
  assert.deepEqual(passwordsOf(node, 'orders'), ['two']);
  await change('three', true);
  assert.deepEqual(passwordsOf(node, 'orders'), ['three']);
  await assert.rejects(change(''), /password: must not be empty/);
  await assert.rejects(change('x'.repeat(513)), /longer than 512 bytes/);
});

test("databases have the default user's password, whenever it was set", async () => {
  const harness = new PmHarness();
  const [pm, node] = await cluster(harness, 'one');
  await harness.clock.settle(pm.manager.openDatabase(3));
  assert.deepEqual(passwordsOf(node, '3'), ['one']);
  const change = (name: string) =>
    harness.clock.settle(pm.manager.passwords.change(name, { password: 'two', dropOld: false }));
  await change('default');
  assert.deepEqual(passwordsOf(node, '3'), ['two', 'one']);
  await assert.rejects(change('3'), /database 3 uses the default user's password/);
  // The next PM reads the same password from the store.
  pm.crash();
  await harness.clock.pass(4000);
  const next = await harness.pm('pm-2:9300', 1);
  await harness.clock.pass(100);
  const [, database] = next.manager.state().tables;
  assert.deepEqual([database!.name, database!.passwordHash], ['3', 'hashed:two']);
});

test("a password added to the configuration is applied once and does not override an operator's later change", async () => {
  const harness = new PmHarness();
  const [pm, node] = await cluster(harness);
  assert.deepEqual(passwordsOf(node, 'default'), []);
  pm.crash();
  const restart = async (password: string): Promise<readonly [HarnessPm, HarnessNode]> => {
    await harness.clock.pass(4000);
    return cluster(harness, password);
  };
  const [second, secondNode] = await restart('added');
  assert.deepEqual(passwordsOf(secondNode, 'default'), ['added']);
  await harness.clock.settle(
    second.manager.passwords.change('default', { password: 'changed', dropOld: true }),
  );
  second.crash();
  const [third, thirdNode] = await restart('added');
  assert.deepEqual(passwordsOf(thirdNode, 'default'), ['changed']);
  third.crash();
  const [, last] = await restart('new in the file');
  assert.deepEqual(passwordsOf(last, 'default'), ['new in the file', 'changed']);
});
