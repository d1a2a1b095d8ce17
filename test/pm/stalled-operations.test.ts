/**
 * Every kind of operation is reported when it makes no progress. The nodes here report, but do none of the
 * work.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { desiredMembers, desiredNodeIds } from '../../src/cluster/group-members.js';
import type { GroupInfo, NodeReport } from '../../src/cluster/topology.js';
import type { Manager } from '../../src/pm/manager.js';
import { allGroups } from '../../src/pm/model.js';
import { type HarnessNode, PmHarness } from './pm-harness.js';

async function idleCluster() {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 4);
  const { manager } = pm;
  const nodes: HarnessNode[] = [];
  for (const number of [1, 2, 3, 4])
    nodes.push(await harness.node(pm, `node-${number}`, 7000 + 10 * number, { featureLevel: FEATURE_LEVEL }));
  const initialVoters = (group: GroupInfo) =>
    group.birthNodeIds.map((nodeId) => ({ nodeId, incarnation: 0 }));
  const cluster = {
    manager,
    /** The voters that leaders report. */
    voters: initialVoters as typeof desiredMembers,
    amend: (report: NodeReport): NodeReport => report,
    group: (): GroupInfo => manager.state().tables.find(({ name }) => name === 'orders')!.groups[0]!,
    settle: <T>(request: Promise<T>) => harness.clock.settle(request),
    stalls: () =>
      manager
        .risks()
        .flatMap(({ kind, text }) => (kind === 'stalled' ? [text] : []))
        .join('\n'),
    async pass(seconds: number): Promise<void> {
      for (let second = 0; second < seconds; second++) {
        const leaderOf = (id: number): number =>
          desiredNodeIds(allGroups(manager.state()).find(({ groupId }) => groupId === id)!)[0]!;
        for (const node of nodes) manager.report(cluster.amend(node.reportOf(leaderOf, 1, cluster.voters)));
        await harness.clock.pass(1000);
      }
    },
  };
  await cluster.pass(3);
  await cluster.settle(manager.createTable({ name: 'orders', mode: 'quorum', slots: 2, replicas: 3 }));
  await cluster.pass(3);
  return cluster;
}

const lastMember = (group: GroupInfo): number => desiredNodeIds(group).at(-1)!;
const spareNode = (group: GroupInfo): number =>
  [1, 2, 3, 4].find((id) => !desiredNodeIds(group).includes(id))!;

const REQUESTS: Readonly<Record<string, [(manager: Manager, group: GroupInfo) => Promise<unknown>, RegExp]>> =
  {
    'a split': [({ operations }) => operations.splitSlot('orders', 0), /table orders, slot 0: the split has/],
    'a merge': [
      ({ operations }) => operations.mergeSlot('orders', 0),
      /table orders, slot \d: the merge has/,
    ],
    'a change of the number of slots': [
      ({ operations }) => operations.setSlots('orders', 4),
      /\(resize table orders to 4 slots\) has/,
    ],
    'a move': [
      ({ operations }, group) =>
        operations.move('orders', 0, `id:${lastMember(group)}`, `id:${spareNode(group)}`),
      /\(move slot 0 of table orders .*\) has/,
    ],
    'a drain': [
      ({ operations }, group) => operations.drain(`id:${lastMember(group)}`),
      /\(drain node .*\) has/,
    ],
    'a change of the number of replicas': [
      (manager) => manager.setReplicas('orders', 1),
      /slot 1: the membership change has/,
    ],
  };

for (const [name, [request, expected]] of Object.entries(REQUESTS))
  test(`${name} that no node carries out is reported`, async () => {
    const cluster = await idleCluster();
    await cluster.settle(request(cluster.manager, cluster.group()));
    await cluster.pass(20);
    assert.equal(cluster.stalls(), '');
    await cluster.pass(50);
    assert.match(cluster.stalls(), expected);
    assert.equal(cluster.manager.stalledOperations.count, cluster.stalls().split('\n').length);
  });

test('a rebuild is reported while it is stuck, and no longer once it is done', async () => {
  const cluster = await idleCluster();
  const [{ groupId }, nodeId] = [cluster.group(), lastMember(cluster.group())];
  const corrupt = [{ groupId, incarnation: 0, why: 'a checksum does not match' }];
  cluster.amend = (report) => (report.nodeId === nodeId ? { ...report, damaged: corrupt } : report);
  await cluster.pass(70);
  assert.match(cluster.stalls(), /^table orders, slot 0: the rebuild has made no progress for 6\d s$/);
  cluster.amend = (report) => report;
  cluster.voters = desiredMembers;
  await cluster.pass(2);
  assert.equal(cluster.stalls(), '');
});

test('a snapshot that keeps restarting does not count as progress', async () => {
  const cluster = await idleCluster();
  const group = cluster.group();
  await cluster.settle(REQUESTS['a move']![0](cluster.manager, group));
  let bytes = 0;
  let bytesMax = Number.POSITIVE_INFINITY;
  cluster.amend = (report) => {
    if (report.nodeId !== spareNode(group)) return report;
    const incomingSnapshots = [{ groupId: group.groupId, bytes: ++bytes % bytesMax }];
    const health = {
      unreachablePeers: [],
      blockedManagerNodeIds: [],
      laggingFollowers: [],
      incomingSnapshots,
    };
    return { ...report, health };
  };
  await cluster.pass(100);
  assert.equal(cluster.stalls(), '');
  bytesMax = 20;
  await cluster.pass(65);
  assert.match(cluster.stalls(), /slot 0: the membership change has made no progress/);
});
