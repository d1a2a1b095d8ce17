/** The program that containers.long.ts runs in new namespaces. */
import assert from 'node:assert/strict';
import { mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { TALUS } from '../../testkit/admin.js';
import type { Child } from '../../testkit/child.js';
import { Namespaces } from '../../testkit/namespaces.js';
import { isHttpOk } from '../../testkit/ports.js';
import { RespClient } from '../../testkit/resp-client.js';
import { eventually } from '../../testkit/wait.js';
import { chartDeployment, composeDeployment } from './containers.js';
import { Machine, makeNetwork } from './machines.js';

const TIMEOUT_MS = 90_000;
const KEYS = 20;

interface Status {
  readonly clusterId: string;
  readonly risks: readonly object[];
  readonly nodes: readonly { readonly name: string; readonly alive: boolean; readonly slots: number }[];
}

const { containers, files, password, status } =
  process.argv[2] === 'chart' ? chartDeployment() : composeDeployment();
assert.equal(containers.length, 3, 'three nodes, and nothing else');
const home = makeNetwork([]);
const network = Namespaces.create(containers.length, '10.0.0');
const machines = containers.map(({ name }, at) => new Machine(home, name, network.prefix(at + 1)));
process.on('exit', () => {
  network.remove();
  for (const { disk } of machines) rmSync(disk, { recursive: true, force: true, maxRetries: 5 });
});
const hosts = containers.map(({ dnsName }, at) => `${network.hostOf(at + 1)} ${dnsName}\n`).join('');
const names = { '/etc/hosts': `127.0.0.1 localhost\n${hosts}`, '/etc/resolv.conf': 'nameserver 127.0.0.1\n' };
for (const [path, content] of Object.entries({ ...names, ...files })) {
  mkdirSync(dirname(path), { recursive: true });
  // Remove any symbolic link, which could point outside this test's private /etc.
  rmSync(path, { force: true });
  writeFileSync(path, content);
}

const running: Child[] = [];

/** Runs `talus` as the image does: in the volume, with only the container's variables. */
function talus(at: number, args: readonly string[]): Child {
  const command = `cd /var/lib/talus && exec ${process.execPath} ${TALUS} ${args.join(' ')}`;
  return machines[at]!.start(command, { PATH: process.env.PATH, ...containers[at]!.env });
}

function start(at: number): void {
  running[at] = talus(at, containers[at]!.args);
}

async function loseVolume(at: number): Promise<void> {
  await running[at]!.stop('SIGKILL');
  const { disk } = machines[at]!;
  for (const name of readdirSync(disk)) rmSync(join(disk, name), { recursive: true });
}

async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  const describe = () => [what, ...running.map(({ stderr }) => stderr.slice(-1500))].join('\n');
  await eventually(describe, holds, TIMEOUT_MS, 250);
}

async function statusIn(at: number): Promise<Status | undefined> {
  const { code, stdout: output } = await talus(at, [...status, '--json']).done;
  console.log(output.slice(0, 1500));
  return code === 0 ? JSON.parse(output) : undefined;
}

const isReady = (at: number): Promise<boolean> => isHttpOk(`http://${network.hostOf(at + 1)}:9621/readyz`);

const areAllReady = async (): Promise<boolean> => (await Promise.all([0, 1, 2].map(isReady))).every(Boolean);

async function withClient(at: number, use: (client: RespClient) => Promise<void>): Promise<void> {
  const client = await RespClient.connect({ host: network.hostOf(at + 1), port: 9221 }, TIMEOUT_MS);
  assert.equal((await client.call('AUTH', password)).kind, 'ok');
  await use(client);
  client.close();
}

/**
 * Waits until the same cluster has all its replicas on live nodes again, and checks that this node serves all
 * keys.
 */
async function waitUntilHealthy(at: number): Promise<void> {
  await until('all are ready', areAllReady);
  await until(`${containers[at]!.name} has its replicas again`, async () => {
    const now = await statusIn(at);
    if (now === undefined) return false;
    assert.equal(now.clusterId, clusterId);
    return now.risks.length === 0 && now.nodes.every(({ alive, slots }) => slots === (alive ? 2 : 0));
  });
  await withClient(at, async (client) => {
    for (let key = 0; key < KEYS; key++)
      assert.deepEqual(await client.call('GET', `${key}`), {
        kind: 'ok',
        reply: { kind: 'bulk', text: `${key}` },
      });
  });
}

// The cluster must not be initialized until all nodes are up.

start(0);
start(1);
const third = `no reply from ${containers[2]!.dnsName}:9300"`;
await until('the first waits for the third', () => running[0]!.stderr.includes(third));
assert.doesNotMatch(running[0]!.stderr, /initialized a new cluster/);
start(2);
await until('all are ready', areAllReady);
const { clusterId } = (await statusIn(0))!;
await withClient(1, async (client) => {
  for (let key = 0; key < KEYS; key++)
    assert.equal((await client.call('SET', `${key}`, `${key}`)).kind, 'ok');
});

// Each node loses its volume in turn, the first as soon as all are ready.

for (const at of [0, 1, 2]) {
  await loseVolume(at);
  start(at);
  await waitUntilHealthy(at);
}

// The first node loses its volume while the others are down. It must not initialize a new cluster.

await Promise.all([loseVolume(0), running[1]!.stop('SIGKILL'), running[2]!.stop('SIGKILL')]);
start(0);
await until('the first waits', () => running[0]!.stderr.includes('no reply from'));
start(1);
start(2);
await waitUntilHealthy(0);
assert.doesNotMatch(running[0]!.stderr, /initialized a new cluster/);
process.exit(0);
