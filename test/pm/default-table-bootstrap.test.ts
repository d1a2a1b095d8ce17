/** Checks that a new cluster reports the actual reason why its default table does not exist yet. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { managerTable } from '../../src/cluster/manager-table.js';
import { buildInitialState } from '../../src/pm/initial-metadata.js';
import { address, type HarnessPm, PmHarness, registrationKey } from './pm-harness.js';

const reasons = ({ manager }: HarnessPm): readonly string[] =>
  manager.risks().flatMap(({ kind, text }) => (kind === 'no-table' ? [text] : []));

test("nodes that bootstrap a cluster together wait for each other, then for the replicas of PM's metadata", async () => {
  const harness = new PmHarness();
  const builtInPm = { managerPort: 9300 };
  const nodes = [{ nodeId: 1, ...address('a', 7000), ...builtInPm }];
  const topology = { clusterId: 'c', epoch: 1, nodes, tables: [managerTable(16, 1, 1)] };
  const firstNode = { registrationKey: registrationKey('a'), commitId: 'first', nowMs: 0 };
  const storeOptions = {
    metadata: harness.metadata,
    initialState: () => buildInitialState(topology, firstNode),
  };
  const pm = await harness.pm('a:9300', 3, undefined, undefined, storeOptions);
  const first = await harness.node(pm, 'a', 7000, builtInPm);
  assert.equal(
    first.notice,
    'the default table will be created when enough nodes have joined: 1 of 3 so far (see the nodes listed in the pm setting)',
  );
  pm.manager.report(first.reportOf(() => 1));
  for (const name of ['b', 'c']) await harness.node(pm, name, 7000, builtInPm);
  await harness.clock.pass(1100);
  const text =
    "the default table will be created when the placement manager's metadata has been replicated to the other nodes";
  assert.deepEqual([first.notice, reasons(pm)], [text, [text]]);
});

test('if all nodes are present but creating the table fails, that error is reported as the reason', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm('pm-1:9300', 2);
  const first = await harness.node(pm, 'a');
  await harness.register(pm, 'b');
  pm.manager.report({ ...first.reportOf(() => 0), epoch: 1000 });
  await harness.node(pm, 'b');
  await harness.clock.pass(1100);
  assert.match(
    first.notice,
    /^the default table could not be created yet: .* restored from an outdated backup; .* talus pm recover$/,
  );
  assert.deepEqual(reasons(pm), [first.notice]);
});
