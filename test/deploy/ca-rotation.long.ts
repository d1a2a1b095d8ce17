/**
 * Runs `talus ca rotate` on a cluster with client TLS, under load, and again with one machine down. Clients
 * must see no error, and a removed machine and all earlier credentials must be locked out. The tests share
 * the cluster and run in order.
 */
import assert from 'node:assert/strict';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { Redis } from 'ioredis';
import { nodePaths } from '../../src/cli/config/node-directory.js';
import { AdminClient } from '../../src/rpc/admin/admin-client.js';
import { loadSecurityFromSettings } from '../../src/rpc/security/credentials.js';
import { exchangeAddresses } from '../../src/rpc/services/address-service.js';
import { findProgram, run } from '../../testkit/child.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';
import { realEnv } from '../../testkit/real-env.js';
import { eventually, retry } from '../../testkit/wait.js';

const HOST = '127.0.0.1';
const REMOVED = 4;
const group = new NodeGroup();
const base = await freePorts(
  [1, 2, 3, 4, 5].flatMap((node) => [0, 100, 200, 400, 500, 501].map((offset) => offset + 2 * node)),
);
after(() => group.stop());

const port = (node: number): number => base + 2 * node;
const pm = (node: number): string => `${HOST}:${port(node) + 500}`;
const keys = (node: number) => nodePaths(group.dataDir(node));
const read = (path: string): string => readFileSync(path, 'utf8');
/** The CA certificate that the clients were given when the cluster was created. */
const firstCa = join(group.directory, 'first-ca.pem');
const credential = join(group.directory, 'admin');
let firstJoinToken = '';

const nodeOptions = (node: number): readonly string[] => [
  ...['--name', `db${node}`, '--machine', `machine-${node}`, '--host', HOST],
  ...['--port', `${port(node)}`, '--manager-port', `${port(node) + 500}`],
];

function start(node: number, ...args: readonly string[]): Promise<string> {
  return group.start(node, [...args, ...nodeOptions(node)]).waitFor(/redis-cli[\s\S]*\n$/);
}

async function talus(node: number, ...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await group.talus(node, ...args);
  assert.equal(code, 0, stderr);
  assert.doesNotMatch(stderr, /this machine's clock/);
  return stdout;
}

async function createJoinToken(node: number): Promise<string> {
  return (await talus(node, 'join-token')).trim().split(' ').at(-1)!;
}

function securityOf(node: number, tlsCaFile = keys(node).ca) {
  const { nodePem, token } = keys(node);
  return loadSecurityFromSettings({
    tlsCertFile: nodePem,
    tlsKeyFile: nodePem,
    tlsCaFile,
    clusterToken: read(token).trim(),
  });
}

async function waitUntilHealthy(nodeCount: number): Promise<void> {
  const admin = new AdminClient({ addresses: [pm(1)], security: securityOf(1), env: realEnv });
  await retry(
    async () => {
      const { nodes, risks } = await admin.getCluster();
      assert.deepEqual([nodes.filter(({ alive }) => alive).length, risks], [nodeCount, []]);
    },
    120_000,
    500,
  ).finally(() => admin.close());
}

/** Connects a client that never reconnects or retries, so that every failure is visible. */
async function connect(node: number, table?: string): Promise<Redis> {
  const tls = { ca: read(firstCa) };
  const client = new Redis({
    host: HOST,
    port: port(node),
    tls,
    lazyConnect: true,
    retryStrategy: () => null,
  });
  await client.connect();
  if (table !== undefined) await client.call('AUTH', table, 'any');
  return client;
}

/** Runs `action` while clients of these nodes increment counters, and checks every reply. */
async function underLoad<T>(
  nodes: readonly number[],
  tables: readonly (string | undefined)[],
  action: () => Promise<T>,
): Promise<T> {
  let isRunning = true;
  const errors: unknown[] = [];
  const increment = async (client: Redis, key: string): Promise<void> => {
    await client.del(key);
    for (let count = 0; isRunning; await sleep(2)) {
      const replies = await Promise.all(Array.from({ length: 8 }, () => client.incr(key)));
      assert.deepEqual(
        replies,
        replies.map(() => ++count),
      );
    }
  };
  const reconnect = async (node: number): Promise<void> => {
    for (; isRunning; await sleep(200)) await (await connect(node)).quit();
  };
  const clients = await Promise.all(nodes.flatMap((node) => tables.map((table) => connect(node, table))));
  const workers = [
    ...clients.map((client, at) => increment(client, `counter-${at}`)),
    ...nodes.map(reconnect),
  ];
  const finished = Promise.all(workers.map((worker) => worker.catch((error) => void errors.push(error))));
  try {
    return await action();
  } finally {
    isRunning = false;
    await finished;
    for (const client of clients) client.disconnect();
    assert.deepEqual(errors, []);
  }
}

async function assertClientsVerify(node: number, caFile: string): Promise<void> {
  const cli = await run('redis-cli', [
    '--tls',
    '--cacert',
    caFile,
    '-h',
    HOST,
    '-p',
    `${port(node)}`,
    'ping',
  ]);
  assert.equal(cli.stdout, 'PONG\n', cli.stderr);
  if (findProgram('python3') === undefined) return;
  const script = `
import socket, ssl, sys
context = ssl.create_default_context(cafile=sys.argv[1])
context.verify_flags |= ssl.VERIFY_X509_STRICT
for name in ['${HOST}', 'localhost', 'redis.example.com', 'other.example.com']:
    try:
        with context.wrap_socket(socket.create_connection(('${HOST}', ${port(node)})), server_hostname=name) as client:
            client.sendall(b'PING\\r\\n')
            print(client.recv(7).decode().strip())
    except ssl.SSLCertVerificationError:
        print('rejected')`;
  const python = await run('python3', ['-c', script, caFile]);
  assert.equal(python.stdout, '+PONG\n+PONG\n+PONG\nrejected\n', python.stderr);
}

let hasFailed = false;

/** Defines a test that is skipped if an earlier one has failed, because it depends on their results. */
function step(name: string, body: () => Promise<void>): void {
  test(name, async (context) => {
    if (hasFailed) return context.skip('an earlier step failed');
    hasFailed = true;
    await body();
    hasFailed = false;
  });
}

step('joining machines inherit client TLS, and a workstation can use an admin credential', async () => {
  assert.match(
    await start(1, 'init', '--client-tls', 'redis.example.com'),
    /redis-cli -p \d+ --tls --cacert /,
  );
  copyFileSync(keys(1).ca, firstCa);
  firstJoinToken = await createJoinToken(1);
  await Promise.all([2, 3].map((node) => start(node, 'join', pm(1), firstJoinToken)));
  await talus(1, 'table', 'create', 'cache', '--mode', 'async', '--slots', '2');
  await waitUntilHealthy(3);
  await assertClientsVerify(2, firstCa);

  await talus(2, 'ca', 'issue-admin', credential, '--hours', '1');
  assert.match((await group.talus('workstation', 'node', 'list', '--credential', credential)).stdout, /db3/);
  const contents = ['ca.pem', 'admin.pem', 'token', 'pm'].map((name) => read(join(credential, name))).join();
  for (const secret of [keys(2).caKey, keys(2).token, keys(2).nodePem])
    assert.ok(!contents.includes(read(secret).trim().split('\n').slice(0, 3).join('\n')), secret);

  await start(REMOVED, 'join', pm(1), firstJoinToken);
  await talus(1, 'node', 'drain', 'db4', '--wait');
  await group.kill([REMOVED]);
  await retry(() => talus(1, 'node', 'remove', 'db4'), 60_000, 2000);
  await waitUntilHealthy(3);
});

step('the CA is rotated under load without a client error', async () => {
  const oldToken = read(keys(1).token);
  const output = await underLoad([1, 2, 3], [undefined, 'cache'], () => talus(2, 'ca', 'rotate'));
  assert.match(output, /step 5 of 5/);
  assert.doesNotMatch(output, /db4|is down/);
  assert.notEqual(read(keys(1).ca), read(firstCa));
  assert.ok(!read(keys(1).token).includes(oldToken));
  for (const node of [2, 3])
    for (const file of ['ca', 'caKey', 'token'] as const)
      assert.equal(read(keys(node)[file]), read(keys(1)[file]));
});

step('a removed machine can neither join, call the admin API nor connect as a peer', async () => {
  for (const token of [
    firstJoinToken,
    await group.talus(REMOVED, 'join-token').then(({ stdout }) => stdout.trim().split(' ').at(-1)!),
  ]) {
    const { code, stderr } = await group.talus(5, 'join', pm(1), token, ...nodeOptions(5));
    assert.equal(code, 1);
    assert.match(stderr, /revoked by `talus ca rotate`/);
  }
  assert.equal((await group.talus(REMOVED, 'node', 'list', '--pm', pm(1))).code, 1);
  // The new CA certificate is public, so the old credentials must also fail for a caller that trusts it.
  const security = securityOf(REMOVED, keys(1).ca);
  const admin = new AdminClient({ addresses: [pm(1)], security, env: realEnv });
  await assert.rejects(
    admin.listNodes().finally(() => admin.close()),
    /requires a TLS client certificate/,
  );
  const callPeerPort = (caller: typeof security) =>
    exchangeAddresses(`${HOST}:${port(1) + 200}`, { security: caller, env: realEnv }, {}, 10_000);
  assert.equal((await callPeerPort(securityOf(2)))?.nodeId, 1);
  assert.equal(await callPeerPort(security), undefined);
  const withOldToken = { ...securityOf(2), callMetadata: security.callMetadata };
  assert.equal(await callPeerPort(withOldToken), undefined);
  const stale = await group.talus(
    'workstation',
    'node',
    'list',
    '--credential',
    credential,
    '--tls-ca-file',
    keys(1).ca,
  );
  assert.match(stale.stderr, /requires a TLS client certificate/);
});

step('the CA is rotated with one machine down, which then returns by itself', async () => {
  await group.kill([3], 'SIGTERM');
  await eventually(
    'db3 is down',
    async () => /db3/.test(JSON.stringify(JSON.parse(await talus(1, 'status', '--json')).risks)),
    60_000,
    1000,
  );
  const output = await underLoad([1, 2], [undefined], () => talus(1, 'ca', 'rotate'));
  assert.match(output, /db3 \(\d\) is down, and will receive the new credentials when it returns/);
  assert.notEqual(read(keys(3).ca), read(keys(1).ca));
  // The removed machine starts first, and keeps asking for the new credentials while db3 receives them.
  const removed = group.start(REMOVED, ['join', pm(1), firstJoinToken, ...nodeOptions(REMOVED)]);
  await eventually(
    'db4 has started',
    () => fetch(`http://${HOST}:${port(REMOVED) + 400}/healthz`).catch(() => false),
    60_000,
    200,
  );
  await Promise.all([
    start(3, 'join', pm(1), firstJoinToken),
    eventually('db3 has the new token', () => read(keys(3).token) === read(keys(1).token), 40_000),
  ]);
  await waitUntilHealthy(3);
  assert.equal(read(keys(REMOVED).ca), read(firstCa));
  await removed.stop('SIGKILL');
});

step('a machine joins with a new token, and clients verify it with the first or the current CA', async () => {
  await start(5, 'join', pm(3), await createJoinToken(3));
  for (const node of [3, 5]) for (const ca of [firstCa, keys(1).ca]) await assertClientsVerify(node, ca);
});
