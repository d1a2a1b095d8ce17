/** A table's password on a living cluster: two valid at once, nothing undone by a repetition, and PM's configuration obeyed once. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { World, type WorldNode, type WorldPm } from './world.js';

async function cluster(world: World, password?: string): Promise<readonly [WorldPm, WorldNode]> {
  const pm = await world.pm('pm-1:9300', 1, undefined, password);
  const node = await world.node(pm, 'a');
  // As a node does at once: before that a PM that has just begun changes nothing.
  pm.manager.report(node.reportOf(() => node.nodeId));
  await world.clock.pass(2500);
  return [pm, node];
}

/** The newest first. */
function passwordsOf(node: WorldNode, name: string): readonly (string | undefined)[] {
  const table: TableInfo = node.topology.tables.find((one) => one.name === name) ?? assert.fail(name);
  return [table.passwordHash, table.olderPasswordHash]
    .filter((hash) => hash !== undefined)
    .map((hash) => hash.replace('hashed:', ''));
}

test('a new password stands beside the one before until that is dropped, also when it is set twice', async () => {
  const world = new World();
  const [pm, node] = await cluster(world);
  const change = (password: string | undefined, dropOld = false) =>
    world.clock.settle(pm.manager.passwords.change('orders', { dropOld, ...(password && { password }) }));
  await world.clock.settle(pm.manager.createTable({ name: 'orders', mode: 'quorum', password: 'one' }));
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
  const world = new World();
  const [pm, node] = await cluster(world, 'one');
  await world.clock.settle(pm.manager.openDatabase(3));
  assert.deepEqual(passwordsOf(node, '3'), ['one']);
  const change = (name: string) =>
    world.clock.settle(pm.manager.passwords.change(name, { password: 'two', dropOld: false }));
  await change('default');
  assert.deepEqual(passwordsOf(node, '3'), ['two', 'one']);
  await assert.rejects(change('3'), /database 3 uses the default user's password/);
  // And so it is read back.
  pm.crash();
  await world.clock.pass(4000);
  const next = await world.pm('pm-2:9300', 1);
  await world.clock.pass(100);
  const [, database] = next.manager.state().tables;
  assert.deepEqual([database!.name, database!.passwordHash], ['3', 'hashed:two']);
});

test('a password added to the configuration later is obeyed, and does not undo what an operator changed since', async () => {
  const world = new World();
  const [pm, node] = await cluster(world);
  assert.deepEqual(passwordsOf(node, 'default'), []);
  pm.crash();
  const restart = async (password: string): Promise<readonly [WorldPm, WorldNode]> => {
    await world.clock.pass(4000);
    return cluster(world, password);
  };
  const [second, seen] = await restart('added');
  assert.deepEqual(passwordsOf(seen, 'default'), ['added']);
  await world.clock.settle(
    second.manager.passwords.change('default', { password: 'changed', dropOld: true }),
  );
  second.crash();
  const [third, still] = await restart('added');
  assert.deepEqual(passwordsOf(still, 'default'), ['changed']);
  third.crash();
  const [, last] = await restart('new in the file');
  assert.deepEqual(passwordsOf(last, 'default'), ['new in the file', 'changed']);
});
