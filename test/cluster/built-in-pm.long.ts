/**
 * End-to-end tests of the built-in PM. One node initializes a cluster and others join it. Any node may fail,
 * and every remaining node serves admin requests.
 */
import assert from 'node:assert/strict';
import { rm } from 'node:fs/promises';
import { after, test } from 'node:test';
import { MANAGER_TABLE } from '../../src/cluster/manager-table.js';
import { initCluster } from '../../src/node/disk/init-cluster.js';
import { runTalus } from '../../testkit/admin.js';
import { callOnce } from '../../testkit/resp-client.js';
import { within } from '../../testkit/wait.js';
import { CarriedCluster } from './carried-cluster.js';

const cluster = await CarriedCluster.prepare(4);
after(() => cluster.stop());

/** Returns the number of replicas of PM's metadata, or 0 unless all desired replicas are present. */
async function metadataReplicaCount(node: number): Promise<number> {
  const [slot] = await cluster.admin(node, (admin) => admin.listSlots(MANAGER_TABLE));
  return slot!.asWished && slot!.missingNodeIds?.length === 0 ? slot!.voterNodeIds.length : 0;
}

async function call(node: number, ...args: readonly string[]): Promise<unknown> {
  const outcome = await callOnce({ host: '127.0.0.1', port: cluster.respPort(node) }, 30_000, args);
  assert.ok(outcome.kind === 'ok' || !outcome.error.startsWith('not sent'), JSON.stringify(outcome));
  return outcome;
}

test('a single node forms a cluster with a default table and a built-in PM', async () => {
  await initCluster(cluster.configure(1, 1));
  cluster.join(1, 1);
  await within('the default table exists', async () => {
    const { tables } = await cluster.admin(1, (admin) => admin.getCluster());
    return tables.map(({ name }) => name).join() === 'default';
  });
  await within('the node serves writes', async () =>
    JSON.stringify(await call(1, 'SET', 'key', 'value')).includes('OK'),
  );
  const config = cluster.configure(1, 1);
  await cluster.kill([1], 'SIGTERM');
  await assert.rejects(
    initCluster(config),
    /belongs to node 1 of cluster/,
    'a cluster can be initialized only once',
  );
  cluster.join(1, 1);
});

test('two nodes join through the first and receive replicas of the data and the metadata', async () => {
  cluster.join(2, 1);
  cluster.join(3, 1);
  await within('the metadata has three replicas', async () => (await metadataReplicaCount(3)) === 3);
  await within('the data has three replicas', async () => {
    const { tables, risks } = await cluster.admin(2, (admin) => admin.getCluster());
    return tables[0]!.replicas === 3 && risks!.length === 0;
  });
});

test('clients cannot select the metadata table, and operators cannot drop it', async () => {
  assert.match(JSON.stringify(await call(1, 'SELECT', MANAGER_TABLE)), /error/);
  const dropped = await cluster.talus(1, 'table', 'drop', MANAGER_TABLE, '--yes');
  assert.match(dropped.stderr, /stores the cluster's metadata/);
});

test('after the first node is permanently lost, the other nodes create tables and accept a new node', async () => {
  await cluster.kill([1], 'SIGKILL');
  await rm(cluster.dataDir(1), { recursive: true });
  await within(
    'a table is created',
    async () => (await cluster.talus(2, 'table', 'create', 'orders')).code === 0,
  );
  cluster.join(4, 3);
  await within('the new node is listed', async () => {
    const nodes = await cluster.admin(4, (admin) => admin.listNodes());
    return nodes.some(({ name, alive }) => name === 'node-4' && alive);
  });
  const replaced = await cluster.talus(4, 'node', 'replace', 'node-1', '--wait');
  assert.equal(replaced.code, 0, replaced.stderr);
  await within('the metadata has three replicas again', async () => (await metadataReplicaCount(2)) === 3);
  const removed = await cluster.talus(3, 'node', 'remove', 'node-1');
  assert.equal(removed.code, 0, removed.stderr);
});

test('all nodes restart even though their configured PM address no longer exists', async () => {
  await cluster.kill([2, 3, 4], 'SIGTERM');
  for (const node of [2, 3, 4]) cluster.join(node, 1);
  await within('the tables are known', async () => {
    const { tables } = await cluster.admin(4, (admin) => admin.getCluster());
    return tables.length === 2;
  });
  // A node lists the tables before the metadata slot has a leader, but cannot change them.
  await within('the cluster reports no risk', async () => {
    const { risks } = await cluster.admin(3, (admin) => admin.getCluster());
    return risks!.length === 0;
  });
  const created = await cluster.talus(3, 'table', 'create', 'later');
  assert.equal(created.code, 0, created.stderr);
  assert.match(JSON.stringify(await call(3, 'GET', 'key')), /value/);
});

test('after a majority is permanently lost, PM and the data are recovered on the remaining node', async () => {
  const peer = `127.0.0.1:${cluster.respPort(3) + 2}`;
  const recover = ['pm', 'recover', '--in-nodes', '--from-nodes', peer, '--without', 'node-2,node-4'];
  const early = await runTalus(...recover);
  assert.match(early.stderr, /the placement manager has a leader, so its metadata does not need recovery/);
  await cluster.kill([2, 4]);
  await within('status reports that the metadata cannot be changed', async () =>
    /no leader; slots that have a quorum are still served, but the cluster's metadata .* cannot be changed/.test(
      (await cluster.talus(3, 'status')).stdout,
    ),
  );
  const done = await runTalus(...recover);
  assert.equal(done.code, 0, done.stderr);
  await within('PM has recovered', async () => (await metadataReplicaCount(3)) === 1);
  const slots = await cluster.talus(3, 'slot', 'recover', 'default', '--unsafe', '--yes');
  assert.equal(slots.code, 0, slots.stderr);
  await within('the data is served', async () =>
    JSON.stringify(await call(3, 'SET', 'key', 'newer')).includes('OK'),
  );
  const created = await cluster.talus(3, 'table', 'create', 'last');
  assert.equal(created.code, 0, created.stderr);
});
