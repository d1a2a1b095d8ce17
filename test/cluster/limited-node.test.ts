/** A node with a small buffer pool, whose table has a size limit. */

import assert from 'node:assert/strict';
import { type TestContext, test } from 'node:test';
import { Redis } from 'ioredis';
import { memoryLimits } from '../../src/runtime/memory-limit.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import { within } from '../../testkit/wait.js';

const USED = 'talus_table_used_bytes{table="default"}';
const names = (prefix: string, length: number) => Array.from({ length }, (_, at) => `${prefix}${at}`);

async function start(t: TestContext, maxmemory: string) {
  const environment = {
    TALUS_POOL_BYTES: '4mb',
    TALUS_CLIENT_OUTPUT_BUFFER_MAX: '16mb',
    TALUS_MEMORY_PERCENT: `${(100 * 400 * 2 ** 20) / memoryLimits().totalBytes}`,
  };
  const cluster = await clusterForTest(t, { nodes: 1, args: ['--manager'], environment });
  const client = new Redis(cluster.port).on('error', () => {});
  t.after(() => client.disconnect());
  await client.config('SET', 'maxmemory', maxmemory, 'maxmemory-policy', 'allkeys-lru');
  const untilUsed = (bytes: number) =>
    within(`a table of ${bytes} bytes`, async () => (await cluster.metric(1, USED)) === bytes);
  return { cluster, client, untilUsed };
}

test('a command on many large strings keeps few of them in memory', async (t) => {
  const { client, untilUsed } = await start(t, '1gb');
  const keys = names('key', 2100);
  await client.set('keep', 1);
  // Small checkpoints keep the written values out of the pool's peak.
  for (let at = 0; at < keys.length; at += 50) {
    await Promise.all(keys.slice(at, at + 50).map((key) => client.set(key, 'x'.repeat(60_000))));
    await client.save();
  }
  assert.equal(await client.exists(keys), keys.length);
  assert.equal(await client.watch(keys), 'OK');
  await client.unwatch();
  assert.equal(await client.unlink(keys.splice(1400)), 700);
  const peakBytes = Number(/_pool:.*peak=(\d+)/.exec(await client.info('memory'))?.[1]);
  t.diagnostic(`${peakBytes} bytes in the pool`);
  assert.ok(peakBytes < 30e6, `${peakBytes} bytes in the pool`);
  assert.deepEqual(new Set(await Promise.all(keys.map((key) => client.strlen(key)))), new Set([60_000]));
  await assert.rejects(client.mget(keys), /larger than client-output-buffer-max/);
  const lengths = await client.multi(keys.slice(0, 400).map((key) => ['strlen', key])).exec();
  assert.deepEqual(lengths, Array(400).fill([null, 60_000]));
  await client.unlink(keys);
  await untilUsed(32);
});

test('a measurement and a deletion agree on the size of a hash', async (t) => {
  const { cluster, client, untilUsed } = await start(t, '0');
  await client.set('keep', 1);
  await client.hset('long', 'a', 'x'.repeat(140), 'b', 'y');
  await client.call('HSETEX', 'expiring', 'EX', 999, 'FIELDS', 2, 'a', 1, 'b', 2);
  await client.save();
  await client.config('SET', 'maxmemory', '1gb');
  await within('the measurement', async () => (await cluster.metric(1, USED)) > 32);
  await client.del('long', 'expiring');
  await untilUsed(32);
});

test('keys that scripts let expire do not displace live ones', async (t) => {
  const { client } = await start(t, '10mb');
  const live = names('live', 1000);
  await client.mset(live.flatMap((key) => [key, 'v']));
  const script = "for i = 1, 500 do redis.call('set', ARGV[1] .. ':' .. i, ARGV[2], 'px', 5) end";
  for (let round = 0; round < 200; round++) await client.eval(script, 0, round, 'x'.repeat(200));
  assert.equal(await client.exists(live), live.length);
});
