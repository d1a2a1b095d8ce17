/**
 * Splits a table into four times as many slots and merges it back. Meanwhile fifty clients verify their
 * writes, another client scans all keys, and one node is killed. Only the kill may cause errors.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { signal } from '../../testkit/processes.js';
import { BalancedCluster } from './balanced-cluster.js';
import type { LoadProfile } from './load.js';
import { ScannedKeys } from './scanned-keys.js';

const FIFTY_CLIENTS: LoadProfile = { clients: 50, commands: 20, pauseMs: 0 };
/**
 * Errors are allowed for this long after the kill, for requests in flight at the killed node or its slots.
 */
const UNCERTAIN_MS_MAX = 1000;
const KILLED = 'node-2';

const balanced = await BalancedCluster.start();
after(() => balanced.stop());

async function setSlotCount(count: number): Promise<void> {
  const { cluster } = balanced;
  const args = ['table', 'slots', 'default', `${count}`, '--wait', '--timeout', '300'];
  const { code, stdout, stderr } = await cluster.talus(...args);
  assert.equal(code, 0, stdout + stderr);
}

test('a table goes from 16 slots to 64 and back, and clients see errors only from the killed node', async () => {
  const { cluster } = balanced;
  const scanned = await ScannedKeys.write(cluster.addresses[0]!, 3000);
  const load = balanced.load('slots', FIFTY_CLIENTS);
  await load.progress(500);
  load.mark();
  const growing = setSlotCount(64);
  await sleep(4000);
  assert.deepEqual(load.errors, []);
  load.mark();
  signal(cluster.pidOf(KILLED), 'SIGKILL');
  await sleep(5000);
  cluster.startAgain(KILLED);
  await growing;
  await balanced.untilAllReady();
  await setSlotCount(16);
  await load.progress(500);
  await load.stop();
  await scanned.stop();
  assert.deepEqual(
    load.errors.filter(({ atMs }) => atMs > UNCERTAIN_MS_MAX),
    [],
  );
  assert.deepEqual(scanned.missed, []);
  assert.ok(scanned.completedScans > 5, `${scanned.completedScans} scans`);
  await load.assertAllThere();
});
