/**
 * Tests the loss of a node: what status reports, which nodes get its replicas, when it can be removed, and
 * how a removed node is rejected if it returns.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredMembers, desiredNodeIds } from '../../src/cluster/group-members.js';
import type { GroupInfo, GroupMember } from '../../src/cluster/topology.js';
import { tablesPlacedOn } from '../../src/pm/nodes/removal.js';
import { type HarnessNode, type HarnessPm, PmHarness } from './pm-harness.js';
import { rejection } from './rejection.js';

interface Cluster {
  readonly harness: PmHarness;
  readonly pm: HarnessPm;
  readonly nodes: HarnessNode[];
}

/** Starts a cluster with the default table on the first three nodes. Any further nodes are empty. */
async function clusterOf(names: readonly string[], replaceAfterMs = 0): Promise<Cluster> {
  const harness = new PmHarness();
  harness.replaceAfterMs = replaceAfterMs;
  const pm = await harness.pm();
  const nodes: HarnessNode[] = [];
  for (const [at, name] of names.entries()) {
    nodes.push(await harness.node(pm, name, 7000 + 10 * at));
    if (at === 2) await harness.clock.pass(50);
  }
  const cluster = { harness, pm, nodes };
  report(cluster);
  return cluster;
}

function groupsOf({ pm }: Cluster): readonly GroupInfo[] {
  return pm.manager.state().tables.flatMap(({ groups }) => groups);
}

/** Sends a report from every live node. Each group is led by its first live desired member. */
function report(
  cluster: Cluster,
  votersOf: (group: GroupInfo) => readonly GroupMember[] = desiredMembers,
): void {
  const { pm, nodes } = cluster;
  const alive = nodes.filter((node) => node.ended === undefined);
  const leaders = new Map(
    groupsOf(cluster).map((group) => {
      const leader = desiredNodeIds(group).find((nodeId) => alive.some((node) => node.nodeId === nodeId));
      return [group.groupId, leader ?? 0];
    }),
  );
  for (const node of alive) pm.manager.report(node.reportOf((groupId) => leaders.get(groupId)!, 2, votersOf));
}

function kill({ pm, nodes }: Cluster, nodeId: number): void {
  const node = nodes.find((candidate) => candidate.nodeId === nodeId)!;
  node.end('killed');
  pm.manager.closeSession(node);
}

async function pass(cluster: Cluster, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    report(cluster);
    await cluster.harness.clock.pass(1000);
  }
}

function isDesired({ pm }: Cluster, nodeId: number): boolean {
  return tablesPlacedOn(pm.manager.state(), nodeId).length > 0;
}

function risks({ pm }: Cluster): readonly string[] {
  return pm.manager.risks().map(({ text }) => text);
}

test('status reports which replicas are missing and why, and reports a loss of quorum', async () => {
  const cluster = await clusterOf(['a', 'b', 'c']);
  assert.deepEqual(risks(cluster), []);
  kill(cluster, 2);
  report(cluster);
  assert.deepEqual(risks(cluster), [
    'table default, slots 0-15: 2 of 3 replicas healthy: b (2) is down; one more failure will cause a loss of quorum',
  ]);
  kill(cluster, 3);
  kill(cluster, 1);
  const downNodes = 'a (1) is down, b (2) is down, c (3) is down';
  assert.deepEqual(risks(cluster), [
    `table default, slots 0-15: no leader, quorum lost (0 of 3 replicas available): ${downNodes}`,
  ]);
});

test('a new cluster reports how many nodes it is waiting for', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const node = await harness.node(pm, 'a');
  const text =
    'the default table will be created when enough nodes have joined: 1 of 3 so far (see bootstrap-nodes)';
  assert.equal(node.notice, text, 'the node is notified, for its /readyz');
  assert.deepEqual(
    pm.manager.risks().map(({ kind, text }) => [kind, text]),
    [['no-table', text]],
  );
  for (const name of ['b', 'c']) await harness.node(pm, name);
  await harness.clock.pass(1100);
  assert.equal(node.notice, '');
});

test('a node can be removed only when it is down and no slot depends on it', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd']);
  const { harness, pm } = cluster;
  const { nodeChanges } = pm.manager;
  await assert.rejects(
    harness.clock.settle(nodeChanges.remove('b')),
    rejection('FAILED_PRECONDITION', /is still running/),
  );
  kill(cluster, 2);
  report(cluster);
  await assert.rejects(
    harness.clock.settle(nodeChanges.remove('b')),
    rejection(
      'FAILED_PRECONDITION',
      /cannot remove node 2 \(b\): 16 slots would lose a replica.*default\/0, .*talus node replace b/,
    ),
  );
  const before = groupsOf(cluster);
  assert.equal((await harness.clock.settle(nodeChanges.replace('b', ''))).slots, 16);
  report(cluster, (group) => desiredMembers(before.find(({ groupId }) => groupId === group.groupId)!));
  await assert.rejects(
    harness.clock.settle(nodeChanges.remove('2')),
    rejection('FAILED_PRECONDITION', /16 slots would lose a replica/),
  );
  report(cluster);
  assert.equal((await harness.clock.settle(nodeChanges.remove('b'))).nodeId, 2);
  assert.deepEqual(cluster.nodes[0]!.topology.removedNodeIds, [2]);
  assert.deepEqual(risks(cluster), []);
  await assert.rejects(
    harness.clock.settle(nodeChanges.remove('b')),
    rejection('NOT_FOUND', /has already been removed/),
  );
});

test('a live node cannot be removed just because it has not reached the new PM yet', async () => {
  const { harness, pm } = await clusterOf(['a', 'b', 'c', 'd']);
  await harness.clock.settle(pm.leadership.resign());
  const next = await harness.pm('pm-2:9300');
  const nodes: HarnessNode[] = [];
  for (const [at, name] of ['a', 'b', 'c'].entries())
    nodes.push(await harness.node(next, name, 7000 + 10 * at));
  report({ harness, pm: next, nodes });
  const rejected = assert.rejects(
    next.manager.nodeChanges.remove('d'),
    rejection('FAILED_PRECONDITION', /is still running/),
  );
  await harness.clock.pass(500);
  nodes.push(await harness.node(next, 'd', 7030));
  report({ harness, pm: next, nodes });
  await harness.clock.settle(rejected);
});

test('a removed node is rejected permanently, also by the next PM, and its address can be reused', async () => {
  const { harness, pm, ...rest } = await clusterOf(['a', 'b', 'c', 'd']);
  const cluster = { harness, pm, ...rest };
  kill(cluster, 2);
  await harness.clock.settle(pm.manager.nodeChanges.replace('b', 'd'));
  report(cluster);
  await harness.clock.settle(pm.manager.nodeChanges.remove('b'));
  await assert.rejects(
    harness.register(pm, 'b', 7010),
    rejection('DATA_LOSS', /node 2 \(b\) was removed .* empty data-dir/),
  );
  pm.crash();
  await harness.clock.pass(8000);
  const next = await harness.pm('pm-2:9300');
  await assert.rejects(harness.register(next, 'b', 7010), rejection('DATA_LOSS', /was removed/));
  assert.equal((await harness.register(next, 'fresh', 7010)).nodeId, 5);
});

test('replacement replicas go to the named node if possible, otherwise to others, and each is a new member', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd', 'e']);
  const { harness, pm } = cluster;
  kill(cluster, 2);
  await harness.clock.settle(pm.manager.nodeChanges.replace('b', 'd'));
  for (const group of groupsOf(cluster)) {
    assert.deepEqual([...desiredNodeIds(group)].sort(), [1, 3, 4]);
    assert.equal(desiredMembers(group).find(({ nodeId }) => nodeId === 4)!.incarnation, 1);
  }
  await harness.clock.settle(pm.manager.nodeChanges.replace('3', 'd'));
  assert.ok(groupsOf(cluster).every((group) => [...desiredNodeIds(group)].sort().join() === '1,4,5'));
  await assert.rejects(
    harness.clock.settle(pm.manager.nodeChanges.replace('a', 'b')),
    rejection('FAILED_PRECONDITION', /b\) is down/),
  );
});

test('replacement fails and changes nothing if there is no other node', async () => {
  const cluster = await clusterOf(['a', 'b', 'c']);
  kill(cluster, 2);
  const { epoch } = cluster.pm.manager.state().cluster;
  await assert.rejects(
    cluster.harness.clock.settle(cluster.pm.manager.nodeChanges.replace('b', '')),
    rejection('FAILED_PRECONDITION', /cannot move the replica of .* off node 2: all other live nodes/),
  );
  assert.equal(cluster.pm.manager.state().cluster.epoch, epoch);
});

test('if two nodes share a name, the lost one is replaced by the live one', async () => {
  const cluster = await clusterOf(['a', 'b', 'c']);
  const { harness, pm } = cluster;
  kill(cluster, 2);
  const again = {
    name: 'b',
    host: '127.0.0.1',
    peerPort: 7010,
    respPort: 1,
    clusterPort: 2,
    httpPort: 3,
    zone: '',
  };
  const registrationKey = 'b after its loss.';
  const { nodeId, clusterId } = await harness.clock.settle(
    pm.manager.register({ registrationKey, address: again }),
  );
  const session = Object.assign(Object.create(cluster.nodes[0]!), {
    nodeId,
    topologies: [],
    ended: undefined,
  });
  pm.manager.openSession(session, clusterId, registrationKey);
  const done = await harness.clock.settle(pm.manager.nodeChanges.replace('b', 'b'));
  assert.equal(done.node.nodeId, 2);
  assert.ok(groupsOf(cluster).every((group) => desiredNodeIds(group).includes(nodeId)));
  kill(cluster, 3);
  assert.throws(
    () => pm.manager.nodeChanges.findNode('x', 'alive'),
    rejection('NOT_FOUND', /known nodes: a \(1\), b \(2\)/),
  );
});

test('a node that stays down is replaced automatically, but not while several nodes are down', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd', 'e'], 60_000);
  kill(cluster, 2);
  await pass(cluster, 50);
  assert.ok(isDesired(cluster, 2), 'it may come back');
  kill(cluster, 3);
  await pass(cluster, 70);
  assert.ok(
    isDesired(cluster, 2) && isDesired(cluster, 3),
    'two simultaneous failures look like a network partition',
  );
  await assert.rejects(
    cluster.harness.clock.settle(cluster.pm.manager.nodeChanges.replace('c', '')),
    rejection(
      'FAILED_PRECONDITION',
      /1 of 3 replicas available\): restart b or c; .* talus slot recover default/,
    ),
  );
  cluster.nodes.push(await cluster.harness.node(cluster.pm, 'c', 7020));
  await pass(cluster, 5);
  assert.ok(!isDesired(cluster, 2));
});

test('all nodes of a lost machine are replaced automatically, each after its own timeout', async () => {
  const cluster = await clusterOf(['a', 'b', 'c'], 60_000);
  const { harness, pm } = cluster;
  for (const [at, name] of ['d', 'd.2'].entries())
    cluster.nodes.push(await harness.node(pm, name, 7100 + 10 * at, { machine: 'd' }));
  report(cluster);
  await harness.clock.settle(
    pm.manager.createTable({ name: 'wide', slots: 10, replicas: 3, mode: 'quorum' }),
  );
  const remaining = () => [4, 5].filter((nodeId) => tablesPlacedOn(pm.manager.state(), nodeId).length > 0);
  kill(cluster, 5);
  await pass(cluster, 20);
  kill(cluster, 4);
  await pass(cluster, 30);
  assert.deepEqual(remaining(), [4, 5]);
  await pass(cluster, 20);
  assert.deepEqual(remaining(), [4]);
  await pass(cluster, 20);
  assert.deepEqual(remaining(), []);
  await harness.clock.settle(pm.manager.nodeChanges.remove('id:4'));
  await assert.rejects(
    harness.clock.settle(pm.manager.nodeChanges.remove('id:4')),
    rejection('NOT_FOUND', /^node 4 \(d\) has already been removed$/),
  );
});

test('after a long outage, the last node to boot is not considered lost', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd'], 60_000);
  kill(cluster, 2);
  await pass(cluster, 2);
  kill(cluster, 3);
  await pass(cluster, 70);
  cluster.nodes.push(await cluster.harness.node(cluster.pm, 'c', 7020));
  await pass(cluster, 50);
  assert.ok(isDesired(cluster, 2));
  await pass(cluster, 15);
  assert.ok(!isDesired(cluster, 2));
});

test('a table without a spare machine does not delay the repair of later tables', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd', 'e'], 10_000);
  const { harness, pm } = cluster;
  await harness.clock.settle(
    pm.manager.createTable({ name: 'everywhere', slots: 1, replicas: 5, mode: 'quorum' }),
  );
  await harness.clock.settle(
    pm.manager.createTable({ name: 'later', slots: 5, replicas: 3, mode: 'quorum' }),
  );
  const tablesOn = (nodeId: number): readonly string[] =>
    tablesPlacedOn(pm.manager.state(), nodeId).map(({ name }) => name);
  assert.deepEqual(tablesOn(2), ['default', 'everywhere', 'later']);
  kill(cluster, 2);
  await pass(cluster, 20);
  assert.deepEqual(tablesOn(2), ['everywhere']);
});

test('a node that restarts with an empty disk gets its old replicas at once, but a different node at its address does not', async () => {
  for (const [name, isReplaced] of [
    ['b', true],
    ['other', false],
  ] as const) {
    const cluster = await clusterOf(['a', 'b', 'c'], 600_000);
    kill(cluster, 2);
    cluster.nodes.push(await cluster.harness.node(cluster.pm, 'empty', 7010, { name }));
    for (let second = 0; second < 5; second++) {
      report(cluster);
      await cluster.harness.clock.pass(1000);
    }
    assert.equal(
      groupsOf(cluster).every((group) => desiredNodeIds(group).includes(4)),
      isReplaced,
      name,
    );
  }
});
