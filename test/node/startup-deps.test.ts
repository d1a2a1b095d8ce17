/**
 * Tests clients of a node that is still loading its data. They can connect as usual, and only commands that
 * need data return LOADING.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { TableInfo } from '../../src/cluster/topology.js';
import { StartupSessionDeps } from '../../src/node/clients/startup-deps.js';
import { SearchService } from '../../src/search/service.js';
import { hashPassword } from '../../src/util/password.js';
import { SessionHarness, table } from './session-harness.js';

/** Returns the session dependencies of a loading node. `knownTables` are the tables from its previous run. */
function startupDeps(
  harness: SessionHarness,
  knownTables: readonly TableInfo[] | undefined,
): StartupSessionDeps {
  const topology = knownTables && { clusterId: 'c', epoch: 1, nodes: [], tables: knownTables };
  return new StartupSessionDeps(harness.routing.env, harness.deps.view, topology, 16);
}

test('clients can use HELLO, CLIENT and SELECT while a node loads, and are then served on the same connection', async () => {
  const tables = [table(0, 'default', 1), table(5, 'five', 1)];
  const harness = new SessionHarness(...tables);
  const deps = startupDeps(harness, tables);
  const client = harness.connect('plain', deps);
  assert.equal(await client.send('SELECT 5', 'CLIENT SETNAME bob', 'CLIENT GETNAME'), '+OK|+OK|$3|bob');
  assert.match(await client.send('INFO server'), /redis_version/);
  assert.match(await client.send('HELLO 3'), /^%7\|/);
  assert.match(await client.send('SET a 1', 'PING', 'DBSIZE'), /^-LOADING .*\|-LOADING .*\|-LOADING /);
  deps.node = harness.deps;
  assert.equal(await client.send('SET a 1', 'GET a', 'CLIENT GETNAME', 'GET none'), '+OK|$1|1|$3|bob|_');
  assert.equal(await harness.connect().send('GET a'), '$-1', 'the write went to the selected table');
});

test('a request that is announced while the node loads gets LOADING', async () => {
  const harness = new SessionHarness();
  const client = harness.connect('plain', startupDeps(harness, [table(0, 'default', 1)]));
  client.session.expect([Buffer.from('GET'), Buffer.from('a')]);
  assert.match(await client.send('GET a'), /^-LOADING /);
});

test('a connection that was opened while the node loaded gets the services that only exist afterward', () => {
  const harness = new SessionHarness();
  const deps = startupDeps(harness, []);
  const services = {
    search: new SearchService(),
    sizeLimits: { change: async () => {}, usedBytes: () => 0 },
  };
  deps.node = { ...harness.deps, ...services };
  assert.deepEqual({ search: deps.search, sizeLimits: deps.sizeLimits }, services);
});

test('passwords are required and verified while the node loads', async () => {
  const harness = new SessionHarness();
  const client = harness.connect(
    'plain',
    startupDeps(harness, [table(0, 'default', 1, await hashPassword('secret'))]),
  );
  assert.match(await client.send('INFO'), /^-NOAUTH /);
  assert.match(await client.send('AUTH wrong'), /^-WRONGPASS /);
  assert.equal(await client.send('AUTH secret'), '+OK');
  assert.match(await client.send('GET a'), /^-LOADING /);
});

test('a client whose SELECT fails while the node loads does not fall back to database 0', async () => {
  const harness = new SessionHarness(table(0, 'default', 1));
  const deps = startupDeps(harness, [table(0, 'default', 1)]);
  const client = harness.connect('plain', deps);
  assert.match(await client.send('SELECT 9'), /^-ERR /);
  deps.node = harness.deps;
  assert.match(await client.send('FLUSHDB'), /^-ERR no database is selected/);
});

test('CLUSTER SLOTS returns LOADING until the topology is known', async () => {
  const harness = new SessionHarness();
  assert.match(
    await harness.connect('cluster', startupDeps(harness, undefined)).send('CLUSTER SLOTS'),
    /^-LOADING /,
  );
});
