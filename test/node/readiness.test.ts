/** Tests the reasons that a node gives for not being ready, in /readyz and in its log. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Topology } from '../../src/cluster/topology.js';
import { Readiness, type ReadinessDeps } from '../../src/node/replicas/readiness.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';

const ports = { respPort: 1, clusterPort: 2, httpPort: 3 };
const nodes = [1, 2, 3].map((nodeId) => ({
  ...{ nodeId, name: `node-${nodeId}`, host: 'h', peerPort: 9420 + nodeId, zone: '' },
  ...ports,
}));
const groups = [1, 2].map((groupId) => ({ groupId, birthNodeIds: [1, 2, 3] }));
const table = { tableId: 0, name: 'default', slots: 2, replicas: 3, mode: 'quorum', groups } as const;

function createDeps(
  tables: Topology['tables'],
  reachable: readonly number[],
  led: readonly number[],
): ReadinessDeps {
  const view = new TopologyView({ clusterId: 'c', epoch: 1, nodes, tables });
  return {
    ...{ stopping: false, nodeId: 1, replicas: { get: () => undefined }, topology: () => view },
    leaders: {
      get: (groupId) => (led.includes(groupId) ? { nodeId: 2, term: 1 } : undefined),
      whenKnown: () => {},
      stopWaiting: () => {},
    },
    placement: undefined,
    settings: { router: { noLeaderTimeoutMs: 5000 } },
    monotonicMs: () => 0,
    isReachable: (nodeId) => reachable.includes(nodeId),
    members: () => [1, 2, 3],
  };
}

test("a new cluster without a table reports PM's notice", () => {
  const readiness = new Readiness(createDeps([], [2], []));
  assert.deepEqual(readiness.reasons(), ['no table has been created yet']);
  readiness.setNotice('1 of 3 nodes are here');
  assert.deepEqual(readiness.reasons(), ['no table has been created yet: 1 of 3 nodes are here']);
});

test('leaderless slots are reported with the nodes that are unreachable', () => {
  const readiness = new Readiness(createDeps([table], [], []));
  const reason =
    '2 slots have no leader known to this node; unreachable nodes: node-2 (h:9422), node-3 (h:9423)';
  assert.deepEqual(readiness.reasons(), [reason]);
  assert.equal(readiness.waitReason(), reason);
});

test('a node that serves some slots is ready, and still reports the leaderless ones', () => {
  const host = { ...createDeps([table], [2], [1, 2]) };
  const readiness = new Readiness(host);
  assert.deepEqual(readiness.reasons(), []);
  assert.equal(readiness.waitReason(), '');
  Object.assign(host, createDeps([table], [2], [1]));
  assert.deepEqual(readiness.reasons(), []);
  assert.match(readiness.waitReason(), /^1 slot has no leader .*unreachable nodes: node-3/);
});
