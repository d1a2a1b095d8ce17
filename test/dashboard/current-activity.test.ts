/**
 * Tests the data behind `talus top`: the current activity of nodes, slots, commands and keys, busiest first.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { Registry } from 'prom-client';
import { formatActivity } from '../../src/cli/diagnostics/top.js';
import type { Activity } from '../../src/cluster/activity.js';
import { addJobMetrics, summarizeJobs } from '../../src/node/stats/job-stats.js';
import { buildActivity } from '../../src/pm/dashboard/current-activity.js';
import { ActivityHistory } from '../../src/pm/dashboard/history.js';
import { PmHarness } from '../pm/pm-harness.js';

const SECOND = 1000;

function activity(groupId: number, calls: number, loopBusyMs: number): Activity {
  const disk = { diskFreeBytes: 2 ** 30, diskBytes: 2 ** 31, diskLow: false };
  return {
    spanMs: 2 * SECOND,
    commands: [
      { name: 'get', calls, failed: 0, latencies: [] },
      { name: 'eval', calls: 2, failed: 2, latencies: [] },
    ],
    errors: [],
    slots: [{ groupId, commands: calls }],
    slowCommands: [],
    process: { cpuMs: 3 * SECOND, loopBusyMs, memoryBytes: 2 ** 28, clients: 5, waitsFor: '', ...disk },
    hotKeys: { isRunning: true, keys: [{ key: Buffer.from('caf\xc3\xa9\n', 'latin1'), perMille: 400 }] },
  };
}

test('the busiest nodes, slots, commands and keys come first, and stale reports are omitted', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 2);
  const [quiet, busy] = [await harness.node(pm, 'quiet'), await harness.node(pm, 'busy', 7010)];
  await harness.clock.pass(2000);
  for (const node of [quiet, busy]) pm.manager.report(node.reportOf(() => busy.nodeId));
  const { groups } = pm.manager.state().tables[0]!;
  const history = new ActivityHistory();
  history.add(quiet.nodeId, SECOND, activity(groups[3]!.groupId, 20, 100), []);
  history.add(busy.nodeId, SECOND, activity(groups[5]!.groupId, 2000, 1800), []);
  const now = buildActivity(pm.manager, history, { monotonicMs: 2 * SECOND }, 0);
  assert.deepEqual([now.commandsPerSecond, now.failedPerSecond, now.clients], [1012, 2, 10]);
  assert.deepEqual(
    now.nodes.map(({ name, busyPerMille, cpuPerMille }) => [name, busyPerMille, cpuPerMille]),
    [
      ['busy', 900, 1500],
      ['quiet', 50, 1500],
    ],
  );
  assert.deepEqual(
    now.slots.map(({ table, slot, commandsPerSecond }) => [table, slot, commandsPerSecond]),
    [
      ['default', 5, 1000],
      ['default', 3, 10],
    ],
  );
  const text = formatActivity(now);
  assert.match(text, /^1012 commands\/s \(2 failed\/s\) {2}p50 0.00 ms/);
  assert.match(text, /^default +5 +busy +1000$/m);
  assert.match(text, /^"caf\\xc3\\xa9\\n" +(busy|quiet) +40$/m);
  assert.equal(buildActivity(pm.manager, history, { monotonicMs: 2 * SECOND }, 1).slots.length, 1);
  const later = buildActivity(pm.manager, history, { monotonicMs: 60 * SECOND }, 0);
  assert.deepEqual([later.commandsPerSecond, later.nodes, later.slots], [0, [], []]);
});

test('jobs and accounts are shown, also next to a node that reports neither', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 2);
  const [older, newer] = [await harness.node(pm, 'older'), await harness.node(pm, 'newer', 7010)];
  const { jobs } = harness.clock.env(1).env;
  jobs.open({ kind: 'verify', subject: 'group 7' }).progress(1, 4);
  jobs.open({ kind: 'snapshot' }).progress(30, 20);
  jobs.open({ kind: 'snapshot' }).progress(0, 20);
  jobs.open({ kind: 'snapshot' }).progress(999);
  jobs.open({ kind: 'expiry', debt: () => Number.POSITIVE_INFINITY });
  const accounts = [{ name: 'pool', parent: 'node', usedBytes: 2 ** 23, limitBytes: 2 ** 24, rejections: 3 }];
  const history = new ActivityHistory();
  const top = (): string =>
    formatActivity(buildActivity(pm.manager, history, { monotonicMs: 2 * SECOND }, 0));
  const report = activity(1, 20, 100);
  history.add(older.nodeId, SECOND, report, []);
  assert.doesNotMatch(top(), /JOB|ACCOUNT/);
  const process = { ...report.process!, jobs: [...summarizeJobs(jobs).values()], accounts };
  history.add(newer.nodeId, SECOND, { ...report, process }, []);
  assert.match(
    top(),
    /DEBT\nexpiry +newer +- +2.00\nverify +newer +group 7 +25% +0.00\nsnapshot +newer +3 jobs +50%/,
  );
  assert.match(top(), /^pool +newer +8 +16 +3$/m);
  const registry = new Registry();
  addJobMetrics(registry, () => jobs);
  const lines = (await registry.metrics()).split('\n');
  for (const line of [
    'talus_jobs{kind="snapshot"} 3',
    'talus_jobs{kind="backup"} 0',
    'talus_job_progress_ratio{kind="verify"} 0.25',
    'talus_job_debt{kind="expiry"} 2',
  ])
    assert.ok(lines.includes(line), line);
});
