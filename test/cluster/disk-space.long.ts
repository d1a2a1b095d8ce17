/** Tests on real processes that disk space is returned, by `talus compact` and by the binlog on its own. */
import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { callOnce } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const MIB = 1 << 20;
const WAIT_MS_MAX = 60_000;
const VALUES = Array.from({ length: 4000 }, () => randomBytes(3000).toString('base64'));
const KEYS = VALUES.map((_, at) => `key:${at}`);
const KEPT = 100;

async function call(cluster: TalusCluster, node: number, ...commands: readonly (readonly string[])[]) {
  const outcome = await callOnce(cluster.addresses[node - 1]!, WAIT_MS_MAX, ...commands);
  assert.ok(outcome.kind === 'ok', JSON.stringify(outcome));
  return outcome.reply;
}

/** Writes about 16 MB. */
async function load(cluster: TalusCluster): Promise<void> {
  for (let from = 0; from < KEYS.length; from += 100)
    await call(cluster, 1, [
      'MSET',
      ...KEYS.slice(from, from + 100).flatMap((key, at) => [key, VALUES[from + at]!]),
    ]);
}

function directoryBytes(path: string): number {
  return readdirSync(path, { recursive: true, encoding: 'utf8' })
    .map((name) => statSync(join(path, name), { throwIfNoEntry: false })?.size ?? 0)
    .reduce((sum, bytes) => sum + bytes, 0);
}

test('talus compact returns the space of deleted keys, and reports the nodes that it cannot compact', async (t) => {
  const cluster = await TalusCluster.start({
    args: ['--slots', '1', '--leader', 'node-1'],
    environment: { TALUS_ADMIN_TOKEN_REQUIRED: 'true' },
  });
  t.after(() => cluster.stop());
  const token = ['--cluster-token-file', join(cluster.dataDir, 'cluster-token')];
  const sizes = (): number[] => cluster.numbers.map((node) => directoryBytes(cluster.nodeDirectory(node)));
  await load(cluster);
  assert.match(
    (await cluster.talus('compact', ...token)).stdout,
    /^(node-\d: [\d.]+ MiB before, [\d.]+ MiB after\n){3}$/,
  );
  const before = sizes();
  assert.ok(
    before.every((bytes) => bytes > 10 * MIB),
    `${before}`,
  );
  await call(cluster, 1, ['DEL', ...KEYS.slice(KEPT)]);
  for (const node of cluster.numbers) await call(cluster, node, ['READONLY'], ['GET', KEYS[0]!]);
  assert.equal((await cluster.talus('compact', ...token)).code, 0);
  assert.ok(
    sizes().every((bytes, at) => bytes < before[at]! / 4),
    `${before} before, ${sizes()} after`,
  );

  assert.match((await cluster.talus('compact')).stderr, /cluster token is missing or incorrect/);
  assert.match(
    (await cluster.talus('compact', '--node', 'nope', ...token)).stderr,
    /node "nope" does not exist/,
  );
  await cluster.kill('node-2');
  const partial = await cluster.talus('compact', ...token);
  assert.equal(partial.code, 1);
  assert.match(partial.stdout, /^node-2: not compacted: the node is down/m);
  assert.match(partial.stdout, /^node-3: .* after$/m);

  cluster.startAgain('node-2');
  await within('node 2 to be ready', () => cluster.isReady(2), WAIT_MS_MAX, 200);
  const reply = await call(cluster, 2, ['READONLY'], ['MGET', ...KEYS.slice(0, KEPT + 1)]);
  assert.ok(reply.kind === 'array');
  assert.deepEqual(
    reply.items.map((item) => (item.kind === 'bulk' ? item.text : undefined)),
    [...VALUES.slice(0, KEPT), undefined],
  );
  assert.ok((await cluster.metric(2, 'talus_value_log_bytes')) > 0);
  assert.ok((await cluster.metric(2, 'talus_pool_key_misses_total')) >= KEPT, 'the cache was cold');
});

test('a single node deletes its log after each checkpoint, unless backups read it', async (t) => {
  const cluster = await TalusCluster.start({
    nodes: 1,
    args: ['--slots', '1'],
    environment: { TALUS_SEGMENT_BYTES: `${MIB}`, TALUS_CHECKPOINT_INTERVAL_MS: '200' },
  });
  t.after(() => cluster.stop());
  const token = ['--cluster-token-file', join(cluster.dataDir, 'cluster-token')];
  const binlogBytes = (): Promise<number> => cluster.metric(1, 'talus_binlog_bytes');
  await load(cluster);
  await within('the binlog to shrink', async () => (await binlogBytes()) < 2 * MIB, WAIT_MS_MAX, 200);

  const store = join(cluster.directory, 'backup');
  const backUp = async () => {
    const { code, stdout, stderr } = await cluster.talus('backup', store, '--json', ...token);
    assert.equal(code, 0, stderr);
    return JSON.parse(stdout);
  };
  const first = await backUp();
  await load(cluster);
  assert.match((await cluster.talus('compact', ...token)).stdout, /retained for incremental backups/);
  assert.ok((await binlogBytes()) > 15 * MIB);
  const second = await backUp();
  assert.deepEqual(second.gaps, [], 'the second backup found the whole log');
  assert.ok(second.bytes < 1.25 * first.bytes, 'the second backup needed no new snapshot');
});
