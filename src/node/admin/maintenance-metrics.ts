/** The node's metrics that show when maintenance is due: disk space, certificate expiry and the last backup. */
import { Gauge, type Registry } from 'prom-client';
import { addCertificateMetric, type CertificatesInUse } from '../../rpc/http/certificate-metric.js';
import type { DiskStats } from './disk-stats.js';

export interface MaintenanceSources {
  disk(): DiskStats;
  certificates(): CertificatesInUse;
  /** Returns the restore point of the last completed backup in Unix milliseconds, or 0 if none is known. */
  completedBackupMs(): number;
}

/** Without `sources`, as in the simulator, the metrics are registered but have no samples. */
export function addMaintenanceMetrics(registry: Registry, sources: MaintenanceSources | undefined): void {
  const gauge = (name: string, help: string, read: () => number | undefined): void => {
    new Gauge({
      ...{ name, help, registers: [registry] },
      collect() {
        const value = read();
        // An unknown value is omitted, because 0 would trigger alerts.
        if (value === undefined) this.remove();
        else this.set(value);
      },
    });
  };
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
    () => sources && sources.completedBackupMs() / 1000,
  );
  addCertificateMetric(
    registry,
    'talus_certificate_expiry_timestamp_seconds',
    () => sources?.certificates() ?? {},
  );
}
