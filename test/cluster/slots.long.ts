/**
 * A table gets four times as many slots, and as few as before, while fifty clients check what they write, another one walks through all keys, and
 * a node is killed in the middle: nobody sees more than the kill.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { signal } from '../../testkit/processes.js';
import { BalancedCluster } from './balanced-cluster.js';
import type { Habits } from './load.js';
import { ScannedKeys } from './scanned-keys.js';

const FIFTY: Habits = { clients: 50, commands: 20, pauseMs: 0 };
/** Of what was under way at the killed node, or at a slot that it led. */
const UNCERTAIN_MS_MAX = 1000;
const KILLED = 'node-2';

const balanced = await BalancedCluster.start();
after(() => balanced.stop());

async function haveSlots(count: number): Promise<void> {
  const { cluster } = balanced;
  const words = ['table', 'slots', 'default', `${count}`, '--wait', '--timeout', '300'];
  const { code, stdout, stderr } = await cluster.talus(...words);
  assert.equal(code, 0, stdout + stderr);
}

test('a table grows from 16 slots to 64 and back, and clients see nothing but the node that was killed', async () => {
  const { cluster } = balanced;
  const scanned = await ScannedKeys.write(cluster.addresses[0]!, 3000);
  const load = balanced.load('slots', FIFTY);
  await load.progress(500);
  load.mark();
  const growing = haveSlots(64);
  await sleep(4000);
  assert.deepEqual(load.errors, []);
  load.mark();
  signal(cluster.pidOf(KILLED), 'SIGKILL');
  await sleep(5000);
  cluster.startAgain(KILLED);
  await growing;
  await balanced.untilAllReady();
  await haveSlots(16);
  await load.progress(500);
  await load.stop();
  await scanned.stop();
  assert.deepEqual(
    load.errors.filter(({ atMs }) => atMs > UNCERTAIN_MS_MAX),
    [],
  );
  assert.deepEqual(scanned.missed, []);
  assert.ok(scanned.walks > 5, `${scanned.walks} walks`);
  await load.assertAllThere();
});
