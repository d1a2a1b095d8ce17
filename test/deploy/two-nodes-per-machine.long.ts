/**
 * Three machines with two nodes each are set up with three commands, and one machine is then lost while clients
 * write. Each machine is a network namespace. Requires root.
 */
import assert from 'node:assert/strict';
import test from 'node:test';
import { reasonNoNamespaces } from '../../testkit/namespaces.js';
import { runIsolated } from './machines.js';

test('a cluster with two nodes per machine loses no write when it loses a machine', {
  skip: reasonNoNamespaces(false),
}, (context) => {
  const [summary] =
    /^all \d+ acknowledged writes survived$/m.exec(runIsolated('two-nodes-per-machine-main.js')) ?? [];
  assert.ok(summary);
  context.diagnostic(summary);
});
