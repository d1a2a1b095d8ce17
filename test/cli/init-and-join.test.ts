/**
 * Tests `talus init` and `talus join` with all their options and several nodes on one host, and their error
 * messages.
 */
import assert from 'node:assert/strict';
import { X509Certificate } from 'node:crypto';
import { existsSync, readFileSync, renameSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import type { NetworkInterfaceInfo } from 'node:os';
import { join } from 'node:path';
import { json, text } from 'node:stream/consumers';
import { after, test } from 'node:test';
import { externalAddresses } from '../../src/cli/config/local-address.js';
import { nodePaths } from '../../src/cli/config/node-directory.js';
import { renderUnit } from '../../src/cli/setup/systemd-unit.js';
import type { Overview, SessionView } from '../../src/pm/dashboard/wire.js';
import { packageRoot, packageVersion } from '../../src/rpc/grpc/package-root.js';
import { MEMBER_NAME } from '../../src/rpc/security/credentials.js';
import { machineAdmin } from '../../testkit/local-nodes.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';
import { eventually } from '../../testkit/wait.js';
import { startTestPm } from '../pm/grpc-harness.js';

/** Offsets of the RESP, cluster, peer and HTTP ports, and of the first PM port. */
const PORTS = [0, 100, 200, 400, 500];
const group = new NodeGroup();
let joinToken: string;

const directoryOf = (name: string): string => group.dataDir(name);
const optionsOf = (name: string, at: number): readonly string[] => [
  ...['--name', name, '--machine', `machine-${at}`, '--zone', `zone-${at}`, '--host', '127.0.0.1'],
  ...['--port', `${port + at}`, '--manager-port', `${port + 500 + at * 2}`, '--data-dir', directoryOf(name)],
];

/** Starts a node, waits until it serves clients, and returns its output. */
function start(name: string, at: number, ...args: readonly string[]): Promise<string> {
  return group
    .start(name, [...args, ...optionsOf(name, at)], { showStderr: false })
    .waitFor(/redis-cli[\s\S]*\n$/);
}

const port = await freePorts(
  [0, 1, 2].flatMap((at) => PORTS.map((offset) => offset + at)).concat(503, 504, 505),
);
after(() => group.stop('SIGTERM'));

test('two nodes are set up with all options, and later commands on them need no options', async () => {
  const initOutput = await start('first', 0, 'init');
  [joinToken = ''] = /\bt1_[\w-]+/.exec(initOutput) ?? [];
  await start('second', 1, 'join', `127.0.0.1:${port + 500}`, joinToken);
  await eventually('both nodes have all data', async () => {
    const { stdout } = await group.talus('second', 'status');
    return /first[\s\S]*second[\s\S]*1 slot x 2 of 3 replicas/.test(stdout);
  });
  const nodes = JSON.parse(
    (await group.talus('first', 'node', 'list', '--json')).stdout,
  ) as readonly object[];
  const nodeFields = nodes.map((node) => Object.fromEntries(Object.entries(node)));
  assert.deepEqual(
    nodeFields.map(({ name, machine, zone, host, respPort }) => [name, machine, zone, host, respPort]),
    [
      ['first', 'machine-0', 'zone-0', '127.0.0.1', port],
      ['second', 'machine-1', 'zone-1', '127.0.0.1', port + 1],
    ],
  );
});

test('commands use the keys of this machine for any member of its cluster, and for no other cluster', async (context) => {
  // The node knows its peers as 127.0.0.1, so this address is recognized by its certificate.
  assert.match(
    (await group.talus('first', 'node', 'list', '--pm', `localhost:${port + 502}`)).stdout,
    /second/,
  );
  const other = await startTestPm(context);
  assert.deepEqual(
    await group.talus('first', 'node', 'list', '--json', '--pm', other.address).then(({ stdout }) => stdout),
    '[]\n',
  );
});

test('SIGHUP makes a node reopen its log, and does not stop it', async () => {
  const log = join(directoryOf('first'), 'log');
  renameSync(log, `${log}.old`);
  group.child('first').signal('SIGHUP');
  await eventually(
    'the log is reopened',
    () => existsSync(log) && /reopened/.test(readFileSync(log, 'utf8')),
  );
  assert.equal((await fetch(`http://127.0.0.1:${port + 400}/readyz`)).status, 200);
  assert.doesNotMatch(
    readFileSync(log, 'utf8') + readFileSync(`${log}.old`, 'utf8'),
    /node is shutting down/,
  );
});

/** Sends a request to a node's dashboard over TLS, trusting only the cluster's CA. */
function requestDashboard(
  at: number,
  path: string,
  headers: Record<string, string> = {},
  body?: object,
): Promise<IncomingMessage> {
  const ca = readFileSync(nodePaths(directoryOf('first')).ca);
  const target = {
    host: '127.0.0.1',
    port: port + 501 + at * 2,
    path: `/board/${path}`,
    servername: MEMBER_NAME,
  };
  return new Promise((resolve, reject) => {
    request({ ...target, ca, headers, method: body ? 'POST' : 'GET', agent: false }, resolve)
      .once('error', reject)
      .end(body && JSON.stringify(body));
  });
}

test('the link to the dashboard uses HTTPS, because the login sends the cluster token', async (context) => {
  const admin = machineAdmin(directoryOf('first'));
  context.after(() => admin.close());
  const { url } = await Reflect.get(admin, 'call').call(admin, 'GetBoard', {});
  assert.match(url, /^https:\/\/127\.0\.0\.1:\d+\/board\/$/);
});

test('status and every dashboard show versions, certificate expiry dates and missing machines, also over TLS', async () => {
  const certificateExpiry = (name: string): number =>
    Date.parse(new X509Certificate(readFileSync(nodePaths(directoryOf(name)).nodePem)).validTo);
  const version = packageVersion();
  const { stdout } = await group.talus('second', 'status');
  assert.match(
    stdout,
    /has only 2 of 3 requested replicas; add nodes on more machines[\s\S]*VERSION +CERT EXPIRES/,
  );
  assert.match(
    stdout,
    new RegExp(`second .* ${version} +${new Date(certificateExpiry('second')).toISOString().slice(0, 10)}\n`),
  );
  const clusterToken = readFileSync(nodePaths(directoryOf('first')).token, 'utf8').trim();
  for (const at of [0, 1]) {
    const host = `127.0.0.1:${port + 501 + at * 2}`;
    assert.match(await (await fetch(`http://${host}/board/`)).text(), /<title>Talus/);
    assert.match(await text(await requestDashboard(at, '')), /<title>Talus/);
    assert.equal((await requestDashboard(at, 'api/overview')).resume().statusCode, 401);
    const { token } = (await json(await requestDashboard(at, 'api/session'))) as SessionView;
    const headers = { origin: `https://${host}`, 'x-talus-board': token };
    const [set = ''] =
      (await requestDashboard(at, 'api/login', headers, { clusterToken })).resume().headers['set-cookie'] ??
      [];
    assert.match(set, /^__Secure-.*; Secure$/);
    const { nodes, risks } = (await json(
      await requestDashboard(at, 'api/overview', { cookie: set.split(';')[0]! }),
    )) as Overview;
    assert.deepEqual(
      nodes.map((node) => [node.name, node.state, node.version, node.certificateEndsMs]),
      ['first', 'second'].map((name) => [name, 'up', version, certificateExpiry(name)]),
    );
    assert.ok(
      risks.some((risk) =>
        risk.text.endsWith('has only 2 of 3 requested replicas; add nodes on more machines'),
      ),
    );
  }
});

test('setup errors are reported immediately, and nothing is written', async () => {
  const assertFails = async (pattern: RegExp, ...args: readonly string[]): Promise<void> => {
    const { code, stderr } = await group.talus('third', ...args);
    assert.equal(code, 1);
    assert.match(stderr, pattern);
    assert.equal(existsSync(directoryOf('third')), false);
  };
  await assertFails(
    /RESP port: .*:\d+: the address is in use by another process .*: use a different --port/,
    'init',
    '--port',
    `${port}`,
  );
  const equal = ['--port', `${port + 2}`, '--manager-port', `${port + 202}`];
  await assertFails(
    /the peer port and the placement manager's gRPC port are both set to \d+: use a different --port/,
    'init',
    ...equal,
  );
  await assertFails(/port \(from --port\): "x" is not valid/, 'init', '--port', 'x');
  await assertFails(/no such address on this machine/, 'init', '--host', '203.0.113.1');
  await assertFails(
    /no node owned by the current user was found on this machine/,
    'join-token',
    '--hours',
    '1',
  );
  const free = ['--port', `${port + 2}`, '--manager-port', `${port + 504}`];
  await assertFails(/join token is incomplete or malformed/, 'join', '127.0.0.1', 'token', ...free);
  await assertFails(/is not a valid address/, 'join', 'http://127.0.0.1', joinToken, ...free);
  await assertFails(
    /a running node is already named first/,
    'join',
    `127.0.0.1:${port + 500}`,
    joinToken,
    '--name',
    'first',
    ...free,
  );
  assert.match((await group.talus('first', 'init')).stderr, /in use by process \d+/);
  assert.match(
    (await group.talus('second', 'ticket', '--hours', '1')).stdout,
    /^npx talus join 127\.0\.0\.1:\d+ t1_/,
  );
});

test('the address of the default route is preferred to container bridges, and IPv4 to IPv6', () => {
  const at = (address: string, family = 'IPv4'): NetworkInterfaceInfo =>
    ({ address, family, internal: address.startsWith('127.') }) as NetworkInterfaceInfo;
  const interfaces = {
    lo: [at('127.0.0.1')],
    docker0: [at('172.17.0.1')],
    eth0: [at('fe80::1', 'IPv6'), at('fd00::5', 'IPv6'), at('10.0.0.5')],
    eth1: [at('192.168.7.5')],
  };
  assert.deepEqual(externalAddresses(interfaces, 'eth1'), [
    '192.168.7.5',
    '10.0.0.5',
    'fd00::5',
    '172.17.0.1',
  ]);
  assert.deepEqual(externalAddresses(interfaces, undefined)[0], '10.0.0.5');
  assert.deepEqual(externalAddresses({ lo: [at('127.0.0.1')] }, undefined), []);
});

test('paths in the systemd unit are escaped for systemd', () => {
  const template = readFileSync(join(packageRoot(), 'deploy', 'systemd', 'talus-node@.service'), 'utf8');
  const unit = renderUnit(template, nodePaths('/srv/a b%$'));
  assert.match(unit, /^ExecStart=".*" "node" "--config" "\/srv\/a b%%\$\$\/node\.yaml"$/m);
  assert.match(unit, /^ReadWritePaths="\/srv\/a b%%\$"$/m);
  assert.doesNotMatch(unit, /^(User|Group|StateDirectory)=|%i/m);
  assert.match(renderUnit(template, nodePaths('/tmp/data')), /^PrivateTmp=no$/m);
});
