/**
 * A scenario in which many keys expire at the same time while other clients keep working. Those clients must
 * not stall or see errors, and afterwards every replica must have the same key count.
 */
import assert from 'node:assert/strict';
import type { TestContext } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitUntil } from '../../testkit/processes.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import { BUSY, Load } from './load.js';

const NODES = [1, 2, 3] as const;
const PIPELINE = 1000;
const PERSISTENT_KEYS = 100;
/** Number of keys that are read right after the expiry time, possibly before they have been removed. */
const SAMPLED_KEYS = 500;
/** The background load starts this long before the keys expire. */
const LOAD_BEFORE_MS = 2000;
const SETTLE_MS_MAX = 120_000;
/** The load saturates the nodes, which then give expiry only a small share of their time. */
const REMOVAL_MS_PER_KEY_MAX = 1;

export interface MassExpiry {
  readonly longestGapMs: number;
  /** Time from the expiry until the last replica had removed the last key. */
  readonly removedAfterMs: number;
}

export async function massExpiry(
  context: TestContext,
  cluster: TalusCluster,
  keys: number,
): Promise<MassExpiry> {
  const client = await cluster.connect(1, 60_000);
  const runPipelined = async (count: number, command: (i: number) => readonly string[]): Promise<void> => {
    for (let from = 0; from < count; from += PIPELINE) {
      const numbers = Array.from({ length: Math.min(PIPELINE, count - from) }, (_, i) => from + i);
      const outcomes = await Promise.all(numbers.map((i) => client.call(...command(i))));
      for (const outcome of outcomes) assert.equal(outcome.kind, 'ok', JSON.stringify(outcome));
    }
  };
  const startMs = Date.now();
  await runPipelined(keys, (i) => ['SET', `goes:${i}`, `value ${i}`]);
  await runPipelined(PERSISTENT_KEYS, (i) => ['SET', `stays:${i}`, 'v']);
  // Leave enough time to set the expiry on every key before it is reached.
  const atMs = Date.now() + 2 * (Date.now() - startMs) + 5000;
  await runPipelined(keys, (i) => ['PEXPIREAT', `goes:${i}`, String(atMs)]);
  assert.ok(Date.now() < atMs, 'the expiry time passed during setup');
  assert.deepEqual(
    await dbSizeOnEachNode(cluster),
    NODES.map(() => keys + PERSISTENT_KEYS),
  );

  await sleep(Math.max(0, atMs - LOAD_BEFORE_MS - Date.now()));
  const load = new Load(cluster.port + 1, 'load', BUSY);
  context.after(() => load.stop());
  const gap = watchGap(load);
  await load.progress(200);
  await sleep(Math.max(0, atMs - Date.now()) + 50);
  const sampledKeys = Array.from(
    { length: SAMPLED_KEYS },
    (_, i) => `goes:${Math.floor((i * keys) / SAMPLED_KEYS)}`,
  );
  for (const key of sampledKeys) {
    const got = await client.call('GET', key);
    assert.deepEqual(got, { kind: 'ok', reply: { kind: 'null' } }, key);
  }
  await load.progress(200);
  const removalMsMax = Math.max(SETTLE_MS_MAX, keys * REMOVAL_MS_PER_KEY_MAX);
  const removed = await waitUntil(async () => {
    const left = await Promise.all(NODES.map((node) => cluster.metric(node, 'talus_keys')));
    const maxKeys = PERSISTENT_KEYS + load.acknowledged.size + 200;
    return left.every((count) => count <= maxKeys);
  }, removalMsMax);
  const removedAfterMs = Date.now() - atMs;
  assert.ok(removed, 'expired keys were not removed');
  await load.progress(200);
  const longestGapMs = gap.end();
  await load.stop();
  assert.deepEqual(load.errors, []);
  const left = PERSISTENT_KEYS + load.acknowledged.size;
  // The wait above allows for writes in flight, so a few expired keys may remain. DBSIZE would count them.
  const countsMatch = await waitUntil(async () => {
    const counts = await Promise.all(NODES.map((node) => cluster.metric(node, 'talus_keys')));
    return counts.every((count) => count === left);
  }, SETTLE_MS_MAX);
  assert.ok(countsMatch, 'the replicas have the same key count');
  assert.deepEqual(
    await dbSizeOnEachNode(cluster),
    NODES.map(() => left),
  );
  client.close();
  return { longestGapMs, removedAfterMs };
}

/** Returns the result of DBSIZE on each node. */
function dbSizeOnEachNode(cluster: TalusCluster): Promise<number[]> {
  return Promise.all(
    NODES.map(async (node) => {
      const client = await cluster.connect(node, 60_000);
      const size = await client.call('DBSIZE');
      client.close();
      assert.ok(size.kind === 'ok' && size.reply.kind === 'integer', JSON.stringify(size));
      return Number(size.reply.value);
    }),
  );
}

/** Measures the longest time without an acknowledged write. */
function watchGap(load: Load): { end(): number } {
  let longest = 0;
  let seen = load.acknowledged.size;
  let seenMs = performance.now();
  const timer = setInterval(() => {
    if (load.acknowledged.size === seen) return;
    longest = Math.max(longest, performance.now() - seenMs);
    seen = load.acknowledged.size;
    seenMs = performance.now();
  }, 5).unref();
  return {
    end() {
      clearInterval(timer);
      return Math.round(Math.max(longest, performance.now() - seenMs));
    },
  };
}
