/** Tests when the state of the backups is a risk. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { BackupReport } from '../../src/cluster/backup-health.js';
import { backupRisks } from '../../src/pm/health/backup-risks.js';

const HOUR_MS = 3_600_000;
const NOW_MS = Date.UTC(2027, 0, 10);
const hoursAgo = (hours: number): number => NOW_MS - hours * HOUR_MS;
const gapUntil = (toMs: number) => ({ table: 'orders', fromMs: hoursAgo(48), toMs, reason: 'no log' });

function risks(report: Partial<BackupReport>): string {
  const healthy = { throughMs: NOW_MS, intervalMs: HOUR_MS, gaps: [], receivedMs: NOW_MS };
  return backupRisks({ ...healthy, ...report }, NOW_MS)
    .map(({ kind, text }) => `${kind}: ${text}`)
    .join('\n');
}

test('a continuous backup is late after it has missed two restore points', () => {
  assert.equal(risks({ throughMs: hoursAgo(2) }), '');
  assert.equal(risks({ throughMs: 0 }), '');
  assert.match(risks({ throughMs: hoursAgo(3) }), /^backup-late: .* 3 hours old, .* every 60 minutes/);
});

test('a gap is a risk while it is open, and for a day afterward', () => {
  assert.match(risks({ gaps: [gapUntil(0)] }), /^backup-gap: table orders .* since 2027-01-08\S+ no log$/);
  assert.match(risks({ gaps: [gapUntil(hoursAgo(23))] }), /between 2027-01-08\S+ and 2027-01-09T01/);
  assert.equal(risks({ gaps: [gapUntil(hoursAgo(25))] }), '');
});

test('single backups are never a risk', () => {
  assert.equal(risks({ intervalMs: 0, throughMs: hoursAgo(99), gaps: [gapUntil(NOW_MS), gapUntil(0)] }), '');
});
