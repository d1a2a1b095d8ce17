/**
 * The placement manager lives in the nodes: one founds a cluster and is enough, others join, any may die, and what an operator asks is done at any
 * node that is left.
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

/** How many copies the manager's metadata has, all of them there. */
async function copies(node: number): Promise<number> {
  const [slot] = await cluster.admin(node, (admin) => admin.listSlots(MANAGER_TABLE));
  return slot!.asWished && slot!.missingNodeIds?.length === 0 ? slot!.voterNodeIds.length : 0;
}

async function call(node: number, ...words: readonly string[]): Promise<unknown> {
  const outcome = await callOnce({ host: '127.0.0.1', port: cluster.respPort(node) }, 30_000, words);
  assert.ok(outcome.kind === 'ok' || !outcome.error.startsWith('not sent'), JSON.stringify(outcome));
  return outcome;
}

test('one node is a cluster, with a table and its own manager', async () => {
  await initCluster(cluster.configure(1, 1));
  cluster.join(1, 1);
  await within('table default is there', async () => {
    const { tables } = await cluster.admin(1, (admin) => admin.getCluster());
    return tables.map(({ name }) => name).join() === 'default';
  });
  await within('it serves', async () => JSON.stringify(await call(1, 'SET', 'key', 'value')).includes('OK'));
  const config = cluster.configure(1, 1);
  await cluster.kill([1], 'SIGTERM');
  await assert.rejects(initCluster(config), /belongs to node 1 of cluster/, 'a cluster is founded once');
  cluster.join(1, 1);
});

test('two join by its address: data and metadata get their copies there', async () => {
  cluster.join(2, 1);
  cluster.join(3, 1);
  await within('three copies of the metadata', async () => (await copies(3)) === 3);
  await within('three copies of the data', async () => {
    const { tables, risks } = await cluster.admin(2, (admin) => admin.getCluster());
    return tables[0]!.replicas === 3 && risks!.length === 0;
  });
});

test('no client reaches the metadata, and no operator takes it away', async () => {
  assert.match(JSON.stringify(await call(1, 'SELECT', MANAGER_TABLE)), /error/);
  const dropped = await cluster.talus(1, 'table', 'drop', MANAGER_TABLE, '--yes');
  assert.match(dropped.stderr, /stores the cluster's metadata/);
});

test('the first machine is lost for good: a table is made at another, and a node joins there', async () => {
  await cluster.kill([1], 'SIGKILL');
  await rm(cluster.dataDir(1), { recursive: true });
  await within(
    'a table is made',
    async () => (await cluster.talus(2, 'table', 'create', 'orders')).code === 0,
  );
  cluster.join(4, 3);
  await within('the newcomer is known', async () => {
    const nodes = await cluster.admin(4, (admin) => admin.listNodes());
    return nodes.some(({ name, alive }) => name === 'node-4' && alive);
  });
  const replaced = await cluster.talus(4, 'node', 'replace', 'node-1', '--wait');
  assert.equal(replaced.code, 0, replaced.stderr);
  await within('three copies again', async () => (await copies(2)) === 3);
  const removed = await cluster.talus(3, 'node', 'remove', 'node-1');
  assert.equal(removed.code, 0, removed.stderr);
});

test('all stop and start again, though the address that they were given is gone', async () => {
  await cluster.kill([2, 3, 4], 'SIGTERM');
  for (const node of [2, 3, 4]) cluster.join(node, 1);
  await within('the tables are known', async () => {
    const { tables } = await cluster.admin(4, (admin) => admin.getCluster());
    return tables.length === 2;
  });
  const made = await cluster.talus(3, 'table', 'create', 'later');
  assert.equal(made.code, 0, made.stderr);
  assert.match(JSON.stringify(await call(3, 'GET', 'key')), /value/);
});

test('most machines are lost for good: the manager begins anew on the one that is left, and what that has goes on', async () => {
  const peer = `127.0.0.1:${cluster.respPort(3) + 2}`;
  const recover = ['pm', 'recover', '--in-nodes', '--from-nodes', peer, '--without', 'node-2,node-4'];
  const early = await runTalus(...recover);
  assert.match(early.stderr, /the placement manager has a leader, so its metadata does not need recovery/);
  await cluster.kill([2, 4]);
  await within('status says that nothing can be changed', async () =>
    (await cluster.talus(3, 'status')).stdout.includes('no leader: data flows, but nothing can be changed'),
  );
  const done = await runTalus(...recover);
  assert.equal(done.code, 0, done.stderr);
  await within('it manages', async () => (await copies(3)) === 1);
  const slots = await cluster.talus(3, 'slot', 'recover', 'default', '--unsafe', '--yes');
  assert.equal(slots.code, 0, slots.stderr);
  await within('the data is served', async () =>
    JSON.stringify(await call(3, 'SET', 'key', 'newer')).includes('OK'),
  );
  const made = await cluster.talus(3, 'table', 'create', 'last');
  assert.equal(made.code, 0, made.stderr);
});
