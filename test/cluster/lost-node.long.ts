/**
 * Follows an operator through the permanent loss of a node, whose name and ports a new node takes over, and
 * checks what happens if the old node returns. Later tests recover from the loss of PM's data directory and
 * from the loss of a majority.
 */
import assert from 'node:assert/strict';
import { cp, readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import type { AdminClient } from '../../src/rpc/admin/admin-client.js';
import { adminClient, runTalus } from '../../testkit/admin.js';
import { signal } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const KEYS = 50;
let cluster: TalusCluster;
let admin: AdminClient;

before(async () => {
  cluster = await TalusCluster.start({ args: ['--slots', '4'] });
  admin = adminClient(cluster.pmAddress);
});

after(async () => {
  admin?.close();
  await cluster?.stop();
});

/**
 * Runs `talus` and checks its exit code. Returns standard output on success and standard error on failure.
 */
async function talus(code: 0 | 1, ...args: readonly string[]): Promise<string> {
  const outcome = await runTalus(...args);
  assert.equal(outcome.code, code, outcome.stderr);
  return code === 0 ? outcome.stdout : outcome.stderr;
}

const pm = (): readonly string[] => ['--pm', cluster.pmAddress];

async function risks(): Promise<string> {
  return (await admin.getCluster()).risks!.map(({ text }) => text).join('\n');
}

/** Runs the command for every key through one node, which requires all slots to be available. */
async function callAll(node: number, command: 'GET' | 'SET'): Promise<void> {
  const client = await cluster.connect(node, 30_000);
  const outcomes = Array.from({ length: KEYS }, (_, key) =>
    client.call(command, `key:${key}`, ...(command === 'SET' ? [`${key}`] : [])),
  );
  for (const [key, outcome] of (await Promise.all(outcomes)).entries()) {
    assert.equal(outcome.kind, 'ok', JSON.stringify(outcome));
    if (command === 'GET') assert.deepEqual(outcome, { kind: 'ok', reply: { kind: 'bulk', text: `${key}` } });
  }
  client.close();
}

test('status reports a permanently lost node first, and a new node on its ports becomes ready at once', async () => {
  await callAll(1, 'SET');
  signal(cluster.pidOf('node-2'), 'SIGKILL');
  await within('the node is reported as down, and its slots have new leaders', async () =>
    /slots 0-3: 2 of 3 replicas healthy: node-2 \(\d\) is down/.test(await risks()),
  );
  assert.match(
    await talus(0, 'status', ...pm()),
    /^AT RISK\n {2}table default, slots 0-3: 2 of 3 replicas healthy/,
  );
  assert.match(
    await talus(1, 'node', 'remove', 'node-2', ...pm()),
    /cannot remove node \d \(node-2\): 4 slots would lose a replica/,
  );
  const directory = join(cluster.dataDir, 'node-2');
  await cp(directory, join(cluster.directory, 'old-machine'), { recursive: true });
  for (const name of await readdir(directory)) {
    if (name !== 'node.yaml') await rm(join(directory, name), { recursive: true });
  }
  cluster.startAgain('node-2');
  await within('the new node is ready', () => cluster.isReady(2));
  await callAll(2, 'GET');
});

test('the replicas of the lost node are rebuilt on the new node, and the lost node is removed', async () => {
  await talus(0, 'node', 'replace', 'node-2', 'node-2', '--wait', ...pm());
  await within('there are no risks', async () => (await risks()) === '');
  assert.match(await talus(0, 'node', 'remove', 'node-2', ...pm()), /^node \d \(node-2\) removed$/m);
  const remaining = (await admin.listNodes()).map(({ name, alive, slots }) => `${name} ${alive} ${slots}`);
  assert.deepEqual(remaining.sort(), ['node-1 true 4', 'node-2 true 4', 'node-3 true 4']);
  await callAll(2, 'GET');
  const log = await readFile(join(cluster.dataDir, 'node-1', 'log'), 'utf8');
  const peerUpLines = log
    .split('\n')
    .filter((line) => line.includes('"peer":4,') && line.includes('peer is up'));
  assert.equal(peerUpLines.length, 1, 'the peers connect to the new node only once');
});

test('the old node is rejected when it returns, and reports the reason', async () => {
  signal(cluster.pidOf('node-2'), 'SIGTERM');
  await within('its ports are free', () => !cluster.pidFiles().includes('node-2'));
  const config = join(cluster.dataDir, 'node-2', 'node.yaml');
  const output = await talus(
    1,
    'node',
    '--config',
    config,
    '--data-dir',
    join(cluster.directory, 'old-machine'),
  );
  assert.match(
    output,
    /node \d \(node-2\) was removed from the cluster at .*to join as a new node, start it with an empty data-dir/,
  );
  cluster.startAgain('node-2');
  await within('the new node is ready again', () => cluster.isReady(2));
});

test('a PM that lost its metadata rejects the nodes, explains what to do, and recovers the metadata from them', async () => {
  const { clusterId } = await admin.getCluster();
  signal(cluster.pidOf('pm-1'), 'SIGKILL');
  await rm(join(cluster.dataDir, 'pm-1', 'metadata'), { recursive: true });
  cluster.startAgain('pm-1');
  await within('the new PM recommends recovery', async () => /talus pm recover/.test(await risks()));
  signal(cluster.pidOf('pm-1'), 'SIGTERM');
  await within('PM has stopped', () => !cluster.pidFiles().includes('pm-1'));
  const config = join(cluster.dataDir, 'pm-1', 'pm.yaml');
  const from = `127.0.0.1:${cluster.port + 200}`;
  const output = await talus(0, 'pm', 'recover', '--config', config, '--from-nodes', from);
  assert.match(output, /rebuilt the metadata of 3 nodes and 1 table; you can now start PM/);
  cluster.startAgain('pm-1');
  await within('there are no risks', async () => (await risks()) === '');
  assert.equal((await admin.getCluster()).clusterId, clusterId);
  await admin.createTable({ name: 'after', slots: 2 });
  await callAll(2, 'GET');
});

test('after a loss of quorum, unsafe recovery keeps one replica, and returning nodes are rebuilt from it', async () => {
  await callAll(1, 'SET');
  for (const name of ['node-2', 'node-3']) signal(cluster.pidOf(name), 'SIGKILL');
  await within('the loss of quorum is reported', async () =>
    /no leader, quorum lost \(1 of 3 replicas available\)/.test(await risks()),
  );
  const recover = ['slot', 'recover', 'default', ...pm()];
  assert.match(await talus(1, ...recover), /run again with --unsafe/);
  assert.match(await talus(1, ...recover, '--unsafe'), /nothing was changed/);
  assert.match(
    await talus(0, ...recover, '--unsafe', '--yes'),
    /slot 3 of table default: node \d \(node-1\) becomes the only voter/,
  );
  await callAll(1, 'GET');
  for (const name of ['node-2', 'node-3']) cluster.startAgain(name);
  await talus(0, 'table', 'drop', 'after', '--yes', ...pm());
  await within('there are no risks', async () => (await risks()) === '');
  await callAll(3, 'GET');
});
