/**
 * Tests changes of a table's replica count. The desired members are stored before any node learns of them,
 * and member identities are never reused. Also checks what PM avoids while a membership change is in
 * progress.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredMembers } from '../../src/cluster/group-members.js';
import type { GroupInfo, GroupMember } from '../../src/cluster/topology.js';
import { type HarnessNode, type HarnessPm, PmHarness } from './pm-harness.js';
import { rejection } from './rejection.js';

async function fiveNodes(harness: PmHarness, pm: HarnessPm): Promise<readonly HarnessNode[]> {
  const nodes: HarnessNode[] = [];
  for (const key of ['a', 'b', 'c', 'd', 'e']) nodes.push(await harness.node(pm, key));
  await harness.clock.pass(50);
  return nodes;
}

function groupsOf(pm: HarnessPm): readonly GroupInfo[] {
  return pm.manager.state().tables.find(({ name }) => name === 'default')!.groups;
}

/** Sends a report from every node, with `votersOf` as the voters of each group. */
function reportAll(
  pm: HarnessPm,
  nodes: readonly HarnessNode[],
  votersOf: (group: GroupInfo) => readonly GroupMember[] = desiredMembers,
): void {
  for (const node of nodes) pm.manager.report(node.reportOf((groupId) => leaderOf(pm, groupId), 1, votersOf));
}

function leaderOf(pm: HarnessPm, groupId: number): number {
  return groupsOf(pm).find((group) => group.groupId === groupId)!.birthNodeIds[0]!;
}

function sameMember(a: GroupMember, b: GroupMember): boolean {
  return a.nodeId === b.nodeId && a.incarnation === b.incarnation;
}

test('raising the replica count keeps existing members, adds new incarnations, and sends nodes the stored table', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 5);
  const nodes = await fiveNodes(harness, pm);
  const before = groupsOf(pm);
  await harness.clock.settle(pm.manager.setReplicas('default', 5));
  assert.equal(pm.manager.state().tables[0]!.replicas, 5);
  groupsOf(pm).forEach((group, slot) => {
    assert.deepEqual(group.birthNodeIds, before[slot]!.birthNodeIds, 'the initial voters never change');
    const survivors = group.members!.filter(({ incarnation }) => incarnation === 0);
    assert.deepEqual(survivors, desiredMembers(before[slot]!));
    assert.deepEqual(
      group.members!.slice(3).map(({ incarnation }) => incarnation),
      [1, 2],
    );
    assert.equal(group.nextIncarnation, 3);
  });
  for (const node of nodes) assert.deepEqual(node.topology.tables[0], pm.manager.state().tables[0]);
});

test('a removed member is never desired again, for any sequence of changes', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 5);
  const nodes = await fiveNodes(harness, pm);
  const past = groupsOf(pm).map((): GroupMember[] => []);
  for (const replicas of [5, 3, 5, 1, 3, 5, 3, 1, 5]) {
    const before = groupsOf(pm);
    await harness.clock.settle(pm.manager.setReplicas('default', replicas));
    groupsOf(pm).forEach((group, slot) => {
      const desired = desiredMembers(group);
      assert.equal(new Set(desired.map(({ nodeId }) => nodeId)).size, replicas);
      const removed = desiredMembers(before[slot]!).filter(
        (old) => !desired.some((member) => sameMember(member, old)),
      );
      past[slot]!.push(...removed);
      assert.ok(!past[slot]!.some((old) => desired.some((member) => sameMember(member, old))));
    });
    await harness.clock.pass(10);
    reportAll(pm, nodes);
  }
});

test('repeating a request changes nothing, even if nodes have failed since', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 5);
  const nodes = await fiveNodes(harness, pm);
  await harness.clock.settle(pm.manager.setReplicas('default', 5));
  const { epoch } = pm.manager.state().cluster;
  pm.manager.closeSession(nodes[4]!);
  await harness.clock.settle(pm.manager.setReplicas('default', 5));
  assert.equal(pm.manager.state().cluster.epoch, epoch);
});

test('invalid requests are rejected with the expected values', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 5);
  const nodes = await fiveNodes(harness, pm);
  const desired = (name: string, replicas: number) =>
    harness.clock.settle(pm.manager.setReplicas(name, replicas));
  for (const replicas of [0, 2, 4, 9, -3, 1.5])
    await assert.rejects(desired('default', replicas), rejection('INVALID_ARGUMENT', /1, 3, 5 or 7/));
  await assert.rejects(desired('nobody', 3), rejection('NOT_FOUND', /"nobody"/));
  pm.manager.report({ ...nodes[1]!.reportOf(() => 1), epoch: 999 });
  await assert.rejects(desired('default', 1), rejection('FAILED_PRECONDITION', /outdated backup/));
});

test('a replica count above the number of machines is capped, and the requested count is remembered', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 5);
  const nodes = await fiveNodes(harness, pm);
  pm.manager.closeSession(nodes[0]!);
  const { groups } = (await harness.clock.settle(pm.manager.setReplicas('default', 5))).tables[0]!;
  assert.ok(groups.every((group) => desiredMembers(group).length === 3));
  const { replicas, replicasWanted } = pm.manager.state().tables[0]!;
  assert.deepEqual([replicas, replicasWanted], [3, 5]);
});

test('if PM crashes at any point, the change is stored completely or not at all, and nodes see only stored changes', async () => {
  for (let crashAfterMs = 0; crashAfterMs <= 5; crashAfterMs++) {
    const harness = new PmHarness();
    const pm = await harness.pm('pm-1:9300', 5);
    const nodes = await fiveNodes(harness, pm);
    void pm.manager.setReplicas('default', 5).catch(() => {});
    await harness.clock.pass(crashAfterMs);
    pm.crash();
    const sent = nodes
      .flatMap(({ topologies }) => topologies)
      .find(({ tables }) => tables[0]?.replicas === 5);
    await harness.clock.pass(4000);
    const next = await harness.pm('pm-2:9300', 5);
    const [stored] = next.manager.state().tables;
    if (sent !== undefined) assert.deepEqual(stored, sent.tables[0]);
    assert.ok(stored!.groups.every((group) => desiredMembers(group).length === stored!.replicas));
  }
});

test('reverting a change moves no data, because non-voters are removed first', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 5);
  const nodes = await fiveNodes(harness, pm);
  const initialMembers = groupsOf(pm).map(desiredMembers);
  await harness.clock.settle(pm.manager.setReplicas('default', 5));
  reportAll(pm, nodes, ({ groupId, birthNodeIds }) => desiredMembers({ groupId, birthNodeIds }));
  await harness.clock.settle(pm.manager.setReplicas('default', 3));
  assert.deepEqual(groupsOf(pm).map(desiredMembers), initialMembers);
});

test('replicas on dead nodes are removed first', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 5);
  const nodes = await fiveNodes(harness, pm);
  await harness.clock.settle(pm.manager.setReplicas('default', 5));
  reportAll(pm, nodes);
  pm.manager.closeSession(nodes[1]!);
  await harness.clock.settle(pm.manager.setReplicas('default', 3));
  assert.ok(
    groupsOf(pm).every((group) => desiredMembers(group).every(({ nodeId }) => nodeId !== nodes[1]!.nodeId)),
  );
});

test('leaders are not balanced during a membership change, nor transferred to a replica that is being removed', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 5);
  const nodes = await fiveNodes(harness, pm);
  const firstNodeId = nodes[0]!.nodeId;
  await harness.clock.settle(pm.manager.setReplicas('default', 5));
  const reportOneLeads = (votersOf?: (group: GroupInfo) => readonly GroupMember[]): void => {
    for (const node of nodes) pm.manager.report(node.reportOf(() => firstNodeId, 1, votersOf));
  };
  for (let second = 0; second < 20; second++) {
    reportOneLeads(({ groupId, birthNodeIds }) => desiredMembers({ groupId, birthNodeIds }));
    await harness.clock.pass(1000);
  }
  assert.equal(nodes.flatMap(({ orders }) => orders).length, 0);
  for (let second = 0; second < 20; second++) {
    reportOneLeads();
    await harness.clock.pass(1000);
  }
  assert.ok(nodes[0]!.orders.length > 0, 'leaders are balanced once the groups have their desired members');
  await harness.clock.settle(pm.manager.setReplicas('default', 3));
  const slot = groupsOf(pm).findIndex((group) => desiredMembers(group).length < 5);
  const leavingNodeId = [1, 2, 3, 4, 5].find(
    (nodeId) =>
      nodeId !== firstNodeId &&
      !desiredMembers(groupsOf(pm)[slot]!).some((member) => member.nodeId === nodeId),
  )!;
  await assert.rejects(
    pm.manager.transferLeader('default', slot, leavingNodeId),
    rejection('FAILED_PRECONDITION', /is being removed/),
  );
});
