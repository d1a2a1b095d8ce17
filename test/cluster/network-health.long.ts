/**
 * The matrix of network failures (network-faults.ts) on a cluster made by `talus init` and `talus join`, in network namespaces with nftables.
 * Needs root. Where micromamba is installed, Prometheus evaluates the shipped alerts as well.
 */
import { test } from 'node:test';
import { condaProgram, reasonNoConda } from '../../testkit/conda.js';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runApart } from '../deploy/machines.js';

test('health signals match every network failure and recovery', {
  skip: reasonNoNamespaces(),
}, async (context) => {
  const skip = reasonNoConda();
  if (skip !== undefined) await context.test('the alerts', { skip });
  const prometheus = skip === undefined ? [condaProgram('prometheus', 'prometheus')] : [];
  runApart(new URL('network-health-main.js', import.meta.url), ...prometheus);
});
