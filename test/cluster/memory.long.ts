/**
 * With more data than the buffer pool holds, all keys must stay readable through any node and memory use must
 * stay bounded.
 *
 * The small buffer pool is configured as an operator would do it: in each node.yaml, which `talus start`
 * preserves.
 */
import assert from 'node:assert/strict';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { after, before, test } from 'node:test';
import { waitUntil } from '../../testkit/processes.js';
import { residentBytes } from '../../testkit/programs.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';

const KEYS = 10_000;
const VALUE = 'v'.repeat(1014);
const POOL_BYTES = 2 << 20;
/** A generous limit. Even a node that cached all of the data would stay below it. */
const RESIDENT_BYTES_MAX = 512 << 20;
const PIPELINE = 500;

let cluster: TalusCluster;

before(async () => {
  cluster = await TalusCluster.prepare();
  for (const name of ['node-1', 'node-2', 'node-3']) {
    await mkdir(join(cluster.dataDir, name), { recursive: true });
    const settings = `pool-bytes: ${POOL_BYTES}\ncheckpoint-interval-ms: 500\n`;
    await writeFile(join(cluster.dataDir, name, 'node.yaml'), settings);
  }
  await cluster.launch();
});

after(() => cluster?.stop());

const contentOf = (i: number): string => `${String(i).padStart(10, '0')}${VALUE}`;

/** Runs one pipelined command per key, and returns the number of replies that were as expected. */
async function forEachKey(
  node: number,
  command: (i: number) => readonly string[],
  expected: (i: number) => string,
): Promise<number> {
  const client = await cluster.connect(node, 60_000);
  let good = 0;
  for (let from = 0; from < KEYS; from += PIPELINE) {
    const numbers = Array.from({ length: Math.min(PIPELINE, KEYS - from) }, (_, i) => from + i);
    const outcomes = await Promise.all(numbers.map((i) => client.call(...command(i))));
    outcomes.forEach((outcome, at) => {
      const reply = outcome.kind === 'ok' ? outcome.reply : undefined;
      if (reply !== undefined && 'text' in reply && reply.text === expected(numbers[at]!)) good++;
    });
  }
  client.close();
  return good;
}

const readAll = (node: number): Promise<number> => forEachKey(node, (i) => ['GET', `key:${i}`], contentOf);

test('all keys are readable although the buffer pool holds only a fifth of them', async (context) => {
  const written = await forEachKey(
    1,
    (i) => ['SET', `key:${i}`, contentOf(i)],
    () => 'OK',
  );
  assert.equal(written, KEYS);
  for (const node of [1, 2, 3]) {
    const isWritten = async (): Promise<boolean> => (await cluster.metric(node, 'talus_dirty_bytes')) === 0;
    assert.ok(await waitUntil(isWritten, 60_000, 100), 'dirty data is eventually written to disk');
  }
  assert.equal(await readAll(2), KEYS);
  assert.equal(await readAll(3), KEYS);
  for (const node of [1, 2, 3]) {
    const bytes = residentBytes(cluster.pidOf(`node-${node}`));
    const poolBytes = await cluster.metric(node, 'talus_pool_bytes');
    context.diagnostic(`node-${node}: ${bytes >> 20} MiB resident, ${poolBytes >> 20} MiB in the pool`);
    assert.ok(bytes < RESIDENT_BYTES_MAX, `${bytes} bytes resident`);
    assert.ok(poolBytes <= POOL_BYTES, `${poolBytes} bytes in the pool`);
  }
});

test('all keys are readable from disk after a restart', async () => {
  cluster.interrupt();
  await cluster.launcherExit();
  await cluster.launch();
  assert.equal(await readAll(1), KEYS);
});
