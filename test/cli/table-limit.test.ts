/** `talus table limit` evicts existing keys only after confirmation. */
import assert from 'node:assert/strict';
import { after, beforeEach, test } from 'node:test';
import { clusterForFile } from '../../testkit/fixtures.js';
import { runCli } from '../../testkit/in-process-cli.js';
import { eventually } from '../../testkit/wait.js';

const KEYS = 3000;
const cluster = await clusterForFile({ nodes: 1, args: ['--slots', '2'] });
const client = await cluster.connect(1, 60_000);
const limit = (...flags: readonly string[]) =>
  runCli('table', 'limit', 'default', ...flags, '--pm', cluster.pmAddress);

after(() => client.close());

// About 3 MB, which compresses to much less on disk.
beforeEach(async () => {
  await limit('--size', 'none', '--policy', 'noeviction');
  await client.query(
    'MSET',
    ...Array.from({ length: KEYS }, (_, at) => [`key:${at}`, 'v'.repeat(1000)]).flat(),
  );
});

test('a size without a unit does not empty the table', async () => {
  const { code, stderr } = await limit('--size', '500', '--policy', 'allkeys-lru');
  assert.equal(code, 1);
  assert.match(stderr, /--size 500 has no unit.*500mb\n.*would evict about 3000 keys.*--yes/);
  assert.match((await limit()).stdout, /no size limit; policy noeviction/);
  assert.equal(await client.query('DBSIZE'), KEYS);
});

test('setting the size and the policy separately needs confirmation in either order', async () => {
  assert.match((await limit('--size', '1mb')).stderr, /warning: .*fail with OOM/);
  assert.equal((await limit('--policy', 'ALLKEYS-LFU')).code, 1);
  assert.equal((await limit('--size', 'none', '--policy', 'allkeys-lfu')).code, 0);
  assert.equal((await limit('--size', '1mb')).code, 1);
  assert.equal(await client.query('DBSIZE'), KEYS);
});

test('a limit that evicts nothing needs no confirmation', async () => {
  const { code, stderr } = await limit('--size', '8mb', '--policy', 'allkeys-lru');
  assert.deepEqual([code, stderr], [0, '']);
});

test('a volatile policy counts only the keys with an expiry', async () => {
  await client.query('EXPIRE', 'key:1', '3600');
  assert.match(
    (await limit('--size', '1mb', '--policy', 'volatile-ttl')).stderr,
    /would evict about 1 key\./,
  );
});

test('a dry run predicts what a confirmed limit evicts', async () => {
  const flags = ['--size', '2mb', '--policy', 'allkeys-lru', '--yes'];
  const predicted = Number(/would evict about (\d+)/.exec((await limit(...flags, '--dry-run')).stdout)?.[1]);
  assert.match((await limit()).stdout, /no size limit/);
  assert.equal((await limit(...flags)).code, 0);
  const evicted = async (): Promise<number> => KEYS - Number(await client.query('DBSIZE'));
  await eventually('the eviction', async () => (await evicted()) >= predicted);
  assert.ok((await evicted()) < predicted * 1.2);
});
