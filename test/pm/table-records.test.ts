/** How tables stand in the metadata: as the first release wrote them, or in parts, so that a copy that moves costs little. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupInfo, TableInfo } from '../../src/cluster/topology.js';
import { applyChange, decodeState, firstCluster, type State, writesOf } from '../../src/pm/model.js';
import type { StoreRecord, StoreWrite } from '../../src/pm/store.js';
import { GROUPS_A_RECORD } from '../../src/pm/table-records.js';
import { World } from './world.js';

function tableOf(slots: number): TableInfo {
  const groups = Array.from(
    { length: slots },
    (_, at): GroupInfo => ({ groupId: at + 1, birthNodeIds: [1, 2, 3] }),
  );
  return { tableId: 20, name: 'large', slots, replicas: 3, mode: 'quorum', groups };
}

function stateWith(tables: readonly TableInfo[]): State {
  return { cluster: firstCluster('c'), nodes: [], removedNodes: [], tables, users: [], operations: [] };
}

function recordsOf(writes: readonly StoreWrite[]): readonly StoreRecord[] {
  return writes.flatMap((write) =>
    write.kind === 'put' ? [{ key: write.key, value: write.value, revision: 1 }] : [],
  );
}

test('a table comes back as it was, in one record or in parts, and only one in parts is new to earlier versions', () => {
  for (const slots of [1, GROUPS_A_RECORD, GROUPS_A_RECORD + 1, 16_384]) {
    const before = stateWith([]);
    const change = { putTable: tableOf(slots) };
    const after = applyChange(before, before.cluster, change);
    const records = recordsOf(writesOf(after.cluster, change, before));
    assert.deepEqual(decodeState(records), after);
    assert.equal(after.cluster.version, slots > GROUPS_A_RECORD ? 2 : 1);
    for (const { value } of records) assert.ok(value.length < 64 * 1024);
  }
});

test('a merge that empties a part deletes it, and a part that an earlier version has left is not read', () => {
  const [large, merged] = [tableOf(2 * GROUPS_A_RECORD + 1), tableOf(2 * GROUPS_A_RECORD)];
  const state = stateWith([large]);
  const stored = recordsOf(writesOf(state.cluster, { putTable: large }, state));
  const writes = writesOf(state.cluster, { putTable: merged }, state);
  assert.deepEqual(writes.at(-1), { kind: 'delete', key: stored.at(-1)!.key });
  assert.deepEqual(decodeState([...recordsOf(writes), stored.at(-1)!])?.tables, [merged]);
});

test('what is dropped leaves nothing behind', () => {
  const state = stateWith([tableOf(3000)]);
  const puts = writesOf(state.cluster, { putTable: tableOf(3000) }, state).slice(1);
  const deletes = writesOf(state.cluster, { dropTableId: 20 }, state).slice(1);
  assert.deepEqual(
    deletes,
    puts.map(({ key }) => ({ kind: 'delete', key })),
  );
});

test('a large table of the first release, in one record, is read, and put in parts by its next change', async () => {
  const world = new World();
  const pm = await world.pm();
  for (const name of ['a', 'b', 'c']) await world.node(pm, name);
  await world.clock.pass(50);
  const { store } = pm;
  const rows = tableOf(2500).groups.map(({ groupId, birthNodeIds }) => [1000 + groupId, ...birthNodeIds]);
  const value = JSON.stringify({ ...tableOf(2500), groups: rows });
  await world.clock.settle(store.txn([], [{ kind: 'put', key: 'meta/tables/20', value }]));
  await world.clock.settle(pm.manager.createTable({ name: 'other', slots: 1, mode: 'quorum' }));
  const large = (): TableInfo => pm.manager.state().tables.find(({ name }) => name === 'large')!;
  assert.equal(large().groups.length, 2500);
  await world.clock.settle(pm.manager.setReplicas('large', 1));
  const keys = async (): Promise<readonly StoreRecord[]> =>
    (await world.clock.settle(store.list('meta/'))).records.filter(({ key }) => /\/20\b/.test(key));
  const before = await keys();
  assert.deepEqual(before.map(({ key }) => key).sort(), [
    'meta/groups/20/0',
    'meta/groups/20/1',
    'meta/groups/20/2',
    'meta/tables/20',
  ]);
  const another = await world.pm('pm-2:9300');
  assert.deepEqual(another.manager.state().tables, pm.manager.state().tables);
  await world.clock.settle(
    pm.manager.catalog.commit((state) => {
      const table = state.tables.find(({ name }) => name === 'large')!;
      const groups = table.groups.map((group, slot) =>
        slot === 2000 ? { ...group, nextIncarnation: 99 } : group,
      );
      return { putTable: { ...table, groups } };
    }),
  );
  const changed = (await keys()).filter(
    ({ key, revision }) => revision !== before.find((one) => one.key === key)!.revision,
  );
  assert.deepEqual(
    changed.map(({ key }) => key),
    ['meta/groups/20/1'],
  );
});
