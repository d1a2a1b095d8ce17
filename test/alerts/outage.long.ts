/** The alerts of a cluster with the built-in PM that loses one node after another. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { reasonMissing } from '../../testkit/debian.js';
import { retry } from '../../testkit/wait.js';
import { MonitoredCluster } from './monitored-cluster.js';

const skip = reasonMissing('prometheus');

test('alerts become critical once clients are affected', { skip }, async (context) => {
  const cluster = await MonitoredCluster.prepare(context, {
    nodes: 3,
    pmSettings: { 'default-table-slots': 12 },
  });
  const { prometheus, group } = cluster;
  const expectPlacementUp = (values: readonly number[]): Promise<void> =>
    retry(async () => assert.deepEqual(await prometheus.values('talus_placement_up'), values), 30_000, 500);
  for (const node of [1, 2, 3]) cluster.start(node);
  await cluster.ready();
  await prometheus.expect('healthy');
  await expectPlacementUp([1, 1, 1]);

  const since = await prometheus.scrape();
  const led = await prometheus.values('talus_slots_led');
  const [first, second] = [1, 2, 3].sort((a, b) => led[b - 1]! - led[a - 1]!);
  await group.kill([first!]);
  await context.test('one node is down', async () => {
    await prometheus.expect('node down');
    await prometheus.expect('leaders keep failing', { since });
    await expectPlacementUp([1, 1]);
  });

  await group.kill([second!]);
  await context.test('two nodes are down', () => prometheus.expect('no quorum'));
  await context.test('PM is not up without a leader', () => expectPlacementUp([0]));

  await group.kill();
  await context.test('all nodes are down', () => prometheus.expect('total outage'));
});
