/**
 * Tests the invariants that PM must preserve through crashes, lost replies and competing PMs. IDs are never
 * assigned twice, tables are created atomically, and nothing is sent to nodes before it is stored.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL, FIRST_LEVEL } from '../../src/cluster/features.js';
import { pause } from '../../src/runtime/env.js';
import { address, type HarnessNode, type HarnessPm, PmHarness, registrationKey } from './pm-harness.js';
import { rejection } from './rejection.js';

const TABLE_SPEC = { name: 'users', slots: 8, replicas: 3, mode: 'quorum' as const };

async function threeNodes(harness: PmHarness, pm: HarnessPm): Promise<readonly HarnessNode[]> {
  const nodes: HarnessNode[] = [];
  for (const key of ['a', 'b', 'c']) nodes.push(await harness.node(pm, key));
  await harness.clock.pass(50);
  return nodes;
}

test('a registration key always gets the same ID, and different keys get different IDs', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const first = await harness.register(pm, 'a');
  assert.deepEqual(await harness.register(pm, 'a'), first);
  assert.notEqual((await harness.register(pm, 'b')).nodeId, first.nodeId);
  assert.match(first.clusterId, /^[0-9a-f]{32}$/);
});

test('concurrent registrations with one key get the same ID', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const both = await Promise.all([harness.register(pm, 'a'), harness.register(pm, 'a')]);
  assert.deepEqual(both[0], both[1]);
  assert.equal(pm.manager.state().nodes.length, 1);
});

test('if PM crashes before replying to a registration, the next PM returns the stored ID', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  void pm.manager
    .register({ registrationKey: registrationKey('a'), address: address('a', 7000) })
    .catch(() => {});
  await harness.clock.pass(2);
  pm.crash();
  await harness.clock.pass(4000);
  const next = await harness.pm('pm-2:9300');
  const identity = await harness.register(next, 'a');
  assert.equal(next.manager.state().nodes.length, 1);
  assert.equal(identity.nodeId, 1);
  assert.equal((await harness.register(next, 'b')).nodeId, 2);
});

test('a node that changes its address keeps its ID, and the other nodes receive the new address', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const watcher = await harness.node(pm, 'w');
  const before = await harness.register(pm, 'a', 7000);
  const epoch = watcher.topology.epoch;
  assert.deepEqual(await harness.register(pm, 'a', 8000), before);
  assert.ok(watcher.topology.epoch > epoch);
  assert.equal(watcher.topology.nodes.find((node) => node.nodeId === before.nodeId)?.peerPort, 8000);
});

test("a node of another cluster, or with another node's ID, is rejected", async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const { nodeId, clusterId } = await harness.register(pm, 'a');
  const register = (key: string, id: number, cluster: string) =>
    pm.manager.register({
      registrationKey: registrationKey(key),
      nodeId: id,
      clusterId: cluster,
      address: address(key, 1),
    });
  await assert.rejects(
    register('a', nodeId, 'elsewhere'),
    rejection('FAILED_PRECONDITION', /belongs to cluster elsewhere/),
  );
  await assert.rejects(
    register('b', nodeId, clusterId),
    rejection('FAILED_PRECONDITION', /not registered in this cluster/),
  );
  assert.equal(pm.manager.state().nodes.length, 1);
});

test('the cluster has the feature level of its oldest node, also after a downgrade', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const register = (key: string, featureLevel?: number) =>
    harness.clock.settle(
      pm.manager.register({
        registrationKey: registrationKey(key),
        address: address(key, 7000),
        ...(featureLevel && { featureLevel }),
      }),
    );
  await register('a', FEATURE_LEVEL);
  assert.equal(pm.manager.topology?.featureLevel, FEATURE_LEVEL);
  await register('b');
  assert.equal(pm.manager.topology?.featureLevel, FIRST_LEVEL);
  await register('b', FEATURE_LEVEL);
  assert.equal(pm.manager.topology?.featureLevel, FEATURE_LEVEL);
  await register('a', FIRST_LEVEL);
  assert.equal(pm.manager.topology?.featureLevel, FIRST_LEVEL);
});

test('registration keys are never sent to nodes', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const node = await harness.node(pm, 'secret-key');
  assert.ok(!JSON.stringify(node.topology).includes(registrationKey('secret-key')));
});

test('the default table is created with all its groups once the expected nodes are alive', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const first = await harness.node(pm, 'a');
  await harness.node(pm, 'b');
  await harness.clock.pass(3000);
  assert.equal(first.topology.tables.length, 0);
  await harness.node(pm, 'c');
  await harness.clock.pass(3000);
  const [table] = first.topology.tables;
  assert.equal(table?.tableId, 0);
  assert.equal(table?.name, 'default');
  assert.equal(table?.groups.length, 16);
  assert.ok(table?.groups.every((group) => group.birthNodeIds.length === 3));
  assert.equal(new Set(table?.groups.map((group) => group.groupId)).size, 16);
});

test('a crash at any point of table creation leaves the table complete or absent, and no group ID is reused', async () => {
  for (let crashAfterMs = 0; crashAfterMs <= 6; crashAfterMs++) {
    const harness = new PmHarness();
    const pm = await harness.pm();
    const nodes = await threeNodes(harness, pm);
    void pm.manager.createTable(TABLE_SPEC).catch(() => {});
    await harness.clock.pass(crashAfterMs);
    pm.crash();
    const sentTables = nodes.flatMap((node) => node.topologies).flatMap((topology) => topology.tables);
    const sentUsers = sentTables.find((table) => table.name === 'users');
    await harness.clock.pass(4000);
    const next = await harness.pm('pm-2:9300');
    await threeNodes(harness, next);
    await harness.clock.settle(next.manager.createTable(TABLE_SPEC).catch(() => undefined));
    const { tables } = next.manager.state();
    const users = tables.find((table) => table.name === 'users')!;
    assert.equal(users.groups.length, 8);
    if (sentUsers) assert.deepEqual(sentUsers, users, 'the table sent to a node matches the stored one');
    const groupIds = tables.flatMap((table) => table.groups.map((group) => group.groupId));
    assert.equal(new Set(groupIds).size, groupIds.length);
  }
});

test("if the store's reply is lost, PM reads the table back and the call succeeds", async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  await threeNodes(harness, pm);
  pm.store.loseNextReply();
  const state = await harness.clock.settle(pm.manager.createTable(TABLE_SPEC));
  assert.ok(state.tables.some((table) => table.name === 'users'));
});

test("if the store's reply is lost and the next PM writes before the read-back, the outcome is unknown", async () => {
  const harness = new PmHarness();
  const first = await harness.pm('pm-1:9300');
  await threeNodes(harness, first);
  const next = await harness.pm('pm-2:9300');
  const { store } = first;
  const list = store.list.bind(store);
  store.list = (prefix) => pause(store.env, 10_000).then(() => list(prefix));
  store.loseNextReply();
  const rejected = assert.rejects(
    first.manager.createTable(TABLE_SPEC),
    rejection('UNAVAILABLE', /outcome unknown/),
  );
  await harness.clock.pass(100);
  await harness.clock.settle(first.leadership.resign());
  await harness.clock.pass(1000);
  await harness.register(next, 'd');
  await harness.clock.settle(rejected);
  assert.ok(next.manager.state().tables.some(({ name }) => name === TABLE_SPEC.name));
});

test('while the store is unreachable, writes report an unknown outcome and reads and sessions continue', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const [node] = await threeNodes(harness, pm);
  pm.store.setReachable(false);
  const creating = pm.manager.createTable(TABLE_SPEC);
  await assert.rejects(harness.clock.settle(creating), rejection('UNAVAILABLE', /outcome unknown/));
  assert.equal(pm.manager.state().tables[0]?.name, 'default');
  await harness.clock.pass(5000);
  assert.equal(node!.ended, undefined);
  await assert.rejects(
    harness.clock.settle(pm.manager.createTable(TABLE_SPEC)),
    rejection('UNAVAILABLE', /nothing was changed|no node/),
  );
  pm.store.setReachable(true);
  await harness.clock.pass(2000);
  assert.ok(pm.leadership.isLeading);
});

test('a PM that was paused past its lease cannot write, although it still considers itself the leader', async () => {
  const harness = new PmHarness();
  const stale = await harness.pm('pm-1:9300');
  const nodes = await threeNodes(harness, stale);
  const fence = stale.leadership.fence()!;
  await harness.clock.settle(stale.leadership.resign());
  const next = await harness.pm('pm-2:9300');
  assert.ok(next.leadership.isLeading);
  const before = next.manager.state();
  stale.leadership.fence = () => fence;
  await assert.rejects(
    harness.clock.settle(stale.manager.createTable(TABLE_SPEC)),
    rejection('UNAVAILABLE', /nothing was changed/),
  );
  await harness.clock.pass(100);
  assert.deepEqual(next.manager.state(), before);
  assert.ok(nodes.every((node) => node.topology.tables.length === 1));
});

test("a follower PM sees the leader's writes and takes over the same cluster", async () => {
  const harness = new PmHarness();
  const one = await harness.pm('pm-1:9300');
  const two = await harness.pm('pm-2:9300');
  assert.equal(two.leadership.otherLeader, 'pm-1:9300');
  const { clusterId } = await harness.register(one, 'a');
  await harness.clock.pass(10);
  assert.equal(two.manager.state().nodes.length, 1);
  await harness.clock.settle(one.leadership.resign());
  await harness.clock.pass(1000);
  assert.ok(two.leadership.isLeading);
  assert.deepEqual(await harness.register(two, 'b'), { clusterId, nodeId: 2 });
});

test('a lagging follower PM does not permanently reject a node that registered in the meantime', async () => {
  const harness = new PmHarness();
  const leading = await harness.pm('pm-1:9300');
  const lagging = await harness.pm('pm-2:9300');
  lagging.store.setReachable(false);
  const identity = await harness.register(leading, 'a');
  const again = { registrationKey: registrationKey('a'), address: address('a', 7000), ...identity };
  await assert.rejects(lagging.manager.register(again), rejection('UNAVAILABLE', /is not the leader/));
  const fromOtherCluster = { ...again, clusterId: 'other' };
  await assert.rejects(lagging.manager.register(fromOtherCluster), rejection('FAILED_PRECONDITION', /other/));
});

test('a newly elected PM that has not read the store yet waits for the nodes before it places a table', async () => {
  const harness = new PmHarness();
  const first = await harness.pm('pm-1:9300');
  await threeNodes(harness, first);
  const next = await harness.pm('pm-2:9300');
  const { store } = next;
  const list = store.list.bind(store);
  store.list = (prefix) => pause(store.env, 500).then(() => list(prefix));
  await harness.clock.settle(first.leadership.resign());
  while (next.leadership.fence() === undefined) await harness.clock.pass(1);
  await harness.node(next, 'a');
  const creating = next.manager.createTable(TABLE_SPEC);
  await harness.clock.pass(1000);
  for (const key of ['b', 'c']) await harness.node(next, key);
  const { tables } = await harness.clock.settle(creating);
  assert.equal(tables.find(({ name }) => name === TABLE_SPEC.name)?.replicas, 3);
});

test('invalid table names and counts are rejected with the expected values', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  await threeNodes(harness, pm);
  const create = (desired: object) =>
    harness.clock.settle(pm.manager.createTable({ ...TABLE_SPEC, ...desired }));
  for (const name of ['', 'Users', '12', '-a', 'a b', 'x'.repeat(65)]) {
    await assert.rejects(create({ name }), rejection('INVALID_ARGUMENT', /^name: /));
  }
  for (const slots of [-1, 16385, 1.5])
    await assert.rejects(create({ slots }), rejection('INVALID_ARGUMENT', /1 to 16384/));
  for (const replicas of [2, 9, -1])
    await assert.rejects(create({ replicas }), rejection('INVALID_ARGUMENT', /1, 3, 5 or 7/));
  await create({});
  await assert.rejects(create({}), rejection('ALREADY_EXISTS', /"users"/));
});

test('a table keeps the mode that it was created with', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const [node] = await threeNodes(harness, pm);
  const create = (desired: object) =>
    harness.clock.settle(pm.manager.createTable({ ...TABLE_SPEC, ...desired }));
  await create({ name: 'quick', mode: 'async' });
  assert.equal(node!.topology.tables.find(({ name }) => name === 'quick')?.mode, 'async');
  await assert.rejects(
    create({ name: 'quick', mode: 'quorum' }),
    rejection('ALREADY_EXISTS', /"quick" already exists in async mode, and a table's mode cannot be changed/),
  );
});

test('a dropped table disappears from the topology, and a recreated one reuses none of its IDs', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const [node] = await threeNodes(harness, pm);
  const before = (await harness.clock.settle(pm.manager.createTable(TABLE_SPEC))).tables.at(-1)!;
  await harness.clock.settle(pm.manager.dropTable('users'));
  assert.ok(node!.topology.tables.every((table) => table.name !== 'users'));
  const after = (await harness.clock.settle(pm.manager.createTable(TABLE_SPEC))).tables.at(-1)!;
  assert.ok(after.tableId > before.tableId);
  const former = new Set(before.groups.map((group) => group.groupId));
  assert.ok(after.groups.every((group) => !former.has(group.groupId)));
  await assert.rejects(
    harness.clock.settle(pm.manager.dropTable('default')),
    rejection('FAILED_PRECONDITION', /default/),
  );
  await assert.rejects(
    harness.clock.settle(pm.manager.dropTable('nobody')),
    rejection('NOT_FOUND', /nobody/),
  );
});

test('a password is stored as its hash only', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  await threeNodes(harness, pm);
  const state = await harness.clock.settle(pm.manager.createTable({ ...TABLE_SPEC, password: 'sesame' }));
  assert.equal(state.tables.at(-1)!.passwordHash, 'hashed:sesame');
});

test("a node's new session ends its old one, and closing the old one has no further effect", async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const older = await harness.node(pm, 'a');
  await harness.node(pm, 'a');
  assert.match(older.ended ?? '', /newer session/);
  pm.manager.closeSession(older);
  assert.ok(pm.manager.nodeRegistry.isAlive(older.nodeId));
});

test('leaders on one node are balanced only after they have been stable for a while', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const nodes = await threeNodes(harness, pm);
  const reportAll = (): void => {
    for (const node of nodes) pm.manager.report(node.reportOf(() => 1));
  };
  for (let second = 0; second < 8; second++) {
    reportAll();
    await harness.clock.pass(1000);
  }
  assert.equal(nodes[0]!.orders.length, 0, 'not settled yet');
  for (let second = 0; second < 6; second++) {
    reportAll();
    await harness.clock.pass(1000);
  }
  const targets = nodes[0]!.orders.map((order) => order.toNodeId);
  assert.equal(targets.length, 10, '16 groups over 3 nodes: 6, 5 and 5');
  assert.equal(targets.filter((target) => target === 2).length, 5);
  assert.equal(nodes[1]!.orders.length + nodes[2]!.orders.length, 0);
});

test('no leader moves to a replica that has stored the log, but is far behind in applying it', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const nodes = await threeNodes(harness, pm);
  for (let second = 0; second < 14; second++) {
    for (const node of nodes) {
      const report = node.reportOf(() => 1);
      const indexes = { lastIndex: 9000, commitIndex: 9000, appliedIndex: node.nodeId === 2 ? 8800 : 9000 };
      pm.manager.report({
        ...report,
        replicas: report.replicas.map((replica) => ({ ...replica, ...indexes })),
      });
    }
    await harness.clock.pass(1000);
  }
  assert.deepEqual(new Set(nodes[0]!.orders.map(({ toNodeId }) => toNodeId)), new Set([3]));
});

for (const [condition, keysOf] of [
  ['has not reached a split', '0-16383'],
  ['waits for its node to apply a split', ''],
] as const) {
  test(`no leader moves to a replica that is a few entries behind and ${condition}`, async () => {
    const harness = new PmHarness();
    const pm = await harness.pm();
    const nodes = await threeNodes(harness, pm);
    for (let second = 0; second < 14; second++) {
      for (const node of nodes) {
        const report = node.reportOf(() => 1);
        const progress = {
          lastIndex: 100,
          commitIndex: 100,
          ...(node.nodeId === 2 ? { appliedIndex: 90, keysOf } : { appliedIndex: 100, keysOf: '0-8191' }),
        };
        pm.manager.report({
          ...report,
          replicas: report.replicas.map((replica) => ({ ...replica, ...progress })),
        });
      }
      await harness.clock.pass(1000);
    }
    assert.deepEqual(new Set(nodes[0]!.orders.map(({ toNodeId }) => toNodeId)), new Set([3]));
  });
}

test('the balancer keeps the leader of diverged replicas, and one that an operator has confirmed', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const nodes = await threeNodes(harness, pm);
  const [, repairable, ...diverged] = nodes[0]!.topology.tables[0]!.groups;
  const mismatches = [repairable!, ...diverged].map((group) => ({
    groupId: group.groupId,
    hasMajority: group === repairable,
    nodeIds: [1, 2, 3],
  }));
  for (let second = 0; second < 14; second++) {
    for (const node of nodes)
      pm.manager.report({ ...node.reportOf(() => 1), ...(node.nodeId === 2 && { mismatches }) });
    if (second === 0) await pm.manager.transferLeader('default', 0, 1);
    await harness.clock.pass(1000);
  }
  const moved = nodes[0]!.orders.map(({ groupId }) => groupId);
  assert.deepEqual(moved, [repairable!.groupId]);
});

for (const fault of ['has not reported', 'was lost with unfinished transactions'])
  test(`a table is not dropped if its leader ${fault}`, async () => {
    const harness = new PmHarness();
    const pm = await harness.pm();
    const node = (await threeNodes(harness, pm))[0]!;
    await harness.clock.settle(pm.manager.createTable({ name: 'orders', mode: 'quorum' }));
    const stale = node.reportOf(() => 1);
    pm.manager.report(stale);
    const dropped = pm.manager.tableDrops.whenResolved('orders', () => pm.manager.dropTable('orders'));
    const rejected = assert.rejects(dropped, /unfinished transactions/);
    const unresolvedTableIds = node.topology.tables.map(({ tableId }) => tableId);
    for (let second = 0; second < 6; second++) {
      await harness.clock.pass(1000);
      if (fault === 'has not reported') pm.manager.report(stale);
      else if (second < 3) pm.manager.report({ ...node.reportOf(() => 1), unresolvedTableIds });
      else pm.manager.closeSession(node);
    }
    await rejected;
  });

test('a preferred leader is the first initial voter, and regains its groups from other leaders', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 3, 'b');
  const nodes = await threeNodes(harness, pm);
  const preferred = nodes[1]!;
  for (const { birthNodeIds } of preferred.topology.tables[0]!.groups)
    assert.equal(birthNodeIds[0], preferred.nodeId);
  const report = async (leader: number, seconds: number): Promise<void> => {
    for (let second = 0; second < seconds; second++) {
      for (const node of nodes) pm.manager.report(node.reportOf(() => leader, leader));
      await harness.clock.pass(1000);
    }
  };
  await report(preferred.nodeId, 14);
  assert.deepEqual(
    nodes.flatMap(({ orders }) => orders),
    [],
    'the preferred node keeps its leaderships',
  );
  await report(3, 14);
  assert.equal(nodes[2]!.orders.length, 16);
  assert.ok(nodes[2]!.orders.every(({ toNodeId }) => toNodeId === preferred.nodeId));
});

test('a table never has more replicas than there are machines', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 6);
  const nodes: HarnessNode[] = [];
  for (const [at, key] of ['a', 'b', 'c', 'd', 'e', 'f'].entries())
    nodes.push(await harness.node(pm, key, 7000, { machine: `m${at % 3}` }));
  await harness.clock.pass(50);
  const { groups } = nodes[0]!.topology.tables[0]!;
  for (const { birthNodeIds } of groups) assert.equal(new Set(birthNodeIds.map((id) => id % 3)).size, 3);
  await harness.clock.settle(pm.manager.createTable({ ...TABLE_SPEC, replicas: 5 }));
  await harness.clock.settle(pm.manager.setReplicas('default', 5));
  for (const { name, replicas, replicasWanted } of pm.manager.state().tables)
    assert.deepEqual([name, replicas, replicasWanted], [name, 3, 5]);
});

test('a leadership transfer is sent to the leader and completes when the reports confirm it', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const nodes = await threeNodes(harness, pm);
  for (const node of nodes) pm.manager.report(node.reportOf(() => 1));
  const transfer = pm.manager.transferLeader('default', 0, 2);
  await harness.clock.pass(200);
  assert.deepEqual(nodes[0]!.orders, [
    { groupId: nodes[0]!.topology.tables[0]!.groups[0]!.groupId, toNodeId: 2 },
  ]);
  for (const node of nodes) pm.manager.report(node.reportOf(() => 2, 2));
  assert.deepEqual(await harness.clock.settle(transfer), { fromNodeId: 1 });
  const late = pm.manager.transferLeader('default', 0, 3);
  for (let second = 0; second < 5; second++) {
    for (const node of nodes) pm.manager.report(node.reportOf(() => 2, 2));
    await harness.clock.pass(999);
  }
  await assert.rejects(harness.clock.settle(late), rejection('DEADLINE_EXCEEDED', /the leader is node 2/));
  await assert.rejects(pm.manager.transferLeader('default', 16, 2), rejection('INVALID_ARGUMENT', /0 to 15/));
});
