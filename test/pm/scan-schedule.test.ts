/** Tests that PM scans the slots of an idle cluster less often, and resumes at once after any change. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { NodeReport } from '../../src/cluster/topology.js';
import { type HarnessNode, PmHarness } from './pm-harness.js';

const SLOTS = 1024;

/** Starts three nodes with evenly distributed leaders, and waits until the cluster is idle. */
async function idleCluster() {
  const harness = new PmHarness();
  const pm = await harness.pm();
  const { manager } = pm;
  const nodes: HarnessNode[] = [];
  for (const [i, name] of ['a', 'b', 'c'].entries()) nodes.push(await harness.node(pm, name, 7000 + 10 * i));
  const reports = new Map<number, NodeReport>();
  const updateReports = (): void => {
    for (const node of nodes)
      reports.set(
        node.nodeId,
        node.reportOf((groupId) => nodes[groupId % 3]!.nodeId),
      );
  };
  let scans = 0;
  const { stalledOperations } = manager;
  const observe = stalledOperations.observe.bind(stalledOperations);
  stalledOperations.observe = (...args) => {
    scans++;
    observe(...args);
  };
  const countScans = async (seconds: number): Promise<number> => {
    const before = scans;
    for (let second = 0; second < seconds; second++) {
      for (const report of reports.values()) manager.nodeRegistry.report(report);
      await harness.clock.pass(1000);
    }
    return scans - before;
  };
  updateReports();
  await countScans(3);
  await harness.clock.settle(
    manager.createTable({ name: 'large', slots: SLOTS, replicas: 3, mode: 'quorum' }),
  );
  updateReports();
  await countScans(15);
  return { manager, nodes, reports, updateReports, countScans };
}

test('an idle cluster is scanned every few seconds, and a changed report is scanned in the next tick', async () => {
  const { updateReports, countScans } = await idleCluster();
  assert.equal(await countScans(27), 3);
  updateReports();
  assert.equal(await countScans(10), 10);
});

test('a cluster that serves commands is scanned in every tick', async () => {
  const { manager, nodes, countScans } = await idleCluster();
  const slots = [{ groupId: 1, commands: 1 }];
  manager.nodeRegistry.noteLoads(nodes[0]!.nodeId, { spanMs: 1000, slots, process: null });
  assert.equal(await countScans(10), 10);
});

test('a node that stops reporting ends the idle period', async () => {
  const { nodes, reports, countScans } = await idleCluster();
  reports.delete(nodes[0]!.nodeId);
  await countScans(5);
  assert.equal(await countScans(10), 10);
});
