/**
 * A node is lost: what status says, who gets its replicas, when its entry may go, and what a removed node hears when it comes back.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredMembers, desiredNodeIds } from '../../src/cluster/group-members.js';
import type { GroupInfo, GroupMember } from '../../src/cluster/topology.js';
import { tablesPlacedOn } from '../../src/pm/nodes/removal.js';
import { rejection } from './rejection.js';
import { World, type WorldNode, type WorldPm } from './world.js';

interface Cluster {
  readonly world: World;
  readonly pm: WorldPm;
  readonly nodes: WorldNode[];
}

/** Table default on the first three, which they lead in turn; those after them hold nothing. */
async function clusterOf(names: readonly string[], replaceAfterMs = 0): Promise<Cluster> {
  const world = new World();
  world.replaceAfterMs = replaceAfterMs;
  const pm = await world.pm();
  const nodes: WorldNode[] = [];
  for (const [at, name] of names.entries()) {
    nodes.push(await world.node(pm, name, 7000 + 10 * at));
    if (at === 2) await world.clock.pass(50);
  }
  const cluster = { world, pm, nodes };
  report(cluster);
  return cluster;
}

function groupsOf({ pm }: Cluster): readonly GroupInfo[] {
  return pm.manager.state().tables.flatMap(({ groups }) => groups);
}

/** Those alive, whose first wished member leads. */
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
  const node = nodes.find((one) => one.nodeId === nodeId)!;
  node.end('killed');
  pm.manager.closeSession(node);
}

async function pass(cluster: Cluster, seconds: number): Promise<void> {
  for (let second = 0; second < seconds; second++) {
    report(cluster);
    await cluster.world.clock.pass(1000);
  }
}

function isDesired({ pm }: Cluster, nodeId: number): boolean {
  return tablesPlacedOn(pm.manager.state(), nodeId).length > 0;
}

function risks({ pm }: Cluster): readonly string[] {
  return pm.manager.risks().map(({ text }) => text);
}

test('status says which copies are missing and why, and what no majority means', async () => {
  const cluster = await clusterOf(['a', 'b', 'c']);
  assert.deepEqual(risks(cluster), []);
  kill(cluster, 2);
  report(cluster);
  assert.deepEqual(risks(cluster), [
    'table default, slots 0-15: 2 of 3 copies, b (2) is down; the next loss stops them',
  ]);
  kill(cluster, 3);
  kill(cluster, 1);
  const away = 'a (1) is down, b (2) is down, c (3) is down';
  assert.deepEqual(risks(cluster), [
    `table default, slots 0-15: no leader, 0 of 3 copies are no majority, ${away}`,
  ]);
});

test('a new cluster says how many nodes it waits for', async () => {
  const world = new World();
  const pm = await world.pm();
  const node = await world.node(pm, 'a');
  const text = 'table default is made when enough nodes are here: 1 of 3 (bootstrap-nodes)';
  assert.equal(node.notice, text, 'the node is told, for its /readyz');
  assert.deepEqual(
    pm.manager.risks().map(({ kind, text }) => [kind, text]),
    [['no-table', text]],
  );
  for (const name of ['b', 'c']) await world.node(pm, name);
  await world.clock.pass(1100);
  assert.equal(node.notice, '');
});

test('a node is removed only when it is down and no slot counts on it any more', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd']);
  const { world, pm } = cluster;
  const { nodeChanges } = pm.manager;
  await assert.rejects(
    world.clock.settle(nodeChanges.remove('b')),
    rejection('FAILED_PRECONDITION', /lives/),
  );
  kill(cluster, 2);
  report(cluster);
  await assert.rejects(
    world.clock.settle(nodeChanges.remove('b')),
    rejection('FAILED_PRECONDITION', /16 slots count on node 2 \(b\).*default\/0, .*talus node replace b/),
  );
  const before = groupsOf(cluster);
  assert.equal((await world.clock.settle(nodeChanges.replace('b', ''))).slots, 16);
  report(cluster, (group) => desiredMembers(before.find(({ groupId }) => groupId === group.groupId)!));
  await assert.rejects(
    world.clock.settle(nodeChanges.remove('2')),
    rejection('FAILED_PRECONDITION', /16 slots would lose a replica/),
  );
  report(cluster);
  assert.equal((await world.clock.settle(nodeChanges.remove('b'))).nodeId, 2);
  assert.deepEqual(cluster.nodes[0]!.topology.removedNodeIds, [2]);
  assert.deepEqual(risks(cluster), []);
  await assert.rejects(
    world.clock.settle(nodeChanges.remove('b')),
    rejection('NOT_FOUND', /has already been removed/),
  );
});

test('a living node is not removed because it has not found the new PM yet', async () => {
  const { world, pm } = await clusterOf(['a', 'b', 'c', 'd']);
  await world.clock.settle(pm.leadership.resign());
  const next = await world.pm('pm-2:9300');
  const nodes: WorldNode[] = [];
  for (const [at, name] of ['a', 'b', 'c'].entries())
    nodes.push(await world.node(next, name, 7000 + 10 * at));
  report({ world, pm: next, nodes });
  const rejected = assert.rejects(
    next.manager.nodeChanges.remove('d'),
    rejection('FAILED_PRECONDITION', /lives/),
  );
  await world.clock.pass(500);
  nodes.push(await world.node(next, 'd', 7030));
  report({ world, pm: next, nodes });
  await world.clock.settle(rejected);
});

test('a removed node that comes back is refused for good, also by the next PM; its address is free', async () => {
  const { world, pm, ...rest } = await clusterOf(['a', 'b', 'c', 'd']);
  const cluster = { world, pm, ...rest };
  kill(cluster, 2);
  await world.clock.settle(pm.manager.nodeChanges.replace('b', 'd'));
  report(cluster);
  await world.clock.settle(pm.manager.nodeChanges.remove('b'));
  await assert.rejects(
    world.register(pm, 'b', 7010),
    rejection('DATA_LOSS', /node 2 \(b\) was removed .* empty data-dir/),
  );
  pm.crash();
  await world.clock.pass(8000);
  const next = await world.pm('pm-2:9300');
  await assert.rejects(world.register(next, 'b', 7010), rejection('DATA_LOSS', /was removed/));
  assert.equal((await world.register(next, 'fresh', 7010)).nodeId, 5);
});

test('replicas go where they can: to the node that is named, else to others; each newcomer is a new member', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd', 'e']);
  const { world, pm } = cluster;
  kill(cluster, 2);
  await world.clock.settle(pm.manager.nodeChanges.replace('b', 'd'));
  for (const group of groupsOf(cluster)) {
    assert.deepEqual([...desiredNodeIds(group)].sort(), [1, 3, 4]);
    assert.equal(desiredMembers(group).find(({ nodeId }) => nodeId === 4)!.incarnation, 1);
  }
  await world.clock.settle(pm.manager.nodeChanges.replace('3', 'd'));
  assert.ok(groupsOf(cluster).every((group) => [...desiredNodeIds(group)].sort().join() === '1,4,5'));
  await assert.rejects(
    world.clock.settle(pm.manager.nodeChanges.replace('a', 'b')),
    rejection('FAILED_PRECONDITION', /b\) is down/),
  );
});

test('without another node there is no place, and nothing is changed', async () => {
  const cluster = await clusterOf(['a', 'b', 'c']);
  kill(cluster, 2);
  const { epoch } = cluster.pm.manager.state().cluster;
  await assert.rejects(
    cluster.world.clock.settle(cluster.pm.manager.nodeChanges.replace('b', '')),
    rejection('FAILED_PRECONDITION', /no live node can take over the replica from node 2/),
  );
  assert.equal(cluster.pm.manager.state().cluster.epoch, epoch);
});

test('of two nodes of one name the lost one is replaced by the one that lives', async () => {
  const cluster = await clusterOf(['a', 'b', 'c']);
  const { world, pm } = cluster;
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
  const { nodeId, clusterId } = await world.clock.settle(
    pm.manager.register({ registrationKey, address: again }),
  );
  const session = Object.assign(Object.create(cluster.nodes[0]!), {
    nodeId,
    topologies: [],
    ended: undefined,
  });
  pm.manager.openSession(session, clusterId, registrationKey);
  const done = await world.clock.settle(pm.manager.nodeChanges.replace('b', 'b'));
  assert.equal(done.node.nodeId, 2);
  assert.ok(groupsOf(cluster).every((group) => desiredNodeIds(group).includes(nodeId)));
  kill(cluster, 3);
  assert.throws(
    () => pm.manager.nodeChanges.findNode('x', 'alive'),
    rejection('NOT_FOUND', /there are a \(1\), b \(2\)/),
  );
});

test('a node that stays away has its replicas made anew by itself, but not while several are away', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd', 'e'], 60_000);
  kill(cluster, 2);
  await pass(cluster, 50);
  assert.ok(isDesired(cluster, 2), 'it may come back');
  kill(cluster, 3);
  await pass(cluster, 70);
  assert.ok(isDesired(cluster, 2) && isDesired(cluster, 3), 'two at once look like a network that is cut');
  await assert.rejects(
    cluster.world.clock.settle(cluster.pm.manager.nodeChanges.replace('c', '')),
    rejection('FAILED_PRECONDITION', /1 of 3 copies: start b or c again, .* talus slot recover default/),
  );
  cluster.nodes.push(await cluster.world.node(cluster.pm, 'c', 7020));
  await pass(cluster, 5);
  assert.ok(!isDesired(cluster, 2));
});

test('after a long outage the last node to boot is not taken for lost', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd'], 60_000);
  kill(cluster, 2);
  await pass(cluster, 2);
  kill(cluster, 3);
  await pass(cluster, 70);
  cluster.nodes.push(await cluster.world.node(cluster.pm, 'c', 7020));
  await pass(cluster, 50);
  assert.ok(isDesired(cluster, 2));
  await pass(cluster, 15);
  assert.ok(!isDesired(cluster, 2));
});

test('a table without a machine to spare does not hold up the repair of later ones', async () => {
  const cluster = await clusterOf(['a', 'b', 'c', 'd', 'e'], 10_000);
  const { world, pm } = cluster;
  await world.clock.settle(
    pm.manager.createTable({ name: 'everywhere', slots: 1, replicas: 5, mode: 'quorum' }),
  );
  await world.clock.settle(pm.manager.createTable({ name: 'later', slots: 5, replicas: 3, mode: 'quorum' }));
  const tablesOn = (nodeId: number): readonly string[] =>
    tablesPlacedOn(pm.manager.state(), nodeId).map(({ name }) => name);
  assert.deepEqual(tablesOn(2), ['default', 'everywhere', 'later']);
  kill(cluster, 2);
  await pass(cluster, 20);
  assert.deepEqual(tablesOn(2), ['everywhere']);
});

test('a node that is started again without its disk gets the copies of the lost one at once; another at its address does not', async () => {
  for (const [name, isReplaced] of [
    ['b', true],
    ['other', false],
  ] as const) {
    const cluster = await clusterOf(['a', 'b', 'c'], 600_000);
    kill(cluster, 2);
    cluster.nodes.push(await cluster.world.node(cluster.pm, 'empty', 7010, { name }));
    for (let second = 0; second < 5; second++) {
      report(cluster);
      await cluster.world.clock.pass(1000);
    }
    assert.equal(
      groupsOf(cluster).every((group) => desiredNodeIds(group).includes(4)),
      isReplaced,
      name,
    );
  }
});
