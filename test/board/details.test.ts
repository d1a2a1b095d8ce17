/** What the slots' view says of copies: who is down, and who really lags. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeReport } from '../../src/cluster/topology.js';
import { CommitIndexHistory } from '../../src/pm/dashboard/commit-index-history.js';
import { buildSlotsView } from '../../src/pm/dashboard/detail-views.js';
import { ActivityHistory } from '../../src/pm/dashboard/history.js';
import type { SlotsView } from '../../src/pm/dashboard/wire.js';
import { World, type WorldNode } from '../pm/world.js';

const [LEADER, FOLLOWER, THIRD] = [1, 2, 3];

/** All entries of its log are as far as `index`. */
function reportAt(node: WorldNode, index: number): NodeReport {
  const report = node.reportOf(() => LEADER);
  const indexes = { lastIndex: index, commitIndex: index, appliedIndex: index };
  return { ...report, replicas: report.replicas.map((replica) => ({ ...replica, ...indexes })) };
}

test('a copy lags when it lacks what its leader had some seconds ago, not for having reported earlier', async () => {
  const world = new World();
  const pm = await world.pm();
  const nodes = [
    await world.node(pm, 'a', 7000),
    await world.node(pm, 'b', 7010),
    await world.node(pm, 'c', 7020),
  ];
  await world.clock.pass(3000);
  const trail = new CommitIndexHistory();
  let monotonicMs = 0;
  const look = async (indexes: readonly number[]): Promise<SlotsView['slots'][number]> => {
    for (const [at, node] of nodes.entries()) pm.manager.report(reportAt(node, indexes[at]!));
    monotonicMs += 3000;
    const { slots } = buildSlotsView(
      pm.manager,
      new ActivityHistory(),
      trail,
      { monotonicMs, wallMs: 0 },
      'default',
    );
    await world.clock.pass(3000);
    return slots[0]!;
  };
  const lagOf = ({ copies }: SlotsView['slots'][number], nodeId: number): number =>
    copies.find((copy) => copy.nodeId === nodeId)!.lag;
  await look([100, 90, 10]);
  const slot = await look([200, 190, 10]);
  assert.equal(slot.leader, LEADER);
  assert.deepEqual([lagOf(slot, FOLLOWER), lagOf(slot, THIRD)], [0, 90]);
  pm.manager.closeSession(nodes[2]!);
  const after = await look([300, 290, 10]);
  assert.deepEqual(after.copies.map(({ nodeId, state }) => [nodeId, state]).sort(), [
    [LEADER, 'here'],
    [FOLLOWER, 'here'],
    [THIRD, 'missing'],
  ]);
});
