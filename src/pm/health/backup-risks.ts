/** The state of the cluster's backups, as `talus status` and the dashboard show it. */
import {
  alertingGaps,
  type BackupReport,
  formatGap,
  formatSpan,
  isBackupLate,
} from '../../cluster/backup-health.js';
import type { BackupState } from '../../rpc/admin/admin-wire.js';
import type { Risk } from './risks.js';

export function backupState(report: BackupReport | undefined, nowMs: number): BackupState {
  const { throughMs = 0, intervalMs = 0, gaps = [] } = report ?? {};
  return { throughMs, ageMs: throughMs && Math.max(0, Math.round(nowMs - throughMs)), intervalMs, gaps };
}

export function backupRisks(report: BackupReport | undefined, nowMs: number): readonly Risk[] {
  if (report === undefined) return [];
  const gaps = alertingGaps(report, nowMs).map((gap): Risk => ({ kind: 'backup-gap', text: formatGap(gap) }));
  if (!isBackupLate(report, nowMs)) return gaps;
  const text = `the newest restore point is ${formatSpan(nowMs - report.throughMs)} old, but a backup is due every ${formatSpan(report.intervalMs)}; check the backup process, or take a single backup if you stopped it on purpose`;
  return [{ kind: 'backup-late', text }, ...gaps];
}
