/** Crashes the storage thread of a single node while it writes checkpoints and collects garbage. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { signal, waitForExit } from '../../testkit/processes.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually, retry } from '../../testkit/wait.js';

const KEYS = 4000;
const BATCH = 100;
const CRASHES = 4;

const valueOfKey = (key: number, version: number): string => `${version}:${key}:`.padEnd(600, `${key % 97}`);
const keysOfBatch = (batch: number): number[] =>
  Array.from({ length: BATCH }, (_, at) => (batch * BATCH + at) % KEYS);

test('a crash of the storage thread stops the node, and loses no acknowledged write', async (context) => {
  const environment = {
    NODE_OPTIONS: `--import=${new URL('./thread-crasher.js', import.meta.url)}`,
    TALUS_POOL_BYTES: '1mb',
    TALUS_CHECKPOINT_INTERVAL_MS: '10',
  };
  const cluster = await TalusCluster.start({ nodes: 1, args: ['--manager'], environment });
  context.after(() => cluster.stop());
  /** The versions that each key may have. A write without a reply may or may not have taken effect. */
  const versions = new Map<number, number[]>();
  let batch = 0;
  for (let crash = 0; crash < CRASHES; crash++) {
    const pid = cluster.pidOf('node-1');
    const writer = await cluster.connect();
    for (const crashAt = batch + 50 + 7 * crash; writer.isOpen; batch++) {
      if (batch === crashAt) signal(pid, crash % 2 === 0 ? 'SIGUSR2' : 'SIGURG');
      const keys = keysOfBatch(batch);
      const { kind } = await writer.call(
        'MSET',
        ...keys.flatMap((key) => [`${key}`, valueOfKey(key, batch)]),
      );
      for (const key of keys)
        versions.set(key, kind === 'ok' ? [batch] : [...(versions.get(key) ?? []), batch]);
    }
    assert.ok(await waitForExit(pid, 60_000));
    await eventually('the reason for the exit', () =>
      /the storage thread (exited|failed)/.test(cluster.output),
    );
    cluster.output = '';
    cluster.startAgain('node-1');
    await eventually('the restart', () => cluster.isReady(1));
    const reader = await cluster.connect();
    for (let from = 0; from < KEYS / BATCH; from++) {
      const keys = keysOfBatch(from);
      const values = (await retry(() => reader.query('MGET', ...keys.map(String)))) as string[];
      for (const [at, key] of keys.entries())
        assert.ok(
          versions.get(key)!.some((version) => values[at] === valueOfKey(key, version)),
          `key ${key} after crash ${crash}: ${values[at]?.slice(0, 20)}`,
        );
    }
    reader.close();
  }
  assert.ok((await cluster.metric(1, 'talus_value_log_bytes')) > 0);
});
