/**
 * Each of three machines set up with `talus init` and `talus join` is lost in turn, silently and with its
 * disk, while it is the leader and clients write. Each time a new machine joins with one command and receives
 * all replicas. The test prints how long admin commands were unavailable. Requires root.
 */
import assert from 'node:assert/strict';
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from './machines.js';

test('the cluster survives the loss of each of its three machines in turn', {
  skip: reasonNoNamespaces(false),
}, (context) => {
  const losses = runIsolated('three-machines-main.js', 'each').match(/^host-\d was lost: .*$/gm) ?? [];
  assert.equal(losses.length, 3);
  for (const loss of losses) context.diagnostic(loss);
});
