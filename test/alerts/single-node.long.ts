/** The alerts for the load, backups, certificates and disk of one node. */

import { spawnSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { createCa, issueServerCertificate } from '../../src/join/certificate-authority.js';
import { reasonMissing } from '../../testkit/debian.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { eventually } from '../../testkit/wait.js';
import { reportGap } from '../backup/report-gap.js';
import { MonitoredCluster } from './monitored-cluster.js';
import { assertAlerts } from './prometheus.js';

const skip = reasonMissing('prometheus');

const DAY_MS = 86_400_000;

test('slow commands, backpressure, missing backups and an old certificate', { skip }, async (context) => {
  const cluster = await MonitoredCluster.prepare(context, { nodes: 1 });
  const { prometheus, group } = cluster;
  cluster.start(1, {
    'dirty-bytes-target': '1mb',
    'dirty-bytes-max': '2mb',
    'enable-debug-command': 'local',
  });
  await cluster.ready();
  await prometheus.expect('never backed up', { minutes: 27 * 60 });
  await reportGap(cluster.port(1, 'peer-port'), cluster.clientOptions);
  await prometheus.expect('backup gap', { minutes: 2 * 60 });
  await prometheus.expect('continuous backup stopped after a gap', { minutes: 3 * 60 });
  await cluster.talus('backup', join(group.directory, 'backup'));
  await prometheus.expect('healthy', { minutes: 25 * 60 });
  await prometheus.expect('backups stopped', { minutes: 27 * 60 });

  const since = await prometheus.scrape();
  await cluster.query(1, 'DEBUG', 'SLEEP', '1');
  await prometheus.expect('slow commands', { since });

  // Each value exceeds the limit on dirty data until it has been checkpointed.
  let isWriting = true;
  const writer = (async () => {
    while (isWriting) await cluster.query(1, 'SET', 'large', 'v'.repeat(3_000_000));
  })();
  const underPressure = eventually('write pressure', async () => {
    const scrape = await prometheus.scrape();
    return (
      [...scrape].some(([series, value]) => series.startsWith('talus_write_pressure{') && value > 0.5) &&
      scrape
    );
  }).finally(() => {
    isWriting = false;
  });
  const [scrape] = await Promise.all([underPressure, writer]);
  await assertAlerts('checkpoints behind', scrape);

  const issuedMs = Date.now() - 360 * DAY_MS;
  const { certificate, key } = await issueServerCertificate(
    await createCa(issuedMs),
    'node-1',
    ['localhost'],
    issuedMs,
  );
  const file = join(group.directory, 'old.pem');
  writeFileSync(file, key + certificate, { mode: 0o600 });
  await group.kill();
  cluster.start(1, { 'resp-tls-cert-file': file, 'resp-tls-key-file': file });
  await cluster.ready();
  await prometheus.expect('old certificate');
});

test('a table grows on a disk that is nearly full', { skip }, async (context) => {
  const disk = temporaryDirectory(context);
  const script = 'mount -t tmpfs -o size=200m disk "$0" && fallocate -l 172m "$0/filler" && exec "$@"';
  const onSmallDisk = ['--map-root-user', '--mount', 'sh', '-c', script, disk];
  if (spawnSync('unshare', [...onSmallDisk, 'true']).status !== 0)
    return context.skip(
      'cannot mount a tmpfs: allow user namespaces, so that `unshare --map-root-user --mount` works',
    );
  const cluster = await MonitoredCluster.prepare(context, {
    nodes: 1,
    prefix: () => ['unshare', ...onSmallDisk],
  });
  cluster.start(1, { 'data-dir': join(disk, 'data'), 'free-bytes-min': '1mb', 'segment-bytes': '1mb' });
  await cluster.ready();
  const since = await cluster.prometheus.scrape();
  await cluster.query(1, 'SET', 'key', randomBytes(500_000).toString('hex'));
  await cluster.talus('compact');
  await cluster.prometheus.expect('disk filling', {
    since,
    growing: /^talus_pm_table_disk_bytes/,
    minutes: 90,
  });
});
