/**
 * Three nodes with a small buffer pool take overwrites and deletes during throttled backups and snapshot
 * transfers. Afterwards all replicas are equal, and the cluster and its last backup hold what the clients
 * were acknowledged.
 *
 * SOAK_SECONDS sets the duration of the load (default 120).
 */
import assert from 'node:assert/strict';
import { randomBytes, randomInt } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { readEngineDigests } from '../../jepsen-style/engine-digests.js';
import { runTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { clusterForTest } from '../../testkit/fixtures.js';
import type { RespClient } from '../../testkit/resp-client.js';
import { TalusCluster } from '../../testkit/talus-cluster.js';
import { within } from '../../testkit/wait.js';

const SECONDS = Number(process.env.SOAK_SECONDS ?? 120);
const MIB = 1024 * 1024;
const SLOTS = ['--slots', '2'];
const KEYS = 30_000;
const WRITERS = 2;
const KEYS_PER_ROUND = 200;
const WAIT_MS_MAX = 300_000;
const NODES = [1, 2, 3];
const NOISE = randomBytes(4 * MIB).toString('base64');

/** A key's value is determined by its version. Version 0 means that the key does not exist. */
function valueAt(version: number): string {
  const at = (version * 7919) % (NOISE.length - 1000);
  return `${version}:${NOISE.slice(at, at + 1000)}`;
}

/** Each key belongs to one writer, which has at most one command for it in flight. */
class Workload {
  writes = 0;
  isRunning = true;
  private lastVersion = 0;
  /** The last acknowledged version of each key. */
  private readonly acknowledged = new Uint32Array(KEYS);
  /** Writes with an unknown outcome may still take effect later, even after an acknowledged one. */
  private readonly inDoubt = new Map<number, number[]>();

  async run(cluster: TalusCluster, writer: number): Promise<void> {
    let client = await cluster.connect(1, 60_000);
    while (this.isRunning) {
      const chosen = Array.from(
        { length: KEYS_PER_ROUND },
        () => randomInt(KEYS / WRITERS) * WRITERS + writer,
      );
      const results = await Promise.all([...new Set(chosen)].map((key) => this.writeTwice(client, key)));
      if (!results.includes(false)) continue;
      client.close();
      await sleep(200);
      client = await cluster.connect(1, 60_000);
    }
    client.close();
  }

  async checkAll(client: RespClient): Promise<void> {
    for (let from = 0; from < KEYS; from += 500) {
      const keys = Array.from({ length: 500 }, (_, i) => from + i);
      const outcomes = await Promise.all(keys.map((key) => client.call('GET', `key:${key}`)));
      for (const [i, outcome] of outcomes.entries()) {
        assert.ok(outcome.kind === 'ok', JSON.stringify(outcome));
        this.check(keys[i]!, outcome.reply);
      }
    }
  }

  /**
   * Writes a key and soon overwrites or deletes it, which leaves two versions close together in the engine.
   */
  private async writeTwice(client: RespClient, key: number): Promise<boolean> {
    const isWritten = await this.write(client, key, ++this.lastVersion);
    return (
      isWritten &&
      (randomInt(2) === 0 || this.write(client, key, randomInt(3) === 0 ? 0 : ++this.lastVersion))
    );
  }

  /** Both commands return the previous value, so every write also checks a read during apply. */
  private async write(client: RespClient, key: number, version: number): Promise<boolean> {
    const name = `key:${key}`;
    const outcome = await (version === 0
      ? client.call('GETDEL', name)
      : client.call('SET', name, valueAt(version), 'GET'));
    if (outcome.kind === 'unknown') this.inDoubt.set(key, [...(this.inDoubt.get(key) ?? []), version]);
    if (outcome.kind !== 'ok') return false;
    this.check(key, outcome.reply);
    this.acknowledged[key] = version;
    this.writes++;
    return true;
  }

  private check(key: number, reply: object): void {
    const text = 'text' in reply && typeof reply.text === 'string' ? reply.text : undefined;
    const version = text === undefined ? 0 : Number.parseInt(text, 10);
    const allowed = [this.acknowledged[key], ...(this.inDoubt.get(key) ?? [])];
    assert.ok(allowed.includes(version), `key:${key} has version ${version}, expected one of ${allowed}`);
    if (text !== undefined) assert.equal(text, valueAt(version));
  }
}

const eventually = (what: string, holds: () => Promise<boolean>) => within(what, holds, WAIT_MS_MAX, 250);

/**
 * Keeps a node down until the others have discarded the log that it needs, and restarts it. Returns the
 * snapshots that it then installed.
 */
async function forceSnapshots(cluster: TalusCluster, workload: Workload, node: number): Promise<number> {
  await cluster.kill(`node-${node}`);
  const enoughWrites = workload.writes + 6000;
  await eventually(
    'writes without the node',
    async () => workload.writes >= enoughWrites || !workload.isRunning,
  );
  cluster.startAgain(`node-${node}`);
  await eventually(
    `node-${node} to catch up`,
    async () => (await cluster.isReady(node)) && (await isIdle(cluster, 'talus_snapshots_active')),
  );
  return cluster.metric(node, 'talus_snapshots_received_total');
}

/**
 * Whether the metric is 0 on all nodes, and still is after the delay with which a failed snapshot is retried.
 */
async function isIdle(cluster: TalusCluster, name: string): Promise<boolean> {
  for (let sample = 0; sample < 8; sample++) {
    if ((await cluster.metrics(name)).some((value) => value !== 0)) return false;
    await sleep(250);
  }
  return true;
}

async function checkBackup(backup: string, directory: string, workload: Workload): Promise<void> {
  const { code, stderr } = await runTalus('restore', backup, '--data-dir', join(directory, 'data'));
  assert.equal(code, 0, stderr);
  const cluster = await TalusCluster.start({ args: SLOTS, nodes: 1, directory });
  const client = await cluster.connect(1, 60_000);
  try {
    await workload.checkAll(client);
  } finally {
    client.close();
    await cluster.stop();
  }
}

test('replicas stay equal under overwrites and deletes during throttled backups and snapshots', {
  timeout: SECONDS * 1000 + 4 * WAIT_MS_MAX,
}, async (t) => {
  const directory = temporaryDirectory(t);
  const environment = {
    TALUS_POOL_BYTES: `${4 * MIB}`,
    TALUS_LOG_TAIL_BYTES: `${2 * MIB}`,
    TALUS_SNAPSHOT_BYTES_PER_SECOND: `${2 * MIB}`,
    TALUS_CHECKPOINT_INTERVAL_MS: '500',
  };
  const cluster = await clusterForTest(t, { args: SLOTS, environment });
  const workload = new Workload();
  const backup = join(directory, 'backup');
  const token = join(cluster.dataDir, 'cluster-token');
  const backUp = async (): Promise<boolean> => {
    const { code, stderr } = await runTalus(
      'backup',
      backup,
      '--pm',
      cluster.pmAddress,
      '--cluster-token-file',
      token,
    );
    if (code !== 0) t.diagnostic(`a backup failed: ${stderr.trim().split('\n').at(-1)}`);
    return code === 0;
  };
  const done = { backups: 0, snapshots: 0 };
  const repeat = async (step: (round: number) => Promise<unknown>): Promise<void> => {
    for (let round = 0; workload.isRunning; round++) await step(round);
  };
  const timer = setTimeout(() => {
    workload.isRunning = false;
  }, SECONDS * 1000);
  await Promise.all([
    ...Array.from({ length: WRITERS }, (_, writer) => workload.run(cluster, writer)),
    repeat(async () => {
      await rm(backup, { recursive: true, force: true });
      if (await backUp()) done.backups++;
    }),
    repeat(async (round) => {
      done.snapshots += await forceSnapshots(cluster, workload, 2 + (round % 2));
    }),
  ]).finally(() => {
    workload.isRunning = false;
    clearTimeout(timer);
  });
  t.diagnostic(`${workload.writes} writes, ${done.backups} backups, ${done.snapshots} snapshots`);
  assert.ok(done.backups > 0 && done.snapshots > 0, 'backups and snapshots completed under load');

  // This run adds only the rest of the log to a state that was read under load.
  assert.ok(await backUp());
  const client = await cluster.connect(1, 60_000);
  await workload.checkAll(client).finally(() => client.close());
  await eventually('the replicas to settle', async () => {
    const isSettled =
      (await isIdle(cluster, 'talus_snapshots_active')) && (await isIdle(cluster, 'talus_dirty_bytes'));
    return isSettled && new Set(await cluster.metrics('talus_keys')).size === 1;
  });
  assert.deepEqual(await cluster.halt(), []);
  const digests: string[][] = [];
  for (const node of NODES)
    digests.push((await readEngineDigests(join(cluster.dataDir, `node-${node}`, 'engine'))).toSorted());
  assert.equal(digests[0]!.length, 2);
  assert.deepEqual(digests.slice(1), [digests[0], digests[0]]);
  await checkBackup(backup, directory, workload);
});
