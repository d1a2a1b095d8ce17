/**
 * Tests filters and sketches with every common version of node-redis, in each protocol that it supports,
 * through two nodes.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import * as redis4 from 'redis-4';
import * as redis5 from 'redis-5';
import * as redis6 from 'redis-6';
import { clusterForFile } from '../../testkit/fixtures.js';

const cluster = await clusterForFile({ nodes: 2 });

type Client = ReturnType<typeof redis6.createClient>;

const VERSIONS: readonly (readonly [name: string, library: unknown, protocols: readonly (2 | 3)[]])[] = [
  ['4', redis4, [2]],
  ['5', redis5, [2, 3]],
  ['6', redis6, [2, 3]],
];

for (const [name, library, protocols] of VERSIONS)
  for (const protocol of protocols)
    test(`filters and sketches work with node-redis ${name} over RESP${protocol}`, async () => {
      for (const { host, port } of cluster.addresses) {
        const { createClient } = library as typeof redis6;
        const options = { url: `redis://${host}:${port}`, ...(name === '4' ? {} : { RESP: protocol }) };
        const client = createClient(options) as unknown as Client;
        client.on('error', () => {});
        await client.connect();
        try {
          const tag = `${name}:${protocol}:${port}:`;
          await checkFilters(client, tag);
          await checkSketches(client, tag);
        } finally {
          await client.quit();
        }
      }
    });

/** Normalizes the field names of an INFO reply, which differ between versions and protocols. */
function stats(info: unknown): Record<string, unknown> {
  const entries = info instanceof Map ? [...info] : Object.entries(info as object);
  return Object.fromEntries(
    entries.map(([name, value]) => [String(name).toLowerCase().replaceAll(' ', ''), value]),
  );
}

async function checkFilters(client: Client, tag: string): Promise<void> {
  const [bloom, cuckoo] = [`${tag}bloom`, `${tag}cuckoo`];
  assert.equal(await client.bf.reserve(bloom, 0.01, 1000), 'OK');
  assert.equal(await client.bf.add(bloom, 'one'), true);
  assert.deepEqual(await client.bf.mAdd(bloom, ['one', 'two']), [false, true]);
  assert.equal(await client.bf.exists(bloom, 'two'), true);
  assert.deepEqual(await client.bf.mExists(bloom, ['one', 'three']), [true, false]);
  assert.equal(await client.bf.card(bloom), 2);
  assert.equal(stats(await client.bf.info(bloom)).capacity, 1000);
  const { chunk, iterator } = await client.bf.scanDump(bloom, 0);
  assert.equal(iterator, 1);
  assert.ok(chunk.length > 0);

  assert.equal(await client.cf.reserve(cuckoo, 1000), 'OK');
  assert.equal(await client.cf.add(cuckoo, 'one'), true);
  assert.equal(await client.cf.addNX(cuckoo, 'one'), false);
  assert.deepEqual(await client.cf.insert(cuckoo, ['two', 'three']), [true, true]);
  assert.equal(await client.cf.count(cuckoo, 'one'), 1);
  assert.equal(await client.cf.del(cuckoo, 'one'), true);
  assert.equal(await client.cf.exists(cuckoo, 'one'), false);
}

async function checkSketches(client: Client, tag: string): Promise<void> {
  const [counts, top, digest] = [`${tag}counts`, `${tag}top`, `${tag}digest`];
  assert.equal(await client.cms.initByDim(counts, 1000, 5), 'OK');
  assert.deepEqual(await client.cms.incrBy(counts, [{ item: 'a', incrementBy: 3 }]), [3]);
  assert.deepEqual(await client.cms.query(counts, ['a', 'b']), [3, 0]);
  assert.equal(stats(await client.cms.info(counts)).width, 1000);

  assert.equal(await client.topK.reserve(top, 2), 'OK');
  assert.deepEqual(await client.topK.add(top, ['a', 'a', 'b']), [null, null, null]);
  // Version 4 returns numbers instead of booleans.
  assert.deepEqual((await client.topK.query(top, ['a', 'c'])).map(Boolean), [true, false]);
  assert.deepEqual(await client.topK.list(top), ['a', 'b']);
  const counted = await client.topK.listWithCount(top);
  assert.deepEqual({ ...counted[0] }, { item: 'a', count: 2 });

  assert.equal(await client.tDigest.create(digest), 'OK');
  assert.equal(await client.tDigest.add(digest, [1, 2, 3, 4, 5]), 'OK');
  assert.deepEqual(await client.tDigest.quantile(digest, [0, 1]), [1, 5]);
  assert.deepEqual(await client.tDigest.rank(digest, [3]), [2]);
  assert.equal(await client.tDigest.max(digest), 5);
}
