/**
 * Tests one machine that grows from one node to three and shrinks again. Every slot has a single replica, so
 * any mistake loses data. The tests run in order.
 */
import assert from 'node:assert/strict';
import { once } from 'node:events';
import { appendFileSync, existsSync, readFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { connect } from 'node:tls';
import { nodePaths } from '../../src/cli/config/node-directory.js';
import type { AdminClient } from '../../src/rpc/admin/admin-client.js';
import { MEMBER_NAME } from '../../src/rpc/security/credentials.js';
import type { Child } from '../../testkit/child.js';
import { BANNER, localNodePid, machineAdmin, spreadDefaultTable } from '../../testkit/local-nodes.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';
import { isAlive } from '../../testkit/processes.js';
import { RespClient } from '../../testkit/resp-client.js';
import { eventually, retry, within } from '../../testkit/wait.js';

const TIMEOUT_MS = 30_000;
const KEYS = Array.from({ length: 300 }, (_, at) => `key:${at}`);
const port = await freePorts([0, 100, 200, 300, 400, 500, 700].flatMap((at) => [at, at + 1, at + 2, at + 3]));
const group = new NodeGroup();
const dataDir = group.dataDir(1);
const paths = nodePaths(dataDir);
after(() => group.stop('SIGTERM'));

function init(...args: readonly string[]): Child {
  const options = [
    '--name',
    'db',
    '--host',
    '127.0.0.1',
    '--port',
    `${port}`,
    '--manager-port',
    `${port + 500}`,
  ];
  return group.start(1, ['init', ...options, ...args], { showStderr: false });
}

async function withClient<T>(use: (client: RespClient) => Promise<T>, at = port): Promise<T> {
  const client = await RespClient.connect({ host: '127.0.0.1', port: at }, TIMEOUT_MS);
  return use(client).finally(() => client.close());
}

function withAdmin<T>(use: (admin: AdminClient) => Promise<T>): Promise<T> {
  const admin = machineAdmin(dataDir);
  return use(admin).finally(() => admin.close());
}

async function pidOf(client: RespClient): Promise<number> {
  return Number(/process_id:(\d+)/.exec(String(await client.query('INFO', 'server')))![1]);
}

/** Returns the processes that serve twelve consecutive connections to the shared port. */
async function servingPids(): Promise<ReadonlySet<number>> {
  const pids = new Set<number>();
  for (let count = 0; count < 12; count++) pids.add(await withClient(pidOf));
  return pids;
}

const readKeys = (client: RespClient) => Promise.all(KEYS.map((key) => client.query('GET', key)));
const nodeNames = () => withAdmin(async (admin) => (await admin.listNodes()).map(({ name }) => name).sort());

async function stop(): Promise<void> {
  assert.equal((await group.child(1).stop()).code, 0);
}

test('a single node grows to three nodes, which share the client port, the memory and the data', async () => {
  await init().waitFor(BANNER);
  await withClient((client) => Promise.all(KEYS.map((key) => client.query('SET', key, key))));
  await stop();
  assert.match(await init('--nodes', '3').waitFor(BANNER), /nodes +3 on this machine/);
  await withAdmin((admin) => spreadDefaultTable(admin, 6, 1));
  const nodes = await withAdmin((admin) => admin.listNodes());
  assert.deepEqual(await nodeNames(), ['db', 'db.2', 'db.3']);
  assert.ok(nodes.every(({ machine, slots }) => machine === '127.0.0.1' && slots > 0));
  await eventually('all nodes get connections', async () => (await servingPids()).size === 3);
  assert.deepEqual(await withClient(readKeys), KEYS);
  const pid = localNodePid(dataDir, 2);
  assert.match(readFileSync(`/proc/${pid}/cmdline`, 'utf8'), /--memory-percent=33\.3\0/);
  assert.match(readFileSync(`/proc/${pid}/environ`, 'utf8'), /\bUV_THREADPOOL_SIZE=5\0/);
});

test('Sentinel and cluster redirects name the port of one particular node', async () => {
  const master = await withClient((client) => client.query('SENTINEL', 'get-master-addr-by-name', 'default'));
  assert.ok([1, 2, 3].includes(Number((master as string[])[1]) - port), `${master}`);
  const ask = (client: RespClient) => Promise.all(KEYS.map((key) => client.valueOrError('GET', key)));
  const replies = (await withClient(ask, port + 100)).map(String);
  const at = replies.findIndex((reply) => reply.includes('MOVED'));
  const target = Number(replies[at]!.split(':').at(-1));
  assert.equal(await withClient((client) => client.query('GET', KEYS[at]!), target), KEYS[at]);
});

test('the shared port keeps working while a killed node is restarted', async () => {
  for (const number of [1, 3]) {
    const pid = localNodePid(dataDir, number);
    process.kill(pid, 'SIGKILL');
    await eventually('the process has exited', () => !isAlive(pid));
    await eventually('the node is back', async () => (await servingPids()).size === 3);
    assert.notEqual(localNodePid(dataDir, number), pid);
  }
  assert.match(group.child(1).stdout, /^db\.3 was terminated by SIGKILL; restarting it in 0\.25 s$/m);
  assert.deepEqual(await retry(() => withClient(readKeys)), KEYS);
});

test('during shutdown, a client can still use the slots of nodes that have no clients', async () => {
  const pids = [1, 2, 3].map((number) => localNodePid(dataDir, number));
  await withClient(async (client) => {
    await client.query('PING');
    // systemd signals all processes of the service.
    for (const pid of [group.child(1).pid, ...pids]) process.kill(pid, 'SIGTERM');
    for (let at = 0; ; at++) {
      const outcome = await client.call('SET', KEYS[at % KEYS.length]!, KEYS[at % KEYS.length]!);
      if (outcome.kind === 'ok') continue;
      assert.equal(client.isOpen, false, outcome.error);
      break;
    }
  });
  assert.equal((await group.child(1).waitForExit()).code, 0);
  assert.deepEqual(pids.filter(isAlive), []);
  assert.equal(existsSync(join(dataDir, 'nodes', '3', 'pid')), false, 'the node shut down gracefully');
});

test("a port that is in use is reported with the node's name", async () => {
  const server = createServer().listen(port + 202, '127.0.0.1');
  await once(server, 'listening');
  const { code, stderr } = await init().waitForExit();
  server.close();
  assert.equal(code, 1);
  assert.match(stderr, /^talus: the peer port of db\.3: cannot listen on .*EADDRINUSE/);
});

test("the service's command runs all nodes, and each performs TLS on the shared port", async () => {
  const tls = ['--resp-tls-cert-file', paths.nodePem, '--resp-tls-key-file', paths.nodePem];
  group.start(1, ['node', '--config', paths.configFile, ...tls]);
  const pids = new Set<string>();
  await within('all nodes have replied over TLS', async () => {
    const socket = connect({ host: '127.0.0.1', port, ca: readFileSync(paths.ca), servername: MEMBER_NAME });
    socket.write('INFO server\r\n');
    const [reply] = await once(socket, 'data').finally(() => socket.destroy());
    return pids.add(/process_id:(\d+)/.exec(String(reply))![1]!).size === 3;
  });
  await stop();
});

test('shrinking moves all data to the remaining node, and resumes after an interruption', async () => {
  appendFileSync(paths.configFile, 'drain-notice-ms: 0\n');
  await init('--nodes', '1').waitFor(/^removing db\.\d: moving/m);
  await stop();
  const child = init();
  await child.waitFor(() => [2, 3].every((number) => !existsSync(join(dataDir, 'nodes', `${number}`))));
  assert.deepEqual(await nodeNames(), ['db']);
  assert.deepEqual(await withClient(readKeys), KEYS);
  await stop();
  await init().waitFor(BANNER);
  assert.equal(await withClient(pidOf), group.child(1).pid, 'a single node needs no supervisor');
  assert.deepEqual(await withClient(readKeys), KEYS);
  assert.doesNotMatch(readFileSync(paths.configFile, 'utf8'), /local-nodes/);
});
