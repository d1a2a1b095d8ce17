/** A new cluster says why it has no table default yet, and the reason is the true one. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { managerTable } from '../../src/cluster/manager-table.js';
import { buildInitialState } from '../../src/pm/initial-metadata.js';
import { address, registrationKey, World, type WorldPm } from './world.js';

const reasons = ({ manager }: WorldPm): readonly string[] =>
  manager.risks().flatMap(({ kind, text }) => (kind === 'no-table' ? [text] : []));

test("nodes that found a cluster together wait for each other, then for the copies of the manager's slot", async () => {
  const world = new World();
  const carries = { managerPort: 9300 };
  const nodes = [{ nodeId: 1, ...address('a', 7000), ...carries }];
  const topology = { clusterId: 'c', epoch: 1, nodes, tables: [managerTable(16, 1, 1)] };
  const founder = { registrationKey: registrationKey('a'), commitId: 'first', nowMs: 0 };
  const home = { metadata: world.metadata, initialState: () => buildInitialState(topology, founder) };
  const pm = await world.pm('a:9300', 3, undefined, undefined, home);
  const first = await world.node(pm, 'a', 7000, carries);
  assert.equal(first.notice, 'table default is made when enough nodes are here: 1 of 3 (those listed in pm)');
  pm.manager.report(first.reportOf(() => 1));
  for (const name of ['b', 'c']) await world.node(pm, name, 7000, carries);
  await world.clock.pass(1100);
  const text = "table default is made when the manager's metadata has been copied to the other nodes";
  assert.deepEqual([first.notice, reasons(pm)], [text, [text]]);
});

test('all nodes are there and the table is refused: the refusal is the reason', async () => {
  const world = new World();
  const pm = await world.pm('pm-1:9300', 2);
  const first = await world.node(pm, 'a');
  await world.register(pm, 'b');
  pm.manager.report({ ...first.reportOf(() => 0), epoch: 1000 });
  await world.node(pm, 'b');
  await world.clock.pass(1100);
  assert.match(first.notice, /^table default could not be created yet: .* restored from an outdated backup$/);
  assert.deepEqual(reasons(pm), [first.notice]);
});
