/** OBJECT IDLETIME, OBJECT FREQ and `redis-cli --hotkeys` on a real node, and across its restart. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { after, test } from 'node:test';
import { Redis } from 'ioredis';
import { reasonMissing } from '../../testkit/debian.js';
import { clusterForFile } from '../../testkit/fixtures.js';

const cluster = await clusterForFile({ nodes: 1 });
const client = new Redis({ port: cluster.respPort(1), maxRetriesPerRequest: null }).on('error', () => {});

after(() => client.disconnect());

test('RESTORE sets the idle time or the frequency, and a restart keeps them', async () => {
  await client.config('SET', 'maxmemory', '1gb');
  await client.set('key', 'value');
  const payload = await client.dumpBuffer('key');
  await client.restore('key', 0, payload, 'REPLACE', 'IDLETIME', 5000);
  await assert.rejects(client.object('FREQ', 'key'), /policy is not selected/);
  await client.config('SET', 'maxmemory-policy', 'allkeys-lfu');
  await client.restore('frequent', 0, payload, 'FREQ', 109);
  await assert.rejects(client.object('IDLETIME', 'key'), /policy is selected/);
  await cluster.halt();
  await cluster.launch();
  assert.match(String(await client.object('FREQ', 'frequent')), /^10\d$/);
  await client.config('SET', 'maxmemory-policy', 'allkeys-lru');
  assert.match(String(await client.object('IDLETIME', 'key')), /^5\d{3}$/);
});

test('redis-cli --hotkeys needs only an LFU policy', { skip: reasonMissing('redis-server') }, async () => {
  await client.flushdb();
  await client.config('SET', 'maxmemory', '0', 'maxmemory-policy', 'allkeys-lfu');
  await client.mset('a', 1, 'popular', 1, 'z', 1);
  await Promise.all(Array.from({ length: 500 }, () => client.get('popular')));
  const output = execFileSync('redis-cli', ['-p', `${cluster.respPort(1)}`, '--hotkeys']).toString();
  assert.match(/hot key found with counter.*/.exec(output)![0], /popular/);
});
