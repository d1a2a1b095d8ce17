/**
 * Tests the summary that `talus join` prints. Operators read its machine count as the number of replicas that
 * the data can have.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { joinSummaryLines } from '../../src/cli/setup/join.js';
import type { AdminNode } from '../../src/rpc/admin/admin-wire.js';

function node(nodeId: number, machine: string, alive = true): AdminNode {
  const ports = { respPort: 1, clusterPort: 2, peerPort: 3, httpPort: 4, managerPort: 0 };
  const defaults = {
    slots: 0,
    draining: false,
    version: '',
    certificateEndsMs: 0,
    respTlsFingerprint: '',
    epoch: 0,
    disconnected: false,
  };
  return {
    nodeId,
    name: `n${nodeId}`,
    host: 'h',
    ...ports,
    ...defaults,
    zone: '',
    machine,
    pid: 1,
    alive,
    leaders: 0,
  };
}

test('machines that are down are listed but not counted', () => {
  const own = node(4, 'd');
  assert.deepEqual(joinSummaryLines([node(1, 'a', false), node(2, 'b'), node(3, 'c'), own], own), [
    'n4 (h) has joined the cluster, which now has 3 live hosts. Data is replicated to it automatically. To check progress, run: npx talus status',
    '  down (not counted)  n1 (1)',
  ]);
});

test('nodes on one machine count once, and nodes without a machine name count separately', () => {
  const own = node(2, 'a');
  assert.deepEqual(joinSummaryLines([node(1, 'a'), own], own), [
    'n2 (h) is running, but no other host is up. To check the cluster, run: npx talus status',
  ]);
  assert.match(joinSummaryLines([node(1, ''), own, node(3, '')], own)[0]!, /3 live hosts/);
});
