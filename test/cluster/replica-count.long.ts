/**
 * Changes a table from three replicas to five and back under load. Clients must see no errors, no write may
 * be lost, and the removed replicas must be deleted from disk.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { BUSY } from './load.js';
import { NODES, ResizedCluster, SLOTS } from './resized-cluster.js';

/** Long enough for several checkpoints and the garbage collection that follows them. */
const IDLE_MS = 5000;

const resized = await ResizedCluster.start();
after(() => resized.stop());

test('a table goes from three replicas to five and back under load without client errors', async () => {
  const load = resized.load('grow', BUSY);
  await load.progress(200);
  await resized.changeTo(5);
  assert.deepEqual(
    await resized.replicas(),
    NODES.map(() => SLOTS),
  );
  await load.progress(200);
  await resized.changeTo(3);
  await load.progress(200);
  await load.stop();
  assert.deepEqual(load.errors, []);
  await load.assertAllThere();
  await resized.untilRemovedAreGone(3);
});

test('afterwards the disks hold three equal replicas of each slot and nothing else', async () => {
  await sleep(IDLE_MS);
  await resized.assertDisks(3);
});
