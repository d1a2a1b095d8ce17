/** Tests what a cluster shows about its backups, with real processes. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import type { Overview } from '../../src/pm/dashboard/wire.js';
import { eventually, retry } from '../../testkit/wait.js';
import { MonitoredCluster } from '../alerts/monitored-cluster.js';
import { reportGap } from './report-gap.js';

test('the restore point and gaps reach status, the dashboard, a new node and a restarted PM', async (context) => {
  const cluster = await MonitoredCluster.prepare(context, {
    nodes: 2,
    separatePm: true,
    pmSettings: { 'bootstrap-nodes': 1 },
  });
  const { group, prometheus } = cluster;
  const status = async () => JSON.parse(await cluster.talus('status', '--json'));
  cluster.start(1);
  await cluster.ready(1);
  assert.equal((await status()).backup, null);
  assert.match(await cluster.talus('status'), /^backup {2}none recorded$/m);
  const { time } = JSON.parse(await cluster.talus('backup', join(group.directory, 'backup'), '--json'));
  await eventually('the restore point', async () => (await status()).backup?.throughMs === Date.parse(time));
  assert.match(await cluster.talus('status'), new RegExp(`newest restore point ${time} \\(\\d+ \\w+ ago\\)`));

  cluster.start(2);
  await retry(() => {
    const stored = JSON.parse(readFileSync(join(group.dataDir(2), 'backup.json'), 'utf8'));
    assert.ok(stored.lastBackupMs > 0, 'the new node retains its log');
  });

  await reportGap(cluster.port(1, 'peer-port'), cluster.clientOptions);
  await retry(async () => assert.deepEqual(await prometheus.values('talus_backup_gaps'), [1, 1]));
  await group.kill(['pm']);
  group.start('pm', ['pm', '--config', group.configFile('pm')]);
  await retry(async () =>
    assert.match(
      await cluster.talus('status'),
      /AT RISK.*no restore points between.*every 60 minutes\n {2}gap: table default/s,
    ),
  );
  const response = await fetch(`http://127.0.0.1:${cluster.port(1, 'manager-http-port')}/board/api/overview`);
  const { backup, risks } = (await response.json()) as Overview;
  assert.equal(backup?.gaps[0]?.reason, 'the log is gone');
  assert.ok(risks.some(({ kind }) => kind === 'backup-gap'));
});
