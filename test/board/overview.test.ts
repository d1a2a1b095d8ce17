/** The first page never says that all is well while clients suffer. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { Activity } from '../../src/cluster/activity.js';
import { ActivityHistory } from '../../src/pm/dashboard/history.js';
import { buildOverview } from '../../src/pm/dashboard/overview.js';
import { World } from '../pm/world.js';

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
  const process = { ...stats, diskLow, waitsFor: '' };
  return { spanMs: 1000, commands: [], errors, slots: [], slowCommands: [], process };
}

test('at risk is what PM knows, a disk that is nearly full, and errors that are no fault of clients', async () => {
  const world = new World();
  const pm = await world.pm('pm-1:9300', 1);
  const node = await world.node(pm, 'node-10');
  await world.clock.pass(2000);
  await world.clock.settle(pm.manager.setReplicas('default', 1));
  pm.manager.report(node.reportOf(() => node.nodeId));
  const history = new ActivityHistory();
  const look = (monotonicMs: number) =>
    buildOverview(pm.manager, history, { monotonicMs, wallMs: monotonicMs }, 0);
  history.add(node.nodeId, MINUTE_MS, activity([{ code: 'WRONGTYPE', count: 9 }], false), []);
  assert.deepEqual(look(MINUTE_MS).risks, []);
  const errors = [
    { code: 'CLUSTERDOWN', count: 4 },
    { code: 'ERR', count: 5 },
  ];
  history.add(node.nodeId, MINUTE_MS + 1000, activity(errors, true), []);
  const { risks, nodes, now } = look(MINUTE_MS + 1000);
  assert.deepEqual(
    risks.map(({ kind }) => kind),
    ['disk-low', 'errors'],
  );
  assert.match(risks[0]!.text, /^node-10 \(1\): disk is nearly full, 1 MiB free/);
  assert.match(risks[1]!.text, /4 commands .*rejected because the slot had no leader \(CLUSTERDOWN\)/);
  assert.deepEqual([nodes[0]!.now!.busy, now.clients], [500, 3]);
  assert.deepEqual(
    look(4 * MINUTE_MS).risks,
    [],
    'it is over, and what the node said last is no longer true',
  );
});
