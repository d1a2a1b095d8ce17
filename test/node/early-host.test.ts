/** Clients of a node that is still opening its data: let in as ever, and told to wait only where data is needed. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { StartupSessionDeps } from '../../src/node/clients/startup-deps.js';
import { hashPassword } from '../../src/util/password.js';
import { SessionWorld, table } from './session-world.js';

/** The world's node, before it is open; `kept`: the tables that it knew when it last ran. */
function opening(world: SessionWorld, kept: readonly TableInfo[] | undefined): StartupSessionDeps {
  const topology = kept && { clusterId: 'c', epoch: 1, nodes: [], tables: kept };
  return new StartupSessionDeps(world.fleet.env, world.host.view, topology, 16);
}

test('while a node loads, clients say hello, name themselves and select; then they are served on the same connection', async () => {
  const tables = [table(0, 'default', 1), table(5, 'five', 1)];
  const world = new SessionWorld(...tables);
  const host = opening(world, tables);
  const client = world.connect('plain', host);
  assert.equal(await client.send('SELECT 5', 'CLIENT SETNAME bob', 'CLIENT GETNAME'), '+OK|+OK|$3|bob');
  assert.match(await client.send('INFO server'), /redis_version/);
  assert.match(await client.send('HELLO 3'), /^%7\|/);
  assert.match(await client.send('SET a 1', 'PING', 'DBSIZE'), /^-LOADING .*\|-LOADING .*\|-LOADING /);
  host.node = world.host;
  assert.equal(await client.send('SET a 1', 'GET a', 'CLIENT GETNAME', 'GET none'), '+OK|$1|1|$3|bob|_');
  assert.equal(await world.connect().send('GET a'), '$-1', 'written to the table that was selected');
});

test('passwords are asked for, and known, before the data is open', async () => {
  const world = new SessionWorld();
  const client = world.connect(
    'plain',
    opening(world, [table(0, 'default', 1, await hashPassword('secret'))]),
  );
  assert.match(await client.send('INFO'), /^-NOAUTH /);
  assert.match(await client.send('AUTH wrong'), /^-WRONGPASS /);
  assert.equal(await client.send('AUTH secret'), '+OK');
  assert.match(await client.send('GET a'), /^-LOADING /);
});

test('a client whose SELECT fails while the node loads does not go on in database 0', async () => {
  const world = new SessionWorld(table(0, 'default', 1));
  const host = opening(world, [table(0, 'default', 1)]);
  const client = world.connect('plain', host);
  assert.match(await client.send('SELECT 9'), /^-ERR /);
  host.node = world.host;
  assert.match(await client.send('FLUSHDB'), /^-ERR no database is selected/);
});

test('the map of the cluster is not told before it is known', async () => {
  const world = new SessionWorld();
  assert.match(await world.connect('cluster', opening(world, undefined)).send('CLUSTER SLOTS'), /^-LOADING /);
});
