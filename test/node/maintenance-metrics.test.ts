/** Tests the metrics for disk space, certificate expiry and the last backup. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Registry } from 'prom-client';
import { createCa, issueCertificate } from '../../src/join/certificate-authority.js';
import { addMaintenanceMetrics, type MaintenanceSources } from '../../src/node/admin/maintenance-metrics.js';

async function scrape(sources: MaintenanceSources): Promise<readonly string[]> {
  const registry = new Registry();
  addMaintenanceMetrics(registry, sources);
  return (await registry.metrics()).split('\n').filter((line) => line.startsWith('talus_'));
}

test('a disk that has not been measured and certificates that are not configured have no samples', async () => {
  const disk = () => ({ diskFreeBytes: 0, diskBytes: 0 });
  assert.deepEqual(
    await scrape({ disk, certificates: () => ({}), backups: { report: undefined, alertingGapCount: 0 } }),
    ['talus_last_backup_timestamp_seconds 0', 'talus_backup_interval_seconds 0', 'talus_backup_gaps 0'],
  );
});

test('each certificate reports its expiry, and the CA is the one that issued the certificate', async () => {
  const [startMs, daySeconds] = [Date.UTC(2027, 0, 1), 86_400];
  const [ca, otherCa] = [await createCa(startMs), await createCa(startMs + 5000)];
  const [own, client] = [
    await issueCertificate(ca, 'a', startMs),
    await issueCertificate(ca, 'b', startMs + 1000),
  ];
  const cluster = {
    cert: Buffer.from(own.key + own.certificate),
    ca: Buffer.from(otherCa.certificate + ca.certificate),
  };
  const expiry = (name: string, seconds: number) =>
    `talus_certificate_expiry_timestamp_seconds{certificate="${name}"} ${startMs / 1000 + seconds}`;
  const samples = await scrape({
    disk: () => ({ diskFreeBytes: 0, diskBytes: 100 }),
    certificates: () => ({ cluster, client: { cert: Buffer.from(client.certificate) } }),
    backups: {
      report: { throughMs: 12_000, intervalMs: 60_000, gaps: [], receivedMs: 1 },
      alertingGapCount: 2,
    },
  });
  assert.deepEqual(samples, [
    'talus_disk_free_bytes 0',
    'talus_disk_size_bytes 100',
    'talus_last_backup_timestamp_seconds 12',
    'talus_backup_interval_seconds 60',
    'talus_backup_gaps 2',
    expiry('cluster', 365 * daySeconds),
    expiry('ca', 30 * 365 * daySeconds),
    expiry('client', 365 * daySeconds + 1),
  ]);
});
