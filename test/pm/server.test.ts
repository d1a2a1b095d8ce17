/**
 * Tests PM over real gRPC: registration, status, failover between two PMs, tokens, reflection, health checks
 * and the HTTP port.
 */
import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';
import { AdminError } from '../../src/rpc/admin/admin-client.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { verifyPassword } from '../../src/util/password.js';
import { adminClient } from '../../testkit/admin.js';
import { realEnv } from '../../testkit/real-env.js';
import { eventually } from '../../testkit/wait.js';
import { SimMetadata } from '../sim/sim-metadata-store.js';
import { startTestNodes, startTestPm, TestNode } from './grpc-harness.js';
import { rejection as rejectionOfType } from './rejection.js';

const NAMES = ['node-1', 'node-2', 'node-3'];

// Cluster connections must ignore the HTTP proxy. All tests below would fail if they used it.
process.env.http_proxy = 'http://127.0.0.1:1';

const rejection = (code: string, message: RegExp) => rejectionOfType(code, message, AdminError);

test('after three nodes register and report, status shows the default table', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  const nodes = startTestNodes(context, NAMES, { pms: [pm.address] });
  const cluster = await eventually('16 slots led', async () => {
    const now = await pm.admin.getCluster();
    return now.tables[0]?.slotList.every((slot) => slot.leaderNodeId > 0) && now;
  });
  assert.equal(cluster.clusterId, nodes[0]!.topology!.clusterId);
  assert.deepEqual(cluster.nodes.map((node) => node.nodeId).sort(), [1, 2, 3]);
  assert.ok(cluster.nodes.every((node) => node.alive && node.pid === 4000 + node.nodeId));
  assert.deepEqual(cluster.nodes.map((node) => node.leaders).sort(), [0, 0, 16]);
  const slot = cluster.tables[0]!.slotList[3]!;
  assert.deepEqual(
    [slot.slot, slot.term, slot.lastIndex, slot.commitIndex, slot.appliedIndex],
    [3, 1, 7, 6, 5],
  );
  assert.equal(slot.replicas.filter((replica) => replica.role === 'REPLICA_ROLE_LEADER').length, 1);
  assert.equal(slot.replicas.length, 3);
});

test('the admin API creates, lists and drops tables, hashes their passwords and rejects invalid requests', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  const nodes = startTestNodes(context, NAMES, { pms: [pm.address] });
  await eventually('default', () => nodes[0]!.topology?.tables.length === 1);
  const created = await pm.admin.createTable({ name: 'users', slots: 4, password: 'sesame' });
  assert.deepEqual(
    [created.slots, created.replicas, created.mode, created.passwordProtected],
    [4, 3, 'TABLE_MODE_QUORUM', true],
  );
  const received = await eventually('told', () =>
    nodes[2]!.topology!.tables.find((table) => table.name === 'users'),
  );
  assert.ok(await verifyPassword('sesame', received.passwordHash!));
  assert.deepEqual(
    (await pm.admin.listTables()).map((table) => table.name),
    ['default', 'users'],
  );
  await eventually('slots led', async () =>
    (await pm.admin.listSlots('users')).every((slot) => slot.leaderNodeId > 0),
  );
  await assert.rejects(pm.admin.createTable({ name: 'users' }), rejection('ALREADY_EXISTS', /"users"/));
  await assert.rejects(
    pm.admin.createTable({ name: 'x', replicas: 2 }),
    rejection('INVALID_ARGUMENT', /replicas/),
  );
  const quick = await pm.admin.createTable({ name: 'quick', mode: 'TABLE_MODE_ASYNC' });
  assert.equal(quick.mode, 'TABLE_MODE_ASYNC');
  const receivedQuick = await eventually('told', () =>
    nodes[0]!.topology!.tables.find((table) => table.name === 'quick'),
  );
  assert.equal(receivedQuick.mode, 'async');
  await pm.admin.dropTable('quick');
  await assert.rejects(pm.admin.listSlots('nobody'), rejection('NOT_FOUND', /nobody/));
  await pm.admin.dropTable('users');
  await eventually('dropped', () => nodes[1]!.topology!.tables.length === 1);
});

test('a leadership transfer reaches the leader, and the call returns when it is complete', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  startTestNodes(context, NAMES, { pms: [pm.address] });
  const slot = await eventually('slot 0 led', async () => {
    const first = (await pm.admin.getCluster()).tables[0]?.slotList[0];
    return first?.replicas.every((replica) => replica.term > 0) ? first : undefined;
  });
  const toNodeId = (slot.leaderNodeId % 3) + 1;
  const done = await pm.admin.transferLeader({ table: 'default', slot: 0, toNodeId });
  assert.deepEqual(done, { fromNodeId: slot.leaderNodeId, toNodeId });
  assert.equal((await pm.admin.listSlots('default'))[0]!.leaderNodeId, toNodeId);
});

test('the admin API changes the replica count, shows desired and actual members, and rejects invalid counts', async (context) => {
  const pm = await startTestPm(context, { bootstrapNodes: 5 });
  await eventually('leading', () => pm.leadership.isLeading);
  const nodes = startTestNodes(context, [...NAMES, 'node-4', 'node-5'], { pms: [pm.address] });
  for (const node of nodes) node.appliesMembershipChanges = false;
  await eventually('slots have their initial voters', async () =>
    (await pm.admin.listSlots('default').catch(() => [{ asWished: false }])).every((slot) => slot.asWished),
  );
  const table = await pm.admin.updateTable({ name: 'default', replicas: 5 });
  assert.equal(table.replicas, 5);
  const [slot] = await pm.admin.listSlots('default');
  assert.deepEqual([slot!.wishedNodeIds.length, slot!.voterNodeIds.length, slot!.asWished], [5, 3, false]);
  assert.deepEqual([slot!.learnerNodeIds, slot!.joint], [[], false]);
  for (const node of nodes) node.appliesMembershipChanges = true;
  await pm.admin.updateTable({ name: 'default', replicas: 1 });
  await pm.admin.updateTable({ name: 'default', replicas: 5 });
  await eventually('slots have their desired members', async () =>
    (await pm.admin.listSlots('default')).every((one) => one.asWished && one.voterNodeIds.length === 5),
  );
  await assert.rejects(
    pm.admin.updateTable({ name: 'default', replicas: 4 }),
    rejection('INVALID_ARGUMENT', /^replicas: 4 is not valid, expected 1, 3, 5 or 7/),
  );
  const more = await pm.admin.updateTable({ name: 'default', replicas: 7 });
  assert.deepEqual([more.replicas, more.replicasWanted], [5, 7]);
  await assert.rejects(pm.admin.updateTable({ name: 'no', replicas: 3 }), rejection('NOT_FOUND', /"no"/));
});

test('a follower PM redirects nodes and forwards calls to the leader, and takes over when the leader stops', async (context) => {
  const metadata = new SimMetadata(realEnv, { leaseMs: 600 });
  const one = await startTestPm(context, {}, metadata.connect(realEnv));
  await eventually('one leads', () => one.leadership.isLeading);
  const two = await startTestPm(context, {}, metadata.connect(realEnv));
  await eventually('two follows', () => two.leadership.otherLeader === one.address);
  const nodes = startTestNodes(context, NAMES, { pms: [two.address, one.address] });
  await eventually('default', () => nodes.every((node) => node.topology?.tables.length === 1));
  await two.admin.createTable({ name: 'users', slots: 2 });
  assert.ok(
    (await two.admin.getCluster()).nodes.every((node) => node.alive),
    'read from the leader',
  );
  await one.close();
  await eventually('two leads', () => two.leadership.isLeading);
  await eventually('the nodes have reconnected', async () =>
    (await two.admin.listNodes()).every((node) => node.alive),
  );
  await two.admin.createTable({ name: 'more', slots: 2 });
  await eventually('the nodes have the new table', () =>
    nodes.every((node) => node.topology!.tables.length === 3),
  );
});

test('nodes reconnect to a restarted PM and keep their IDs', async (context) => {
  const metadata = new SimMetadata(realEnv, { leaseMs: 600 });
  const first = await startTestPm(context, {}, metadata.connect(realEnv));
  const node = new TestNode(context, { name: 'node-1', pms: [first.address] });
  await eventually('up', () => node.events.at(-1) === 'up');
  const identity = node.identity;
  await first.close();
  await eventually('down', () => node.events.at(-1) === 'down');
  await startTestPm(context, { port: first.port, httpPort: 0 }, metadata.connect(realEnv));
  await eventually('up again', () => node.events.at(-1) === 'up');
  assert.deepEqual(node.identity, identity);
});

test('a new PM leader reports that it is settling until the nodes have reported', async (context) => {
  const metadata = new SimMetadata(realEnv, { leaseMs: 600 });
  const first = await startTestPm(context, {}, metadata.connect(realEnv));
  const node = new TestNode(context, { name: 'node-1', pms: [first.address] });
  await eventually('up', () => node.events.at(-1) === 'up');
  await node.close();
  await first.close();
  const second = await startTestPm(context, {}, metadata.connect(realEnv));
  await eventually('it leads', () => second.leadership.isLeading);
  assert.equal((await second.admin.getCluster()).settling, true);
  new TestNode(context, { name: 'node-1', pms: [second.address] });
  const cluster = await eventually('the node has reported', async () => {
    const now = await second.admin.getCluster();
    return now.nodes[0]?.alive && !now.settling && now;
  });
  assert.equal(cluster.nodes[0]!.version, cluster.pmVersion);
});

test('nodes always need the cluster token, and admin calls need it if so configured', async (context) => {
  const clusterToken = 'a-long-secret';
  const pm = await startTestPm(context, { clusterToken, adminTokenRequired: true });
  const unauthenticated = new TestNode(context, { name: 'stranger', pms: [pm.address] });
  const member = new TestNode(context, { name: 'member', pms: [pm.address], clusterToken });
  await eventually('member up', () => member.events.at(-1) === 'up');
  assert.equal((await pm.admin.listNodes()).length, 1);
  assert.deepEqual(unauthenticated.events, []);
  const tokenlessClient = adminClient(pm.address);
  context.after(() => tokenlessClient.close());
  await assert.rejects(tokenlessClient.listNodes(), rejection('UNAUTHENTICATED', /token/));
});

test('admin calls on loopback need no token by default', async (context) => {
  const pm = await startTestPm(context, { clusterToken: 'a-long-secret' });
  const tokenlessClient = adminClient(pm.address);
  context.after(() => tokenlessClient.close());
  await eventually('answers', () => tokenlessClient.listNodes().catch(() => undefined));
});

test('without a token, PM does not listen beyond loopback and explains what to do', async (context) => {
  await assert.rejects(startTestPm(context, { host: '0.0.0.0' }), /set cluster-token/);
});

test('an admin client skips an unreachable PM', async (context) => {
  const pm = await startTestPm(context);
  const addresses = ['127.0.0.1:1', pm.address];
  const client = adminClient(...addresses);
  context.after(() => client.close());
  await eventually('answers', () => client.listTables().catch(() => undefined));
});

test('services can be listed and called through reflection, and the health service responds', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  const curl = async (...parts: readonly string[]): Promise<string> => {
    const buf = join(packageRoot(), 'node_modules', '.bin', 'buf');
    const base = ['curl', '--protocol', 'grpc', '--http2-prior-knowledge'];
    return (await promisify(execFile)(buf, [...base, ...parts])).stdout;
  };
  const url = `http://127.0.0.1:${pm.port}`;
  const services = await curl(url, '--list-services');
  assert.deepEqual(services.trim().split('\n'), [
    'grpc.health.v1.Health',
    'talus.admin.v1.AdminService',
    'talus.placement.v1.PlacementService',
  ]);
  assert.match(await curl(url, '--list-methods'), /talus\.admin\.v1\.AdminService\/CreateTable/);
  const cluster = JSON.parse(await curl(`${url}/talus.admin.v1.AdminService/GetCluster`)) as {
    clusterId: string;
  };
  assert.equal(cluster.clusterId, pm.manager.state().cluster.clusterId);
  const tables = await curl('-d', '{"table":"none"}', `${url}/talus.admin.v1.AdminService/ListSlots`).catch(
    String,
  );
  assert.match(tables, /table \\"none\\" does not exist/);
  assert.match(await curl(`${url}/grpc.health.v1.Health/Check`), /SERVING/);
});

test('the HTTP port serves only metrics, health, readiness and the dashboard', async (context) => {
  const pm = await startTestPm(context);
  await eventually('leading', () => pm.leadership.isLeading);
  const get = (path: string): Promise<Response> => fetch(`http://127.0.0.1:${pm.httpPort}${path}`);
  assert.match(await (await get('/metrics')).text(), /^talus_pm_leading 1$/m);
  assert.equal((await get('/healthz')).status, 200);
  assert.deepEqual(await (await get('/readyz')).json(), { status: 'ok', reasons: ['this PM is the leader'] });
  assert.match((await get('/')).url, /\/board\/$/);
  assert.equal((await get('/elsewhere')).status, 404);
});

test('PM is not ready and reports the reason until it has read the metadata', async (context) => {
  const store = new SimMetadata(realEnv).connect(realEnv);
  store.setReachable(false);
  const pm = await startTestPm(context, {}, store);
  const response = await fetch(`http://127.0.0.1:${pm.httpPort}/readyz`);
  assert.equal(response.status, 503);
  const reasons = ['the cluster metadata has not been loaded yet', store.unavailableReason];
  assert.deepEqual(await response.json(), { status: 'unavailable', reasons });
  await assert.rejects(
    pm.admin.listTables(),
    rejection('UNAVAILABLE', new RegExp(`^${store.unavailableReason}$`)),
  );
});

test('an unreachable store is reported by status, by /readyz and by each failed change', async (context) => {
  const store = new SimMetadata(realEnv, { leaseMs: 600 }).connect(realEnv);
  const pm = await startTestPm(context, {}, store);
  await eventually('it leads', () => pm.leadership.isLeading);
  store.setReachable(false);
  await eventually('PM has lost leadership', () => !pm.leadership.isLeading);
  const { risks = [] } = await pm.admin.getCluster();
  const text = `${store.unavailableReason}; slots that have a quorum are still served, but the cluster's metadata (tables, users, replica placement) cannot be changed`;
  assert.deepEqual(risks[0], { kind: 'no-pm', text });
  const ready = await fetch(`http://127.0.0.1:${pm.httpPort}/readyz`);
  assert.deepEqual(await ready.json(), {
    status: 'ok',
    reasons: [`${store.unavailableReason}; serving reads only`],
  });
  await assert.rejects(
    pm.admin.dropUser('x'),
    rejection('UNAVAILABLE', new RegExp(`^nothing was changed: ${store.unavailableReason}$`)),
  );
  store.setReachable(true);
  await eventually(
    'the risk has cleared',
    async () => (await pm.admin.getCluster()).risks?.[0]?.kind !== 'no-pm',
  );
});
