/**
 * Backs up to S3 continuously during a minute of 5,000 writes per second that include cross-slot
 * transactions. Then kills every process and restores the backup.
 */
import assert from 'node:assert/strict';
import { join } from 'node:path';
import test from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { spawnTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { signal } from '../../testkit/processes.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { Bank, checkBank, withRestoredCluster } from './bank.js';
import { startS3 } from './s3-server.js';

const WRITES_PER_SECOND = 5000;
const LOAD_MS = 60_000;
const MOMENTS = 3;
const BACKUP_URL = 's3://kept/cluster';

test('any point in time of a minute under load can be restored after all nodes are lost', async (context) => {
  Object.assign(process.env, await startS3(context));
  const directory = temporaryDirectory(context);
  const cluster = await TalusCluster.start({ args: SEVERAL_SLOTS });
  const token = join(cluster.dataDir, 'cluster-token');
  const bank = await Bank.open(
    [1, 2, 3].map((node) => cluster.respPort(node)),
    1.25 * WRITES_PER_SECOND,
  );
  const args = ['--pm', cluster.pmAddress, '--cluster-token-file', token, '--every', '3'];
  const backups = spawnTalus('backup', BACKUP_URL, ...args);
  const startedMs = performance.now();
  const moments: { readonly atMs: number; readonly acknowledged: readonly number[] }[] = [];
  for (let at = 0; at < MOMENTS; at++) {
    await sleep(LOAD_MS / (MOMENTS + 1));
    const { acknowledged } = bank;
    await sleep(50);
    moments.push({ atMs: Date.now(), acknowledged });
  }
  await sleep(LOAD_MS / (MOMENTS + 1));
  const perSecond = (bank.writes * 1000) / (performance.now() - startedMs);
  context.diagnostic(`${Math.round(perSecond)} writes/s`);
  backups.signal('SIGINT');
  await backups.done;
  for (const pid of cluster.processes()) signal(pid, 'SIGKILL');
  await bank.close().catch(() => {});
  await cluster.stop();
  for (const [at, { atMs, acknowledged }] of moments.entries()) {
    const to = ['--to', new Date(atMs).toISOString()];
    await withRestoredCluster(BACKUP_URL, join(directory, `moment-${at}`), to, (client) =>
      checkBank(client, acknowledged),
    );
  }
  await withRestoredCluster(BACKUP_URL, join(directory, 'newest'), [], (client) =>
    checkBank(client, moments.at(-1)!.acknowledged),
  );
  assert.ok(perSecond > WRITES_PER_SECOND / 2, 'the load reached at least half of its target rate');
});
