/**
 * Tests full disks with real processes: on one node, on two nodes, and during a snapshot transfer. Also tests
 * a disk that fails completely. Each node has its own small ext4 file system, so the tests are skipped
 * without root.
 */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { type TestContext, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { findDifferences } from '../../jepsen-style/replicas.js';
import { isAlive } from '../../testkit/processes.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { within } from '../../testkit/wait.js';
import { DiskedCluster, disksUnavailableReason } from './disked-cluster.js';
import { Load } from './load.js';

const skip = disksUnavailableReason() ?? false;
const SLOTS = 4;
const MIB = 1 << 20;
const WATERMARK = 32 * MIB;
const VALUE = 'v'.repeat(1000);

function start(environment: Readonly<Record<string, string>> = {}): Promise<DiskedCluster> {
  return DiskedCluster.start({
    mib: 256,
    args: ['--slots', `${SLOTS}`],
    environment: {
      TALUS_FREE_BYTES_MIN: `${WATERMARK}`,
      TALUS_SEGMENT_BYTES: `${MIB}`,
      TALUS_BINLOG_BYTES_MAX: `${8 * MIB}`,
      TALUS_LOG_TAIL_BYTES: `${2 * MIB}`,
      TALUS_CHECKPOINT_INTERVAL_MS: '100',
      ...environment,
    },
  });
}

/** Returns the client errors other than MISCONF and UNCERTAIN. */
function unexpectedErrors(load: Load): string[] {
  return load.errors.map(({ text }) => text).filter((text) => !/MISCONF|UNCERTAIN/.test(text));
}

async function send(client: RespClient, ...args: string[]): Promise<string> {
  const outcome = await client.call(...args);
  return outcome.kind === 'ok' ? JSON.stringify(outcome.reply) : `${outcome.kind}: ${outcome.error}`;
}

/**
 * Sets a key, retrying after transient errors. The write is idempotent, and leadership may change while a
 * slow machine writes this much.
 */
async function setWithRetry(client: RespClient, key: string, value: string): Promise<void> {
  for (;;) {
    const outcome = await client.call('SET', key, value);
    if (outcome.kind === 'ok') return;
    assert.match(outcome.error, /^(CLUSTERDOWN|TRYAGAIN|UNCERTAIN)/);
  }
}

async function startForTest(
  context: TestContext,
  environment?: Readonly<Record<string, string>>,
): Promise<DiskedCluster> {
  const disked = await start(environment);
  context.after(() => disked.stop());
  return disked;
}

test('when disks fill up and are freed under load, leaders move, reads continue and no write is lost', {
  skip,
}, async (context) => {
  const disked = await startForTest(context);
  const { cluster } = disked;
  const led = (node: number): Promise<number> => cluster.metric(node, 'talus_slots_led');
  const load = new Load(cluster.port + 1, 'load', { clients: 4, commands: 20, pauseMs: 0 });
  await load.progress(200);

  disked.fill(1, WATERMARK - 8 * MIB);
  await within('the node that is low on space leads no slots', async () => (await led(1)) === 0);
  await load.progress(200);
  assert.deepEqual(load.errors, [], 'no request is rejected while two of three nodes have free space');

  disked.fill(1, 0);
  await within(
    'the node reports low disk space',
    async () => (await cluster.metric(1, 'talus_disk_low')) === 1,
  );
  await load.progress(400);
  const client = await cluster.connect(1);
  const [key, value] = [...load.acknowledged].at(-1)!;
  assert.equal(await send(client, 'GET', key), JSON.stringify({ kind: 'bulk', text: value }));
  assert.equal(await send(client, 'READONLY'), JSON.stringify({ kind: 'simple', text: 'OK' }));
  assert.equal(await send(client, 'GET', key), JSON.stringify({ kind: 'bulk', text: value }));
  assert.deepEqual(load.errors, [], 'one full node does not affect clients');

  disked.fill(2, WATERMARK - 8 * MIB);
  await within('writes are rejected when a majority has no free space', async () =>
    (await send(client, 'SET', 'more', VALUE)).startsWith('fail: MISCONF'),
  );
  assert.match(await send(client, 'MSET', 'a', VALUE, 'b', VALUE), /^fail: MISCONF/);
  assert.equal(await send(client, 'GET', key), JSON.stringify({ kind: 'bulk', text: value }));
  assert.equal(await send(client, 'DEL', key), JSON.stringify({ kind: 'integer', value: 1 }));
  load.acknowledged.delete(key);
  for (const keys of [
    ['1', 'a'],
    ['3', 'a', 'b', 'c'],
  ]) {
    assert.match(await send(client, 'EVAL', "return redis.call('incr', KEYS[1])", ...keys), /^fail: MISCONF/);
    const cleanUp = "redis.call('del', unpack(KEYS)) return redis.call('incr', KEYS[1])";
    assert.equal(await send(client, 'EVAL', cleanUp, ...keys), JSON.stringify({ kind: 'integer', value: 1 }));
  }

  for (const node of [1, 2]) disked.empty(node);
  await within('writes resume automatically', async () =>
    (await send(client, 'SET', 'more', VALUE)).includes('OK'),
  );
  await load.progress(200);
  await load.stop();
  assert.deepEqual(unexpectedErrors(load), []);
  for (const node of [1, 2, 3]) assert.ok(isAlive(cluster.pidOf(`node-${node}`)));
  await load.assertAllThere();
  assert.deepEqual(await findDifferences(cluster.addresses, [...load.acknowledged.keys(), key, 'more']), []);
  await within('all nodes have free space', async () => {
    const low = await Promise.all([1, 2, 3].map((node) => cluster.metric(node, 'talus_disk_low')));
    return low.every((each) => each === 0);
  });
  client.close();
});

test('a snapshot that does not fit is aborted, and succeeds once there is free space', {
  skip,
}, async (context) => {
  const disked = await startForTest(context, { TALUS_SNAPSHOT_BYTES_PER_SECOND: `${8 * MIB}` });
  const { cluster } = disked;
  await cluster.kill('node-3');
  await within('the other nodes lead all slots', async () => {
    const led = await Promise.all([1, 2].map((node) => cluster.metric(node, 'talus_slots_led')));
    return led[0]! + led[1]! === SLOTS;
  });
  const client = await cluster.connect(1, 60_000);
  const keys: string[] = [];
  for (let batch = 0; batch < 40; batch++) {
    const names = Array.from({ length: 100 }, (_, i) => `key:${batch}:${i}`);
    // Use incompressible values, because the test depends on their size on disk.
    await Promise.all(names.map((name) => setWithRetry(client, name, randomBytes(7500).toString('base64'))));
    keys.push(...names);
  }
  disked.fill(3, WATERMARK + 6 * MIB);
  cluster.startAgain('node-3');
  await within(
    'a snapshot has failed',
    async () => (await cluster.metric(3, 'talus_snapshots_failed_total')) > 0,
  );
  assert.ok((await cluster.metric(3, 'talus_keys')) < keys.length);
  assert.ok(isAlive(cluster.pidOf('node-3')));
  disked.empty(3);
  await within('node-3 has all keys', async () => (await cluster.metric(3, 'talus_keys')) === keys.length);
  assert.deepEqual(await findDifferences(cluster.addresses, keys), []);
  client.close();
});

test('a disk failure stops the node with the reason, and the failed I/O is not retried', {
  skip,
}, async (context) => {
  const disked = await startForTest(context);
  const { cluster } = disked;
  const load = new Load(cluster.port, 'load', { clients: 4, commands: 20, pauseMs: 0 });
  await load.progress(100);
  const pid = cluster.pidOf('node-2');
  disked.disks.cutPower([2]);
  await within('node-2 has stopped', async () => !isAlive(pid));
  await within('node-2 logged the reason', async () =>
    /node-2 is exiting after a fatal error: .*(EIO|[Ii]nput\/output)/.test(cluster.output),
  );
  await load.progress(100);
  await disked.disks.remount([2]);
  cluster.startAgain('node-2');
  await load.progress(100);
  await load.stop();
  await sleep(500);
  await load.assertAllThere();
  await within(
    'the replicas are equal',
    async () => (await findDifferences(cluster.addresses, [...load.acknowledged.keys()])).length === 0,
  );
});
