import { join } from 'node:path';
import test from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { spawnTalus } from '../../testkit/admin.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { signal } from '../../testkit/processes.js';
import { SEVERAL_SLOTS, TalusCluster } from '../../testkit/talus-cluster.js';
import { eventually } from '../../testkit/wait.js';
import { Bank, checkBank, withRestoredCluster } from './bank.js';
import { startS3 } from './s3-server.js';

const WRITES_PER_SECOND = 5000;
const LOAD_MS = 60_000;
/** On a slow machine, the load lasts until it has reached this. */
const WRITES_MIN = 150_000;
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
  await backups.waitFor(/backup completed/);
  const [startedMs, writesBefore] = [performance.now(), bank.writes];
  const moments: { readonly atMs: number; readonly acknowledged: readonly number[] }[] = [];
  for (let at = 0; at < MOMENTS; at++) {
    await sleep(LOAD_MS / (MOMENTS + 1));
    const { acknowledged } = bank;
    await sleep(50);
    moments.push({ atMs: Date.now(), acknowledged });
  }
  await sleep(LOAD_MS / (MOMENTS + 1));
  await eventually('the load is complete', () => bank.writes >= WRITES_MIN, 10 * LOAD_MS);
  const perSecond = ((bank.writes - writesBefore) * 1000) / (performance.now() - startedMs);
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
});
