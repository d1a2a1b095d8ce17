/**
 * A node that was down for longer than the log is retained catches up through snapshots. The test uses real
 * sockets and LevelDB, and kills the node during a transfer. Afterwards another node is killed, and the node
 * must serve all data.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { clusterForTest } from '../../testkit/fixtures.js';
import type { Outcome, RespClient } from '../../testkit/resp-client.js';
import { within } from '../../testkit/wait.js';

const SLOTS = 4;
const KEYS = 1500;
const RETRIES_MAX = 5;
/** A value that spans many snapshot chunks. */
const LARGE = 'large'.repeat(300_000);

/** Sets a key and retries if the outcome is unknown, which happens when the leader was just killed. */
async function set(client: RespClient, key: string, value: string): Promise<Outcome> {
  let outcome = await client.call('SET', key, value);
  for (let retries = 0; outcome.kind === 'unknown' && retries < RETRIES_MAX; retries++)
    outcome = await client.call('SET', key, value);
  return outcome;
}

async function write(client: RespClient, prefix: string, count: number): Promise<void> {
  const value = 'v'.repeat(500);
  const all = Array.from({ length: count }, (_, key) => set(client, `${prefix}${key}`, `${value}${key}`));
  for (const outcome of await Promise.all(all)) assert.equal(outcome.kind, 'ok', JSON.stringify(outcome));
}

function bulkOutcome(text: string): object {
  return { kind: 'ok', reply: { kind: 'bulk', text } };
}

test('a node that lags behind the retained log catches up through snapshots and has all data', async (context) => {
  const cluster = await clusterForTest(context, {
    args: ['--slots', `${SLOTS}`],
    environment: {
      TALUS_LOG_TAIL_BYTES: '1024',
      TALUS_CHECKPOINT_INTERVAL_MS: '100',
      TALUS_SNAPSHOT_BYTES_PER_SECOND: `${1 << 20}`,
    },
  });
  const client = await cluster.connect(1);
  await write(client, 'before', 50);
  await cluster.kill('node-3');
  await write(client, 'while', KEYS);
  assert.equal((await client.call('SET', 'large', LARGE)).kind, 'ok');
  await within('everything to be checkpointed', async () => {
    const dirty = [
      await cluster.metric(1, 'talus_dirty_bytes'),
      await cluster.metric(2, 'talus_dirty_bytes'),
    ];
    return dirty.every((bytes) => bytes === 0);
  });
  cluster.startAgain('node-3');
  await within(
    'a transfer to be under way',
    async () => (await cluster.metric(3, 'talus_snapshots_active')) > 0,
  );
  await cluster.kill('node-3');
  await write(client, 'after', 50);
  cluster.startAgain('node-3');
  // Snapshots installed before the kill are not sent again, so use the key count to detect that the node has
  // caught up.
  const expected = 50 + KEYS + 1 + 50;
  // A follower learns of a commit slightly later than the client.
  await within('node-1 to hold all keys', async () => (await cluster.metric(1, 'talus_keys')) === expected);
  await within('node-3 to hold all keys', async () => (await cluster.metric(3, 'talus_keys')) === expected);
  const installed = await cluster.metric(3, 'talus_snapshots_received_total');
  assert.ok(installed > 0, `${installed} snapshots installed`);
  client.close();
  await cluster.kill('node-1');
  const survivor = await cluster.connect(3);
  context.after(() => survivor.close());
  await within('node-3 to serve', async () => (await survivor.call('GET', 'large')).kind === 'ok');
  for (const [prefix, count] of [
    ['before', 50],
    ['while', KEYS],
    ['after', 50],
  ] as const) {
    for (let key = 0; key < count; key += 7) {
      const outcome = await survivor.call('GET', `${prefix}${key}`);
      assert.deepEqual(outcome, bulkOutcome(`${'v'.repeat(500)}${key}`));
    }
  }
  assert.deepEqual(await survivor.call('GET', 'large'), bulkOutcome(LARGE));
});
