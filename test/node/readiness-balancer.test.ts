/**
 * Tests /readyz as a load balancer sees it. A node is not ready while it would reject every command, and
 * stays ready during elections.
 */

import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Topology } from '../../src/cluster/topology.js';
import type { NodeSlot } from '../../src/node/node-slot.js';
import { Readiness, type ReadinessDeps } from '../../src/node/replicas/readiness.js';
import { LeaderCache } from '../../src/node/routing/leader-cache.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { VirtualClock } from '../pm/virtual-env.js';

const NO_LEADER_MS = 5000;

/** Sets up node 1 of three, with two slots whose replicas are on `members`. */
function createHarness(members: readonly number[]) {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const queriedGroups: number[] = [];
  const leaders = new LeaderCache(env, {
    membersOf: () => members,
    queryLeader: (_, groupId, reply) => {
      queriedGroups.push(groupId);
      if (groupId === 2) reply({ nodeId: 2, term: 1 });
    },
  });
  const node = { zone: '', host: 'h', peerPort: 1, respPort: 1, clusterPort: 1, httpPort: 1 };
  const topology: Topology = {
    clusterId: 'c',
    epoch: 1,
    nodes: [1, 2, 3].map((nodeId) => ({ ...node, nodeId, name: `node-${nodeId}` })),
    tables: [
      {
        tableId: 0,
        name: 'default',
        slots: 2,
        replicas: members.length,
        mode: 'quorum',
        groups: [1, 2].map((groupId) => ({ groupId, birthNodeIds: members })),
      },
    ],
  };
  const replica = { descriptor: { memberId: 1 } } as NodeSlot;
  const host = {
    stopping: false,
    nodeId: 1,
    placement: { sessionError: '' },
    replicas: { get: () => (members.includes(1) ? replica : undefined) },
    leaders,
    settings: { router: { noLeaderTimeoutMs: NO_LEADER_MS } },
    view: new TopologyView(topology),
    topology: () => host.view,
    monotonicMs: () => env.monotonicMs(),
    isReachable: () => true,
    members: () => members,
  };
  const readiness = new Readiness(host satisfies ReadinessDeps);
  return { clock, host, leaders, queriedGroups, topology, reasons: () => readiness.reasons().join('; ') };
}

test('reports in one line why the node is not ready, including the error from PM', () => {
  const { host, topology, reasons } = createHarness([1, 2, 3]);
  host.placement.sessionError = 'pm:9300: the cluster token is missing or incorrect';
  assert.equal(
    reasons(),
    '2 slots have no leader known to this node: pm:9300: the cluster token is missing or incorrect',
  );
  host.view = new TopologyView({ ...topology, tables: [] });
  assert.equal(reasons(), 'no table has been created yet');
  host.view = TopologyView.empty;
  assert.match(reasons(), /^no topology received yet: pm:9300: the cluster token/);
  host.nodeId = 0;
  assert.match(reasons(), /^not registered with a placement manager yet: pm:9300: the cluster token/);
  host.stopping = true;
  assert.equal(reasons(), 'the node is shutting down');
});

test('a node stays ready during an election or with one leaderless slot, but not if all slots stay leaderless past the timeout', async () => {
  const { clock, leaders, reasons } = createHarness([1, 2, 3]);
  leaders.update(1, { nodeId: 2, term: 1 });
  assert.equal(reasons(), '1 slot has no leader known to this node');
  leaders.update(2, { nodeId: 3, term: 1 });
  assert.equal(reasons(), '');
  leaders.update(1, { nodeId: 0, term: 2 });
  await clock.pass(10 * NO_LEADER_MS);
  assert.equal(reasons(), '', 'one slot without a leader');
  leaders.update(2, { nodeId: 0, term: 2 });
  assert.equal(reasons(), '', 'an election');
  await clock.pass(NO_LEADER_MS - 1);
  assert.equal(reasons(), '');
  await clock.pass(2);
  assert.equal(reasons(), '2 slots have no leader known to this node');
  leaders.update(2, { nodeId: 3, term: 3 });
  assert.equal(reasons(), '');
});

test('a node whose replicas are all quarantined asks other nodes for a leader', async () => {
  const { clock, host, leaders, queriedGroups, reasons } = createHarness([1, 2, 3]);
  for (const groupId of [1, 2]) leaders.update(groupId, { nodeId: 2, term: 1 });
  assert.equal(reasons(), '');
  for (const groupId of [1, 2]) leaders.update(groupId, { nodeId: 0, term: 2 });
  reasons();
  await clock.pass(1);
  assert.equal(queriedGroups.length, 0);
  host.replicas.get = () => undefined;
  reasons();
  await clock.pass(1);
  assert.ok(queriedGroups.length > 0);
});

test('a slot without a quorum does not keep a starting node unready forever', async () => {
  const { clock, leaders, reasons } = createHarness([1, 2, 3]);
  leaders.update(1, { nodeId: 2, term: 1 });
  assert.notEqual(reasons(), '');
  await clock.pass(10_001);
  assert.equal(reasons(), '');
});

test('a node without replicas queries groups for their leader, and is ready once it knows one', async () => {
  const { clock, queriedGroups, reasons } = createHarness([2, 3]);
  assert.notEqual(reasons(), '');
  await clock.pass(200);
  assert.notEqual(reasons(), '', 'group 1 has no leader');
  await clock.pass(200);
  assert.equal(reasons(), '');
  assert.deepEqual([...new Set(queriedGroups)], [1, 2]);
  const { length } = queriedGroups;
  await clock.pass(1000);
  assert.equal(queriedGroups.length, length, 'the queries stop');
});
