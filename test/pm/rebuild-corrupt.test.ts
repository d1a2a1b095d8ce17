/** Checks that PM rebuilds a corrupt replica only if its group is healthy without it. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { desiredMembers } from '../../src/cluster/group-members.js';
import type { CorruptMember, GroupInfo } from '../../src/cluster/topology.js';
import { type HarnessNode, type HarnessPm, PmHarness } from './pm-harness.js';

async function threeNodes(): Promise<{ harness: PmHarness; pm: HarnessPm; nodes: readonly HarnessNode[] }> {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const nodes: HarnessNode[] = [];
  for (const key of ['a', 'b', 'c']) nodes.push(await harness.node(pm, key));
  await harness.clock.pass(100);
  return { harness, pm, nodes };
}

function groupsOf(pm: HarnessPm): readonly GroupInfo[] {
  return pm.manager.state().tables[0]!.groups;
}

function report(
  pm: HarnessPm,
  node: HarnessNode,
  leader: number,
  corrupt: readonly CorruptMember[] = [],
): void {
  pm.manager.report({ ...node.reportOf(() => leader), damaged: corrupt });
}

function corruptIn(pm: HarnessPm, slot: number, incarnation = 0): CorruptMember {
  return { groupId: groupsOf(pm)[slot]!.groupId, incarnation, why: 'a page of zeros' };
}

test('a corrupt replica is rebuilt once, on the same node with the next incarnation, without affecting other groups', async () => {
  const { harness, pm, nodes } = await threeNodes();
  const before = groupsOf(pm);
  for (const node of nodes) report(pm, node, 1);
  report(pm, nodes[1]!, 1, [corruptIn(pm, 3)]);
  await harness.clock.pass(100);
  const after = groupsOf(pm);
  const desired = desiredMembers(after[3]!).map(({ nodeId, incarnation }) => `${nodeId}.${incarnation}`);
  assert.deepEqual(desired.sort(), ['1.0', '2.1', '3.0']);
  assert.deepEqual(
    after
      .filter((group, slot) => JSON.stringify(group) !== JSON.stringify(before[slot]))
      .map(({ groupId }) => groupId),
    [before[3]!.groupId],
  );
  assert.deepEqual(nodes[0]!.topology.tables[0]!.groups[3], after[3]);
  const { epoch } = pm.manager.state().cluster;
  report(pm, nodes[1]!, 1, [corruptIn(pm, 3)]);
  await harness.clock.pass(100);
  assert.equal(
    pm.manager.state().cluster.epoch,
    epoch,
    'a replica that is no longer desired is not rebuilt again',
  );
  report(pm, nodes[1]!, 1, [corruptIn(pm, 3, 1)]);
  await harness.clock.pass(100);
  assert.deepEqual(
    desiredMembers(groupsOf(pm)[3]!).find(({ nodeId }) => nodeId === 2),
    { nodeId: 2, incarnation: 2 },
  );
});

test('no rebuild starts without a leader, if the leader is corrupt, or if the others have no healthy majority', async () => {
  const { harness, pm, nodes } = await threeNodes();
  const { epoch } = pm.manager.state().cluster;
  const assertUnchanged = async (what: string): Promise<void> => {
    await harness.clock.pass(100);
    assert.equal(pm.manager.state().cluster.epoch, epoch, what);
  };
  for (const node of nodes) report(pm, node, 0);
  report(pm, nodes[1]!, 0, [corruptIn(pm, 0)]);
  await assertUnchanged('no leader');
  for (const node of nodes) report(pm, node, 2);
  report(pm, nodes[1]!, 2, [corruptIn(pm, 0)]);
  await assertUnchanged('the corrupt replica is the leader');
  report(pm, nodes[0]!, 1);
  report(pm, nodes[2]!, 1, [corruptIn(pm, 0)]);
  report(pm, nodes[1]!, 1, [corruptIn(pm, 0)]);
  await assertUnchanged('two of three replicas are corrupt');
  report(pm, nodes[2]!, 1);
  pm.manager.closeSession(nodes[2]!);
  report(pm, nodes[1]!, 1, [corruptIn(pm, 0)]);
  await assertUnchanged('the third replica is down');
});

test('an older or cloned data directory is rejected, and each boot is published to all nodes', async () => {
  const { harness, pm, nodes } = await threeNodes();
  const registration = async (number: number, id: string): Promise<void> => {
    const registered = pm.manager.register({
      registrationKey: 'a'.padEnd(16, '-'),
      nodeId: 1,
      clusterId: pm.manager.state().cluster.clusterId,
      address: { ...nodes[0]!.topology.nodes[0]!, name: 'a' },
      boot: { number, id },
    });
    await harness.clock.settle(registered);
    // The boot is stored after the reply is sent.
    await harness.clock.pass(100);
  };
  await registration(4, 'aa');
  await registration(4, 'aa');
  assert.deepEqual(nodes[1]!.topology.nodes[0]!.boot, { number: 4, id: 'aa' });
  await assert.rejects(
    registration(3, 'bb'),
    /node 1 \(a\) is an outdated copy: its boot counter is 3, but PM has already recorded boot 4/,
  );
  await assert.rejects(registration(4, 'bb'), /is a duplicate of the original/);
  await registration(5, 'bb');
});
