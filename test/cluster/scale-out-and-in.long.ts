/**
 * A cluster adds two nodes, drains two of its original nodes and permanently loses the third. Meanwhile
 * clients keep working and PM is killed every ten seconds. Clients may see errors only right after the node
 * is killed, and no write may be lost.
 */
import assert from 'node:assert/strict';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { signal, waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';
import { Load, type LoadProfile } from './load.js';
import { Balancer } from './load-balancer.js';

const FIFTY_CLIENTS: LoadProfile = { clients: 50, commands: 20, pauseMs: 0 };
const PM_KILLED_EVERY_MS = 10_000;
const OPERATION_MS_MAX = 600_000;
/** Time for the slots of a killed leader to elect new leaders, given the launcher's timeouts. */
const ELECTION_MS_MAX = 6000;

let cluster: TalusCluster;
let balancer: Balancer;
let load: Load;
let keepKillingPm = true;
let killing: Promise<void>;

before(async () => {
  cluster = await TalusCluster.prepare({
    nodes: 5,
    args: ['--nodes', '3', '--slots', '64'],
    environment: { TALUS_REPLACE_AFTER_SECONDS: '4', TALUS_DRAIN_NOTICE_MS: '1000' },
  });
  await cluster.launch();
  balancer = await Balancer.start(cluster);
  load = new Load(balancer.port, 'elastic', FIFTY_CLIENTS);
  killing = killPlacementManager();
});

after(async () => {
  keepKillingPm = false;
  await load?.stop();
  await killing;
  balancer?.close();
  await cluster?.stop();
});

async function killPlacementManager(): Promise<void> {
  while (keepKillingPm) {
    for (let ms = 0; ms < PM_KILLED_EVERY_MS && keepKillingPm; ms += 100) await sleep(100);
    if (!keepKillingPm) return;
    signal(cluster.pidOf('pm-1'), 'SIGKILL');
    cluster.startAgain('pm-1');
    await within('PM is back', () => cluster.pidOf('pm-1') > 0);
  }
}

/** Runs a `talus` command, retrying while PM is down. The commands are idempotent. */
async function talus(...args: readonly string[]): Promise<void> {
  let output = '';
  const isDone = await waitUntil(async () => {
    const { code, stdout, stderr } = await cluster.talus(...args);
    output = stdout + stderr;
    return code === 0 || /has already been removed/.test(output);
  }, OPERATION_MS_MAX);
  assert.ok(isDone, `talus ${args.join(' ')}: ${output}`);
}

/** Starts a node in an empty directory, with the settings of node 3. */
async function startFresh(node: number): Promise<void> {
  const directory = join(cluster.dataDir, `node-${node}`);
  const settings = await readFile(join(cluster.dataDir, 'node-3', 'node.yaml'), 'utf8');
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory);
  const nodeSettings = settings
    .replaceAll('node-3', `node-${node}`)
    .replace(/^port: .*$/m, `port: ${cluster.respPort(node)}`);
  await writeFile(join(directory, 'node.yaml'), nodeSettings);
  cluster.startAgain(`node-${node}`);
  await within(`node ${node} is ready`, () => cluster.isReady(node));
}

test('two new nodes receive their share of the replicas', async () => {
  await load.progress(500);
  await startFresh(4);
  await startFresh(5);
  await talus('rebalance', '--wait');
  const replicaCounts = await cluster.metrics('talus_replicas');
  assert.ok(Math.min(...replicaCounts) >= 30, `64 slots on three nodes each, held by ${replicaCounts}`);
  assert.deepEqual(load.errors, []);
});

test('two of the original nodes are drained, stopped and removed', async () => {
  for (const name of ['node-1', 'node-2']) {
    await talus('node', 'drain', name, '--wait');
    await cluster.kill(name, 'SIGTERM');
    await talus('node', 'remove', name);
  }
  await load.progress(500);
  assert.deepEqual(load.errors, []);
});

test('the replicas of a permanently lost node are automatically rebuilt on a new node', async () => {
  load.mark();
  await cluster.kill('node-3', 'SIGKILL');
  await startFresh(1);
  const isRebuilt = async (): Promise<boolean> => {
    const status = await cluster.talus('status');
    return status.code === 0 && !status.stdout.startsWith('AT RISK');
  };
  await within('all replicas are present', isRebuilt, OPERATION_MS_MAX, 1000);
  await load.progress(500);
  await load.stop();
  const late = load.errors.filter(({ atMs }) => atMs > ELECTION_MS_MAX);
  assert.deepEqual(late, []);
  await load.assertAllThere();
});
