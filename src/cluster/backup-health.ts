/**
 * What the cluster knows about its backups, and when that calls for attention. A backup process reports to the
 * nodes, which store the report and pass it on to PM. PM sends the newest one to the nodes that lack it.
 */
import { plural } from '../util/plural.js';
import type { BackupGap, BackupStatus } from './backup-status.js';

export interface BackupReport extends BackupStatus {
  /** When a node received the report. A later report replaces an earlier one. */
  readonly receivedMs: number;
}

const MINUTE_MS = 60_000;
const HOUR_MS = 60 * MINUTE_MS;
const DAY_MS = 24 * HOUR_MS;
/** Allows for a reboot, or a short outage of the backup store. The alert TalusBackupLate has the same margin. */
const LATE_MARGIN_MS = 15 * MINUTE_MS;

/** Returns true if a continuous backup has missed two restore points. */
export function isBackupLate({ throughMs, intervalMs }: BackupReport, nowMs: number): boolean {
  return intervalMs > 0 && throughMs > 0 && nowMs - throughMs > 2 * intervalMs + LATE_MARGIN_MS;
}

/**
 * Returns the gaps that are open or ended in the last day. A gap cannot be repaired, so it must stop raising
 * alerts. Single backups do not promise restore points between them.
 */
export function alertingGaps({ intervalMs, gaps }: BackupReport, nowMs: number): readonly BackupGap[] {
  return intervalMs === 0 ? [] : gaps.filter(({ toMs }) => toMs === 0 || nowMs - toMs < DAY_MS);
}

export function formatGap({ table, fromMs, toMs, reason }: BackupGap): string {
  const from = new Date(fromMs).toISOString();
  const period = toMs === 0 ? `since ${from}` : `between ${from} and ${new Date(toMs).toISOString()}`;
  return `table ${table} has no restore points ${period}: ${reason}`;
}

const UNITS = [
  [DAY_MS, 'day'],
  [HOUR_MS, 'hour'],
  [MINUTE_MS, 'minute'],
] as const;

/** Formats a duration in the largest unit of which it has at least two. */
export function formatSpan(spanMs: number): string {
  const [unitMs, unit] = UNITS.find(([ms]) => spanMs >= 2 * ms) ?? [1000, 'second'];
  return plural(Math.floor(spanMs / unitMs), unit);
}
