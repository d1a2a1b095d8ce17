/**
 * Runs the matrix of network failures (network-faults.ts) on a cluster created by `talus init` and `talus
 * join`, using network namespaces and nftables. Requires root. If Prometheus is installed, it also
 * evaluates the shipped alerts.
 */
import { test } from 'node:test';
import { reasonMissing } from '../../testkit/debian.js';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from '../deploy/machines.js';

test('health signals match every network failure and recovery', {
  skip: reasonNoNamespaces(),
}, async (context) => {
  const skip = reasonMissing('prometheus');
  if (skip !== undefined) await context.test('Prometheus alerts match the failures', { skip });
  const prometheus = skip === undefined ? ['prometheus'] : [];
  runIsolated(new URL('network-health-main.js', import.meta.url), ...prometheus);
});
