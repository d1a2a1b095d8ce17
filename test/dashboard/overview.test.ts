/** Checks that the overview page never reports a healthy cluster while clients are affected. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Activity } from '../../src/cluster/activity.js';
import { ActivityHistory } from '../../src/pm/dashboard/history.js';
import { buildOverview } from '../../src/pm/dashboard/overview.js';
import { PmHarness } from '../pm/pm-harness.js';

const MINUTE_MS = 60_000;

function activity(errors: Activity['errors'], diskLow: boolean): Activity {
  const stats = {
    cpuMs: 0,
    loopBusyMs: 500,
    memoryBytes: 1,
    clients: 3,
    diskFreeBytes: 2 ** 20,
    diskBytes: 2 ** 30,
  };
  const storage = {
    ...{ binlogBytes: 0, tableBytes: 0, level0Files: 0, compactionDebtBytes: 0 },
    ...{ valueLogBytes: 9, garbageBytes: 0, collectedBytes: 0 },
    ...{ writePressurePerMille: 0, writeDelayMs: 30, writeStalls: 0, keysRead: 10, keysFaulted: 1 },
  };
  const process = { ...stats, diskLow, waitsFor: '', storage };
  return { spanMs: 1000, commands: [], errors, slots: [], slowCommands: [], process };
}

test('the overview reports a nearly full disk and server-side errors as risks, but not client errors', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 1);
  const node = await harness.node(pm, 'node-10');
  await harness.clock.pass(2000);
  await harness.clock.settle(pm.manager.setReplicas('default', 1));
  pm.manager.report(node.reportOf(() => node.nodeId));
  const history = new ActivityHistory();
  const overviewAt = (monotonicMs: number) =>
    buildOverview(pm.manager, history, { monotonicMs, wallMs: monotonicMs }, 0);
  history.add(node.nodeId, MINUTE_MS, activity([{ code: 'WRONGTYPE', count: 9 }], false), []);
  assert.deepEqual(overviewAt(MINUTE_MS).risks, []);
  const errors = [
    { code: 'CLUSTERDOWN', count: 4 },
    { code: 'ERR', count: 5 },
  ];
  history.add(node.nodeId, MINUTE_MS + 1000, activity(errors, true), []);
  const { risks, nodes, now } = overviewAt(MINUTE_MS + 1000);
  assert.deepEqual(
    risks.map(({ kind }) => kind),
    ['disk-low', 'errors'],
  );
  assert.match(risks[0]!.text, /^node-10 \(1\): disk is nearly full, 1 MiB free/);
  assert.match(risks[1]!.text, /4 commands .*rejected because the slot had no leader \(CLUSTERDOWN\)/);
  assert.deepEqual([nodes[0]!.now!.busy, now.clients], [500, 3]);
  const { valueLogBytes, writeDelay, hitRate } = nodes[0]!.now!.storage!;
  assert.deepEqual([valueLogBytes, writeDelay, hitRate], [9, 30, 900]);
  assert.deepEqual(
    overviewAt(4 * MINUTE_MS).risks,
    [],
    "the errors have stopped, and the node's last report is stale",
  );
});
