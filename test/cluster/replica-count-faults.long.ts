/**
 * Changes the replica count repeatedly under load while PM or a node is killed. The desired count must still
 * be reached.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { signal } from '../../testkit/processes.js';
import { within } from '../../testkit/wait.js';
import { BUSY } from './load.js';
import { NODES, ResizedCluster } from './resized-cluster.js';

const ROUNDS = 4;
/** Delay that puts the kill in the middle of a change. */
const MIDDLE_MS = 1500;
const DOWN_MS = 4000;
const IDLE_MS = 5000;

const resized = await ResizedCluster.start();
after(() => resized.stop());

/** Kills a process in the middle of a change, and starts it again. */
async function changeWithKill(replicas: number, name: string): Promise<void> {
  const { cluster } = resized;
  await resized.desired(replicas);
  await sleep(MIDDLE_MS);
  signal(cluster.pidOf(name), 'SIGKILL');
  await sleep(DOWN_MS);
  cluster.startAgain(name);
  await sleep(DOWN_MS);
  await within('PM responds', async () => (await cluster.talus('status')).code === 0);
  await resized.changeTo(replicas);
}

test('clients see no errors when PM is killed during every change', async () => {
  const load = resized.load('pm', BUSY);
  for (let round = 0; round < ROUNDS; round++) {
    await load.progress(200);
    await changeWithKill(5, 'pm-1');
    await changeWithKill(3, 'pm-1');
  }
  await load.stop();
  assert.deepEqual(load.errors, []);
  await load.assertAllThere();
});

test('no acknowledged write is lost and no reply is wrong when a node is killed during every change', async () => {
  const load = resized.load('node', BUSY);
  for (let round = 0; round < ROUNDS; round++) {
    await load.progress(200);
    await changeWithKill(5, `node-${NODES[round % NODES.length]}`);
    await changeWithKill(3, `node-${NODES[(round + 2) % NODES.length]}`);
  }
  await load.stop();
  const allowed = /(ECONNRESET|ECONNREFUSED|EPIPE|EOF|closed|UNCERTAIN)/;
  assert.deepEqual(
    load.errors.filter(({ text }) => !allowed.test(text)),
    [],
  );
  await load.assertAllThere();
  await resized.untilRemovedAreGone(3);
  await sleep(IDLE_MS);
  await resized.assertDisks(3);
});
