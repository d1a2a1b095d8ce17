/** /readyz as a balancer sees it: no while every command would be refused, and steady while elections come and go. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Topology } from '../../src/cluster/topology.js';
import { Readiness, type ReadinessDeps } from '../../src/node/replicas/readiness.js';
import { LeaderCache } from '../../src/node/routing/leader-cache.js';
import { TopologyView } from '../../src/node/topology/topology-view.js';
import { VirtualClock } from '../pm/virtual-env.js';

const NO_LEADER_MS = 5000;

/** Node 1 of three, with two slots on the nodes that `members` names. */
function world(members: readonly number[]) {
  const clock = new VirtualClock();
  const { env } = clock.env(1);
  const asked: number[] = [];
  const leaders = new LeaderCache(env, {
    membersOf: () => members,
    queryLeader: (_, groupId, reply) => {
      asked.push(groupId);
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
  const host = {
    stopping: false,
    nodeId: 1,
    placement: { sessionError: '' },
    replicas: { get: () => undefined },
    leaders,
    settings: { router: { noLeaderTimeoutMs: NO_LEADER_MS } },
    view: new TopologyView(topology),
    topology: () => host.view,
    monotonicMs: () => env.monotonicMs(),
    isReachable: () => true,
    members: () => members,
  };
  const readiness = new Readiness(host satisfies ReadinessDeps);
  return { clock, host, leaders, asked, topology, reasons: () => readiness.reasons().join('; ') };
}

test('it says in a line why it is not ready, and what PM has against it', () => {
  const { host, topology, reasons } = world([1, 2, 3]);
  host.placement.sessionError = 'pm:9300: the cluster token is missing or incorrect';
  assert.equal(
    reasons(),
    '2 slots have no leader known to this node: pm:9300: the cluster token is missing or incorrect',
  );
  host.view = new TopologyView({ ...topology, tables: [] });
  assert.equal(reasons(), 'there is no table yet');
  host.view = TopologyView.empty;
  assert.match(reasons(), /^no topology yet: pm:9300: the cluster token/);
  host.nodeId = 0;
  assert.match(reasons(), /^not registered with a placement manager yet: pm:9300: the cluster token/);
  host.stopping = true;
  assert.equal(reasons(), 'the node is shutting down');
});

test('an election is no reason, and neither is a slot that others can not help with; no leader for as long as clients wait is one', async () => {
  const { clock, leaders, reasons } = world([1, 2, 3]);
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

test('a slot that has lost its majority does not keep a node that starts from being ready for ever', async () => {
  const { clock, leaders, reasons } = world([1, 2, 3]);
  leaders.update(1, { nodeId: 2, term: 1 });
  assert.notEqual(reasons(), '');
  await clock.pass(10_001);
  assert.equal(reasons(), '');
});

test('a node without replicas asks for a leader, one group after the other, and is ready when it knows one', async () => {
  const { clock, asked, reasons } = world([2, 3]);
  assert.notEqual(reasons(), '');
  await clock.pass(200);
  assert.notEqual(reasons(), '', 'group 1 has none');
  await clock.pass(200);
  assert.equal(reasons(), '');
  assert.deepEqual([...new Set(asked)], [1, 2]);
  const { length } = asked;
  await clock.pass(1000);
  assert.equal(asked.length, length, 'and asks no more');
});
