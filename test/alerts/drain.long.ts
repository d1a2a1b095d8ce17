/** The alerts and risks of a cluster that gains a zone and gives up a machine. */

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';
import { reasonMissing } from '../../testkit/debian.js';
import { eventually } from '../../testkit/wait.js';
import { MonitoredCluster } from './monitored-cluster.js';
import { assertAlerts } from './prometheus.js';

const skip = reasonMissing('prometheus');

test('replicas that share a zone cause an alert, and a drain does not', { skip }, async (context) => {
  const cluster = await MonitoredCluster.prepare(context, {
    nodes: 4,
    separatePm: true,
    pmSettings: { 'preferred-leader': 'node-1' },
  });
  const { prometheus } = cluster;
  const start = (node: number): void =>
    cluster.start(node, {
      zone: 'aabc'[node - 1]!,
      machine: `host-${node}`,
      'snapshot-bytes-per-second': '1mb',
      'log-tail-bytes': '1kb',
    });
  for (const node of [1, 2, 3]) start(node);
  await cluster.ready(3);
  start(4);
  await cluster.ready();
  await prometheus.expect('zone added', { minutes: 70 });

  // The new replica stays a learner for as long as its snapshot is throttled.
  for (let key = 0; key < 16; key++)
    await cluster.query(1, 'SET', `key:${key}`, randomBytes(500_000).toString('hex'));
  await cluster.talus('compact');
  await cluster.talus('node', 'drain', '--machine', 'host-2');
  await eventually('the move', async () => /changing membership/.test(await cluster.talus('status')));
  const [scrape, status] = [await prometheus.scrape(), await cluster.talus('status')];
  assert.match(status, /changing membership/);
  assert.doesNotMatch(status, /AT RISK|under-replicated/);
  await assertAlerts('draining', scrape);

  for (const node of [1, 2, 3])
    await cluster.query(node, 'CONFIG', 'SET', 'snapshot-bytes-per-second', '64mb');
  await cluster.talus('node', 'drain', '--machine', 'host-2', '--timeout', '120');
  await prometheus.expect('healthy', { minutes: 70 });
});
