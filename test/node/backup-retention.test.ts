/** Tests how long a node retains its log for incremental backups. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { BackupRetention } from '../../src/node/disk/backup-retention.js';
import { silentLog } from '../../src/runtime/env.js';
import { SimFiles } from '../sim/sim-files.js';

const DAY_MS = 86_400_000;
const START_MS = 1000 * DAY_MS;

async function startNode(
  files: SimFiles,
  clock: { nowMs: number },
  hasRunBefore: boolean,
): Promise<BackupRetention> {
  const retention = new BackupRetention({ wallMs: () => clock.nowMs, log: silentLog }, files, 2);
  await retention.load(hasRunBefore);
  return retention;
}

test('the log is retained for the configured time after a backup, across restarts', async () => {
  const [files, clock] = [new SimFiles(), { nowMs: START_MS }];
  assert.equal((await startNode(files, clock, false)).needsLog(), false);
  const restarted = await startNode(files, clock, true);
  assert.equal(restarted.needsLog(), false);
  const saved = restarted.onBackup();
  assert.equal(restarted.needsLog(), true, 'the retention starts before the file is written');
  await saved;
  clock.nowMs += DAY_MS;
  const again = await startNode(files, clock, true);
  assert.equal(again.needsLog(), true);
  clock.nowMs += DAY_MS;
  assert.equal(again.needsLog(), false);
});

test('a node that was upgraded assumes a recent backup, but only once', async () => {
  const [files, clock] = [new SimFiles(), { nowMs: START_MS }];
  assert.equal((await startNode(files, clock, true)).needsLog(), true);
  clock.nowMs += 2 * DAY_MS;
  assert.equal((await startNode(files, clock, true)).needsLog(), false);
});

test('only a backup that completed is recorded as completed, and the record survives a restart', async () => {
  const [files, clock] = [new SimFiles(), { nowMs: START_MS }];
  const node = await startNode(files, clock, true);
  assert.equal(node.completedBackupMs, 0);
  clock.nowMs += DAY_MS;
  await Promise.all([node.onBackup(), node.onStatus({ throughMs: START_MS + 5, intervalMs: 0, gaps: [] })]);
  assert.equal((await startNode(files, clock, true)).completedBackupMs, START_MS + 5);
  clock.nowMs += DAY_MS;
  await node.onBackup();
  assert.equal((await startNode(files, clock, true)).completedBackupMs, START_MS + 5);
});

test("a node that learns of another node's backup retains its log for the rest of the time", async () => {
  const [files, clock] = [new SimFiles(), { nowMs: START_MS + DAY_MS }];
  const gaps = [{ table: 'orders', fromMs: 1, toMs: 0, reason: 'no log' }];
  const report = { throughMs: START_MS, intervalMs: 1000, gaps, receivedMs: START_MS };
  await (await startNode(files, clock, false)).adopt(report);
  const node = await startNode(files, clock, true);
  await node.adopt({ ...report, gaps: [], receivedMs: START_MS - 1 });
  assert.deepEqual([node.needsLog(), node.report, node.alertingGapCount], [true, report, 1]);
  clock.nowMs += DAY_MS;
  assert.equal(node.needsLog(), false);
});

test('a status replaces a report from a clock that was ahead, and keeps the restore point if it has none', async () => {
  const node = await startNode(new SimFiles(), { nowMs: START_MS }, false);
  await node.adopt({ throughMs: START_MS, intervalMs: 0, gaps: [], receivedMs: START_MS + DAY_MS });
  await node.onStatus({ throughMs: 0, intervalMs: 1000, gaps: [] });
  assert.deepEqual([node.completedBackupMs, node.report?.intervalMs], [START_MS, 1000]);
});
