/**
 * A cluster grows, empties two of its first machines, and loses another one for good, while clients work and its placement manager is
 * killed every ten seconds: they see no error but in the second after a node was killed, and nothing is lost.
 */
import assert from 'node:assert/strict';
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { signal, waitUntil } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';
import { Balancer } from './balancer.js';
import { type Habits, Load } from './load.js';

const FIFTY: Habits = { clients: 50, commands: 20, pauseMs: 0 };
const PM_KILLED_EVERY_MS = 10_000;
const OPERATION_MS_MAX = 600_000;
/** Until a slot that was led by a killed node has another leader, by the launcher's time-outs. */
const ELECTION_MS_MAX = 6000;

let cluster: TalusCluster;
let balancer: Balancer;
let load: Load;
let pmIsKilled = true;
let killing: Promise<void>;

before(async () => {
  cluster = await TalusCluster.prepare({
    nodes: 5,
    args: ['--nodes', '3', '--slots', '64'],
    environment: { TALUS_REPLACE_AFTER_SECONDS: '4', TALUS_DRAIN_NOTICE_MS: '1000' },
  });
  await cluster.launch();
  balancer = await Balancer.start(cluster);
  load = new Load(balancer.port, 'elastic', FIFTY);
  killing = killPlacementManager();
});

after(async () => {
  pmIsKilled = false;
  await load?.stop();
  await killing;
  balancer?.close();
  await cluster?.stop();
});

async function killPlacementManager(): Promise<void> {
  while (pmIsKilled) {
    for (let ms = 0; ms < PM_KILLED_EVERY_MS && pmIsKilled; ms += 100) await sleep(100);
    if (!pmIsKilled) return;
    signal(cluster.pidOf('pm-1'), 'SIGKILL');
    cluster.startAgain('pm-1');
    await within('PM is back', () => cluster.pidOf('pm-1') > 0);
  }
}

/** Until PM is there to do it: asking for the same again changes nothing. */
async function talus(...words: readonly string[]): Promise<void> {
  let said = '';
  const isDone = await waitUntil(async () => {
    const { code, stdout, stderr } = await cluster.talus(...words);
    said = stdout + stderr;
    return code === 0 || /has already been removed/.test(said);
  }, OPERATION_MS_MAX);
  assert.ok(isDone, `talus ${words.join(' ')}: ${said}`);
}

/** On a folder of its own, with the settings of node 3. */
async function startFresh(node: number): Promise<void> {
  const directory = join(cluster.dataDir, `node-${node}`);
  const settings = await readFile(join(cluster.dataDir, 'node-3', 'node.yaml'), 'utf8');
  await rm(directory, { recursive: true, force: true });
  await mkdir(directory);
  const own = settings
    .replaceAll('node-3', `node-${node}`)
    .replace(/^port: .*$/m, `port: ${cluster.respPort(node)}`);
  await writeFile(join(directory, 'node.yaml'), own);
  cluster.startAgain(`node-${node}`);
  await within(`node ${node} is ready`, () => cluster.isReady(node));
}

test('two machines come, and take their share', async () => {
  await load.progress(500);
  await startFresh(4);
  await startFresh(5);
  await talus('rebalance', '--wait');
  const held = await cluster.metrics('talus_replicas');
  assert.ok(Math.min(...held) >= 30, `64 slots on three nodes each, held by ${held}`);
  assert.deepEqual(load.errors, []);
});

test('two of the first three are emptied, stopped and removed', async () => {
  for (const name of ['node-1', 'node-2']) {
    await talus('node', 'drain', name, '--wait');
    await cluster.kill(name, 'SIGTERM');
    await talus('node', 'remove', name);
  }
  await load.progress(500);
  assert.deepEqual(load.errors, []);
});

test('one dies for good: what it held is made anew on a fresh one, by itself', async () => {
  load.mark();
  await cluster.kill('node-3', 'SIGKILL');
  await startFresh(1);
  await within('all copies are there', async () => {
    const status = await cluster.talus('status');
    return status.code === 0 && !status.stdout.startsWith('AT RISK');
  });
  await load.progress(500);
  await load.stop();
  const late = load.errors.filter(({ atMs }) => atMs > ELECTION_MS_MAX);
  assert.deepEqual(late, []);
  await load.assertAllThere();
});
