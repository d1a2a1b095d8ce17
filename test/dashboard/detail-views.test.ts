/** Checks that the slots view shows which replicas are down and which really lag. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeReport } from '../../src/cluster/topology.js';
import { CommitIndexHistory } from '../../src/pm/dashboard/commit-index-history.js';
import { buildSlotsView } from '../../src/pm/dashboard/detail-views.js';
import { ActivityHistory } from '../../src/pm/dashboard/history.js';
import type { SlotsView } from '../../src/pm/dashboard/wire.js';
import { type HarnessNode, PmHarness } from '../pm/pm-harness.js';

const [LEADER, FOLLOWER, THIRD] = [1, 2, 3];

/** Builds a report in which all of the node's replicas are at `index`. */
function reportAt(node: HarnessNode, index: number): NodeReport {
  const report = node.reportOf(() => LEADER);
  const indexes = { lastIndex: index, commitIndex: index, appliedIndex: index };
  return { ...report, replicas: report.replicas.map((replica) => ({ ...replica, ...indexes })) };
}

test('a replica lags only if it lacks entries that its leader had seconds ago, not because it reported earlier', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const nodes = [
    await harness.node(pm, 'a', 7000),
    await harness.node(pm, 'b', 7010),
    await harness.node(pm, 'c', 7020),
  ];
  await harness.clock.pass(3000);
  const commitHistory = new CommitIndexHistory();
  let monotonicMs = 0;
  const reportAndView = async (indexes: readonly number[]): Promise<SlotsView['slots'][number]> => {
    for (const [at, node] of nodes.entries()) pm.manager.report(reportAt(node, indexes[at]!));
    monotonicMs += 3000;
    const { slots } = buildSlotsView(
      pm.manager,
      new ActivityHistory(),
      commitHistory,
      { monotonicMs, wallMs: 0 },
      'default',
    );
    await harness.clock.pass(3000);
    return slots[0]!;
  };
  const lagOf = ({ copies }: SlotsView['slots'][number], nodeId: number): number =>
    copies.find((replica) => replica.nodeId === nodeId)!.lag;
  await reportAndView([100, 90, 10]);
  const slot = await reportAndView([200, 190, 10]);
  assert.equal(slot.leader, LEADER);
  assert.deepEqual([lagOf(slot, FOLLOWER), lagOf(slot, THIRD)], [0, 90]);
  pm.manager.closeSession(nodes[2]!);
  const after = await reportAndView([300, 290, 10]);
  assert.deepEqual(after.copies.map(({ nodeId, state }) => [nodeId, state]).sort(), [
    [LEADER, 'here'],
    [FOLLOWER, 'here'],
    [THIRD, 'missing'],
  ]);
});
