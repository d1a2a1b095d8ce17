/**
 * Tests ACL users in the metadata. Concurrent changes are not lost, and no user is created while a node would
 * ignore it.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import type { UserInfo } from '../../src/cluster/topology.js';
import { buildRecoveredState } from '../../src/pm/initial-metadata.js';
import { address, PmHarness, registrationKey } from './pm-harness.js';

const user = (name: string, rules: string, tables?: readonly string[]): UserInfo => ({
  name,
  rules,
  ...(tables && { tables }),
});

const registration = (key: string, featureLevel = FEATURE_LEVEL) => ({
  registrationKey: registrationKey(key),
  address: address(key, 7000),
  featureLevel,
});

async function cluster() {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 1);
  const node = await harness.node(pm, 'a');
  await harness.clock.settle(pm.manager.register(registration('a')));
  await harness.clock.pass(2500);
  const change = async (name: string, before: UserInfo | undefined, after: UserInfo | undefined) =>
    (await harness.clock.settle(pm.manager.users.change({ name, before, after }))).isDone;
  return { harness, pm, node, change };
}

test('a user reaches the nodes, is updated by compare-and-swap, and survives PM failover and metadata recovery', async () => {
  const { harness, pm, node, change } = await cluster();
  const [first, second] = [user('al', 'on +get'), user('al', 'on +set')];
  assert.equal(await change('al', undefined, first), true);
  assert.deepEqual(node.topology.users, [first]);
  assert.equal(await change('al', undefined, second), false, 'the user has changed in the meantime');
  assert.equal(await change('al', first, second), true);
  await change('default', undefined, user('default', 'off'));
  pm.crash();
  await harness.clock.pass(4000);
  const next = await harness.pm('pm-2:9300', 1);
  await harness.clock.pass(100);
  assert.deepEqual(next.manager.state().users, [second, user('default', 'off')]);
  assert.deepEqual(buildRecoveredState(next.manager.topology!, 'x', 0).users, next.manager.state().users);
  await harness.clock.settle(next.manager.users.drop('default'));
  assert.deepEqual(next.manager.topology!.users, [second]);
  await assert.rejects(
    harness.clock.settle(next.manager.users.drop('default')),
    /user "default" does not exist/,
  );
});

test("a user and a table cannot share a name, and dropping a table removes it from users' permissions", async () => {
  const { harness, pm, node, change } = await cluster();
  const create = (name: string) => harness.clock.settle(pm.manager.createTable({ name, mode: 'quorum' }));
  await create('orders');
  await assert.rejects(change('orders', undefined, user('orders', 'on')), /reserved for the owner of table/);
  await change('al', undefined, user('al', 'on', ['0', 'orders']));
  await assert.rejects(create('al'), /cannot create table al: the name conflicts with an existing ACL user/);
  await harness.clock.settle(pm.manager.dropTable('orders'));
  await create('orders');
  assert.deepEqual(node.topology.users, [user('al', 'on', ['0'])]);
});
