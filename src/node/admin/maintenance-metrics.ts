/** The node's metrics that show when maintenance is due: disk space, certificate expiry and the last backup. */

import type { Registry } from 'prom-client';
import { addCertificateMetric, type CertificatesInUse } from '../../rpc/http/certificate-metric.js';
import { addMetric } from '../../runtime/metrics.js';
import type { BackupRetention } from '../disk/backup-retention.js';
import type { DiskStats } from './disk-stats.js';

export interface MaintenanceSources {
  disk(): DiskStats;
  certificates(): CertificatesInUse;
  readonly backups: Pick<BackupRetention, 'report' | 'alertingGapCount'>;
}

/** Without `sources`, as in the simulator, the metrics are registered but have no samples. */
export function addMaintenanceMetrics(registry: Registry, sources: MaintenanceSources | undefined): void {
  const gauge = (name: string, help: string, read: () => number | undefined): void =>
    addMetric(registry, name, help, read);
  const measuredDisk = (): DiskStats | undefined => {
    const disk = sources?.disk();
    return disk?.diskBytes === 0 ? undefined : disk;
  };
  gauge(
    'talus_disk_free_bytes',
    'Free space on the file system that holds data-dir',
    () => measuredDisk()?.diskFreeBytes,
  );
  gauge(
    'talus_disk_size_bytes',
    'Size of the file system that holds data-dir',
    () => measuredDisk()?.diskBytes,
  );
  gauge(
    'talus_last_backup_timestamp_seconds',
    'Unix time of the restore point of the last completed backup that this node was notified of, or 0 if there is none',
    () => sources && (sources.backups.report?.throughMs ?? 0) / 1000,
  );
  gauge(
    'talus_backup_interval_seconds',
    'Time between the restore points of a continuous backup, or 0 if the last backup was a single one',
    () => sources && (sources.backups.report?.intervalMs ?? 0) / 1000,
  );
  gauge(
    'talus_backup_gaps',
    'Number of gaps in a continuous backup that are open or ended in the last 24 hours',
    () => sources?.backups.alertingGapCount,
  );
  addCertificateMetric(
    registry,
    'talus_certificate_expiry_timestamp_seconds',
    () => sources?.certificates() ?? {},
  );
}
