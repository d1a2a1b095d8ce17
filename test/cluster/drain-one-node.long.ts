/**
 * Tests a node leaving a cluster behind a TCP load balancer. Clients must not notice a graceful drain. A kill
 * may break connections but must not lose data.
 */
import assert from 'node:assert/strict';
import { after, test } from 'node:test';
import { setTimeout as sleep } from 'node:timers/promises';
import { signal } from '../../testkit/processes.js';
import { BalancedCluster } from './balanced-cluster.js';
import { BUSY, type Load, QUIET } from './load.js';

/** Much longer than a failover, so an error after this time indicates a permanent failure. */
const FAILOVER_MS = 10_000;

const balanced = await BalancedCluster.start();
after(() => balanced.stop());

async function drainUnderLoad(load: Load, step: number): Promise<void> {
  await balanced.drainOne(load, step);
  await load.stop();
  assert.deepEqual(load.errors, []);
  await load.assertAllThere();
}

test('clients see no errors when a node is drained and restarted', () =>
  drainUnderLoad(balanced.load('drain', BUSY), 500));

test('clients see no errors when a node is drained under light load, with no client connected most of the time', () =>
  drainUnderLoad(balanced.load('quiet', QUIET), 20));

test('killing a node breaks its connections but loses no acknowledged write', async () => {
  const load = balanced.load('kill', BUSY);
  await load.progress(500);
  const pid = balanced.cluster.pidOf(await balanced.busiest());
  load.mark();
  signal(pid, 'SIGKILL');
  await sleep(FAILOVER_MS);
  await load.progress(500);
  await load.stop();
  const late = load.errors.filter(({ atMs }) => atMs > FAILOVER_MS);
  assert.deepEqual(late, [], 'the remaining two nodes serve without errors');
  const allowed = /(ECONNRESET|ECONNREFUSED|EPIPE|EOF|closed|UNCERTAIN)/;
  const others = load.errors.filter(({ text }) => !allowed.test(text));
  assert.deepEqual(others, [], 'the only errors are connection errors and uncertain in-flight writes');
  await load.assertAllThere();
});
