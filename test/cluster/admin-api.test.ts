/**
 * Tests the admin API with a generic gRPC tool that uses server reflection instead of proto files. Also
 * checks that the cluster-internal APIs reject callers without the cluster token.
 */
import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { Client, credentials, Metadata, type ServiceError, status } from '@grpc/grpc-js';
import { Redis } from 'ioredis';
import { parseAddress } from '../../src/import-export/client/server-address.js';
import { MasterMonitor } from '../../src/import-export/source/master-monitor.js';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { type Outcome, run } from '../../testkit/child.js';
import { clusterForFile } from '../../testkit/fixtures.js';
import { waitUntil } from '../../testkit/processes.js';
import { within } from '../../testkit/wait.js';

const BUF = join(packageRoot(), 'node_modules', '.bin', 'buf');
const ADMIN = 'talus.admin.v1.AdminService';
const PLACEMENT = 'talus.placement.v1.PlacementService';
const PEER = 'talus.peer.v1.PeerService';
const CALL_MS_MAX = 20_000;

const cluster = await clusterForFile();

/** Calls a method with `buf curl`, which gets the schema through server reflection. */
function buf(path: string, request: object | undefined, ...options: readonly string[]): Promise<Outcome> {
  const data = request === undefined ? [] : ['--data', JSON.stringify(request)];
  const url = `http://${cluster.pmAddress}${path}`;
  return run(BUF, ['curl', '--protocol', 'grpc', '--http2-prior-knowledge', ...data, ...options, url]);
}

async function call(service: string, method: string, request: object = {}): Promise<Record<string, unknown>> {
  const { code, stdout, stderr } = await buf(`/${service}/${method}`, request);
  assert.equal(code, 0, stderr);
  return JSON.parse(stdout) as Record<string, unknown>;
}

test('reflection lists the services and their methods', async () => {
  const services = (await buf('', undefined, '--list-services')).stdout.trim().split('\n');
  for (const name of [ADMIN, PLACEMENT, 'grpc.health.v1.Health']) assert.ok(services.includes(name), name);
  const methods = (await buf('', undefined, '--list-methods')).stdout.trim().split('\n');
  for (const name of ['GetCluster', 'ListTables', 'CreateTable', 'DropTable', 'TransferLeader']) {
    assert.ok(methods.includes(`${ADMIN}/${name}`), name);
  }
});

test('GetCluster, ListTables and CreateTable can be called without proto files', async () => {
  const clusterInfo = await call(ADMIN, 'GetCluster');
  assert.deepEqual(Object.keys(clusterInfo).sort(), [
    'backup',
    'clusterId',
    'epoch',
    'leaderAddress',
    'nodes',
    'pmVersion',
    'tables',
  ]);
  assert.equal((clusterInfo.nodes as readonly unknown[]).length, 3);
  const created = await call(ADMIN, 'CreateTable', { name: 'via-grpc', slots: 2, mode: 'TABLE_MODE_QUORUM' });
  assert.deepEqual(created, {
    table: {
      ...{ tableId: '16', name: 'via-grpc', slots: 2, replicas: 3, replicasWanted: 3 },
      mode: 'TABLE_MODE_QUORUM',
      evictionPolicy: 'noeviction',
    },
  });
  const { tables } = (await call(ADMIN, 'ListTables')) as { tables: readonly { name: string }[] };
  assert.deepEqual(
    tables.map(({ name }) => name),
    ['default', 'via-grpc'],
  );
});

test('the error for an invalid request states the expected value', async () => {
  const { code, stderr } = await buf(`/${ADMIN}/CreateTable`, { name: 'x', slots: 99_999 });
  assert.notEqual(code, 0);
  assert.match(stderr, /invalid_argument/);
  assert.match(stderr, /slots: 99999 is not valid, expected an integer from 1 to 16384/);
});

test('INFO keyspace lists the tables that the connection can select, and named tables also have a section of their own', async (context) => {
  const { table } = (await call(ADMIN, 'CreateTable', { name: 'store', slots: 1 })) as {
    table: { tableId: string };
  };
  const client = new Redis(cluster.respPort(1));
  context.after(() => client.disconnect());
  const info = async (section: string) => (await client.info(section)).split('\r\n').slice(1, -1);
  await client.set('plain', 1);
  await within('the table is selectable', () => client.call('SELECT', 'store').then(Boolean, () => false));
  await client.call('HSETEX', 'cart', 'EX', 1000, 'FIELDS', 1, 'item', 1);
  const size = 'keys=1,expires=0,avg_ttl=0,subexpiry=1';
  await within('both keys are counted', async () => (await info('keyspace')).length > 1);
  for (const database of [table.tableId, 0]) {
    assert.equal(await client.call('SELECT', database), 'OK');
    const [first, ...others] = await info('keyspace');
    assert.match(first!, /^db0:/);
    assert.deepEqual(others, [`db${table.tableId}:${size}`]);
  }
  assert.ok((await info('tables')).includes(`table_store:id=${table.tableId},${size}`));
  const monitor = new MasterMonitor(parseAddress(`127.0.0.1:${cluster.respPort(1)}`));
  context.after(() => monitor.close());
  assert.deepEqual(await monitor.databases(), [0], 'an import does not take the table for a database');
});

test('the gRPC and HTTP health checks report a healthy cluster', async () => {
  assert.deepEqual(await call('grpc.health.v1.Health', 'Check'), { status: 'SERVING' });
  assert.deepEqual(await call('grpc.health.v1.Health', 'Check', { service: ADMIN }), { status: 'SERVING' });
  for (const url of [
    `http://127.0.0.1:${cluster.pmPort + 1}/healthz`,
    `http://127.0.0.1:${cluster.pmPort + 1}/readyz`,
    `http://127.0.0.1:${cluster.httpPort(1)}/healthz`,
    `http://127.0.0.1:${cluster.httpPort(1)}/readyz`,
  ]) {
    const response = await fetch(url);
    assert.equal(response.status, 200, url);
    assert.equal(((await response.json()) as { status: string }).status, 'ok');
  }
});

/**
 * Opens a stream and returns its final status. No message is sent, so a rejection can only be caused by the
 * caller's credentials.
 */
function streamEndStatus(port: number, path: string, authorization: string | undefined): Promise<number> {
  const client = new Client(`127.0.0.1:${port}`, credentials.createInsecure());
  const metadata = new Metadata();
  if (authorization !== undefined) metadata.set('authorization', authorization);
  const raw = (bytes: Buffer): Buffer => bytes;
  const deadline = Date.now() + CALL_MS_MAX;
  const stream = client.makeBidiStreamRequest(path, raw, raw, metadata, { deadline });
  return new Promise<number>((resolve) => {
    stream.on('error', (error: ServiceError) => resolve(error.code));
    stream.on('data', () => {});
    stream.on('end', () => resolve(status.OK));
  }).finally(() => client.close());
}

test('every peer stream rejects a caller without the cluster token', async () => {
  const peerPort = cluster.port + 200;
  for (const method of ['Control', 'BinlogSync', 'Forward']) {
    const path = `/${PEER}/${method}`;
    assert.equal(await streamEndStatus(peerPort, path, undefined), status.UNAUTHENTICATED, method);
    assert.equal(await streamEndStatus(peerPort, path, 'Bearer guess'), status.UNAUTHENTICATED, method);
  }
});

test('a peer with the cluster token is authenticated, and must then send the handshake', async () => {
  const token = (await readFile(join(cluster.dataDir, 'cluster-token'), 'utf8')).trim();
  const end = await streamEndStatus(cluster.port + 200, `/${PEER}/Control`, `Bearer ${token}`);
  assert.equal(end, status.FAILED_PRECONDITION);
});

test('the placement service rejects callers that are not cluster members', async () => {
  assert.equal(
    await streamEndStatus(cluster.pmPort, `/${PLACEMENT}/Session`, undefined),
    status.UNAUTHENTICATED,
  );
  const { code, stderr } = await buf(`/${PLACEMENT}/Register`, { registrationKey: 'x'.repeat(32) });
  assert.notEqual(code, 0);
  assert.match(stderr, /unauthenticated/);
  assert.equal(((await call(ADMIN, 'GetCluster')).nodes as readonly unknown[]).length, 3, 'no node joined');
});

test('ACL users exist on all nodes, and DropUser restores the permissions of the default user', async () => {
  const adminClient = new Redis(cluster.respPort(1));
  assert.equal(await adminClient.call('ACL', 'SETUSER', 'shop', 'on', '>pw', '~shop:*', '+@all'), 'OK');
  for (const node of [1, 2, 3]) {
    const isKnown = async () => ((await adminClient.call('ACL', 'USERS')) as string[]).includes('shop');
    await waitUntil(isKnown, CALL_MS_MAX);
    const other = new Redis(cluster.respPort(node), {
      username: 'shop',
      password: 'pw',
      retryStrategy: null,
    });
    await waitUntil(
      () =>
        other.ping().then(
          () => true,
          () => false,
        ),
      CALL_MS_MAX,
    );
    assert.equal(await other.set(`shop:${node}`, 'x'), 'OK');
    await assert.rejects(other.set('else', 'x'), /NOPERM No permissions to access a key/);
    await assert.rejects(other.eval("return redis.call('get', 'else')", 0), /ACL failure in script/);
    other.disconnect();
  }
  await adminClient.call('ACL', 'SETUSER', 'default', '-flushall');
  await assert.rejects(
    adminClient.flushall(),
    /NOPERM User default has no permissions to run the 'flushall'/,
  );
  await call(ADMIN, 'DropUser', { name: 'default' });
  await waitUntil(
    () =>
      adminClient.flushall().then(
        () => true,
        () => false,
      ),
    CALL_MS_MAX,
  );
  adminClient.disconnect();
});
