/** Users in the metadata: nobody's change is lost, and none are made that a node would pass over. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL, FIRST_LEVEL } from '../../src/cluster/features.js';
import type { UserInfo } from '../../src/cluster/topology.js';
import { buildRecoveredState } from '../../src/pm/initial-metadata.js';
import { address, registrationKey, World } from './world.js';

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
  const world = new World();
  const pm = await world.pm('pm-1:9300', 1);
  const node = await world.node(pm, 'a');
  await world.clock.settle(pm.manager.register(registration('a')));
  await world.clock.pass(2500);
  const change = async (name: string, before: UserInfo | undefined, after: UserInfo | undefined) =>
    (await world.clock.settle(pm.manager.users.change({ name, before, after }))).isDone;
  return { world, pm, node, change };
}

test('a user reaches the nodes, is changed by who has seen it as it is, and outlives PM and its metadata', async () => {
  const { world, pm, node, change } = await cluster();
  const [first, second] = [user('al', 'on +get'), user('al', 'on +set')];
  assert.equal(await change('al', undefined, first), true);
  assert.deepEqual(node.topology.users, [first]);
  assert.equal(await change('al', undefined, second), false, 'somebody was faster');
  assert.equal(await change('al', first, second), true);
  await change('default', undefined, user('default', 'off'));
  pm.crash();
  await world.clock.pass(4000);
  const next = await world.pm('pm-2:9300', 1);
  await world.clock.pass(100);
  assert.deepEqual(next.manager.state().users, [second, user('default', 'off')]);
  assert.deepEqual(buildRecoveredState(next.manager.topology!, 'x', 0).users, next.manager.state().users);
  await world.clock.settle(next.manager.users.drop('default'));
  assert.deepEqual(next.manager.topology!.users, [second]);
  await assert.rejects(
    world.clock.settle(next.manager.users.drop('default')),
    /user "default" does not exist/,
  );
});

test('no name means a user and the owner of a table; a table that goes takes its place in the rules along', async () => {
  const { world, pm, node, change } = await cluster();
  const create = (name: string) => world.clock.settle(pm.manager.createTable({ name, mode: 'quorum' }));
  await create('orders');
  await assert.rejects(change('orders', undefined, user('orders', 'on')), /reserved for the owner of table/);
  await change('al', undefined, user('al', 'on', ['0', 'orders']));
  await assert.rejects(create('al'), /cannot create table al: an ACL user has that name/);
  await world.clock.settle(pm.manager.dropTable('orders'));
  await create('orders');
  assert.deepEqual(node.topology.users, [user('al', 'on', ['0'])]);
});

test('there are no users while a node would let them do everything, and no such node while there are', async () => {
  const { world, pm, change } = await cluster();
  const old = registration('b', FIRST_LEVEL);
  await world.clock.settle(pm.manager.register(old));
  await assert.rejects(change('al', undefined, user('al', 'on')), /until all nodes have been upgraded/);
  await world.clock.settle(pm.manager.register(registration('b')));
  await change('al', undefined, user('al', 'on'));
  await assert.rejects(world.clock.settle(pm.manager.register(old)), /the cluster has ACL users/);
});
