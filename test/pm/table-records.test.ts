/**
 * Tests how tables are stored in the metadata: as one record like the first release, in parts, or with change
 * records on top, which make a change to one slot cheap.
 */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { GroupInfo, TableInfo } from '../../src/cluster/topology.js';
import {
  applyChange,
  type Change,
  decodeState,
  emptyState,
  encodeChange,
  encodeState,
  type State,
} from '../../src/pm/model.js';
import type { StoreRecord, StoreWrite } from '../../src/pm/store.js';
import { FULL_WRITE_SLOTS_MAX, GROUPS_PER_RECORD } from '../../src/pm/table-records.js';
import { type TopologyEvent, TopologyHistory } from '../node/topology-history.js';
import { PmHarness } from './pm-harness.js';

function tableOf(slots: number): TableInfo {
  const groups = Array.from(
    { length: slots },
    (_, at): GroupInfo => ({ groupId: at + 1, birthNodeIds: [1, 2, 3] }),
  );
  return { tableId: 20, name: 'large', slots, replicas: 3, mode: 'quorum', groups };
}

/** An in-memory store with the records of a cluster. */
class Store {
  readonly records = new Map<string, StoreRecord>();
  /** Total length of all values written. */
  written = 0;
  writesMax = 0;

  constructor() {
    this.write(encodeState(emptyState('c')));
  }

  get state(): State {
    return decodeState([...this.records.values()])!;
  }

  get tableKeys(): readonly string[] {
    return [...this.records.keys()].filter((key) => !/^meta\/(cluster|nodes)/.test(key)).sort();
  }

  commit(change: Change): void {
    const { state } = this;
    this.write(encodeChange(applyChange(state, state.cluster, change), change, this.records));
  }

  write(writes: readonly StoreWrite[]): void {
    this.writesMax = Math.max(this.writesMax, writes.length);
    for (const write of writes) {
      if (write.kind === 'delete') this.records.delete(write.key);
      else this.records.set(write.key, { key: write.key, value: write.value, revision: 1 });
      this.written += write.kind === 'put' ? write.value.length : 0;
    }
  }

  /**
   * Reads the table, applies the events and stores it, as PM does. Returns the table that was meant to be
   * stored.
   */
  change(history: TopologyHistory, events: readonly TopologyEvent[]): TableInfo {
    history.topology = { ...history.topology, tables: this.state.tables };
    const putTable = history.next(events).tables[0]!;
    this.commit({ putTable });
    return putTable;
  }
}

function storeWith(slots: number): readonly [Store, TopologyHistory] {
  const [store, history] = [new Store(), new TopologyHistory(slots, slots)];
  store.commit({ putTable: history.topology.tables[0]! });
  return [store, history];
}

test('a table survives a round trip as one record or in parts, and only the latter raises the metadata version', () => {
  for (const slots of [1, GROUPS_PER_RECORD, GROUPS_PER_RECORD + 1, 16_384]) {
    const store = new Store();
    store.commit({ putTable: tableOf(slots) });
    assert.deepEqual(store.state.tables, [tableOf(slots)]);
    assert.equal(store.state.cluster.version, slots > GROUPS_PER_RECORD ? 2 : 1);
    for (const { value } of store.records.values()) assert.ok(value.length < 64 * 1024);
  }
});

test('the fence of an unsafe recovery survives a round trip, and raises the metadata version', () => {
  const survivor = { nodeId: 1, incarnation: 0 };
  const recovery = { survivor, givenUp: [], fence: { incarnation: 4, groupId: 2000, spared: [survivor] } };
  for (const slots of [1, GROUPS_PER_RECORD + 1]) {
    const store = new Store();
    const before = tableOf(slots);
    store.commit({ putTable: before });
    const [first, ...rest] = before.groups;
    const table = {
      ...before,
      groups: [{ ...first!, members: [survivor], nextIncarnation: 4, recovery }, ...rest],
    };
    store.commit({ putTable: table });
    assert.deepEqual(store.state.tables, [table]);
    assert.equal(store.state.cluster.version, 6);
  }
});

/** Returns a table that shares no group with `tableOf`, so that a change between the two is written in full. */
function otherTableOf(slots: number): TableInfo {
  const table = tableOf(slots);
  return { ...table, groups: table.groups.map((group) => ({ ...group, groupId: group.groupId + 100_000 })) };
}

test('a merge that empties a part deletes it, and a part that an earlier version has left is not read', () => {
  const store = new Store();
  store.commit({ putTable: otherTableOf(2 * GROUPS_PER_RECORD + 1) });
  const last = store.records.get('meta/groups/20/2')!;
  store.commit({ putTable: tableOf(2 * GROUPS_PER_RECORD) });
  assert.equal(store.records.has(last.key), false);
  store.records.set(last.key, last);
  assert.deepEqual(store.state.tables, [tableOf(2 * GROUPS_PER_RECORD)]);
});

test('a row that an earlier version stored beyond the last slot is not read, and the table can be written again', () => {
  const store = new Store();
  const slots = 2 * GROUPS_PER_RECORD - 1;
  store.commit({ putTable: tableOf(slots + 1) });
  const withExtraRow = store.records.get('meta/groups/20/1')!;
  store.commit({ putTable: otherTableOf(slots) });
  store.commit({ putTable: tableOf(slots) });
  store.records.set(withExtraRow.key, withExtraRow);
  assert.deepEqual(store.state.tables, [tableOf(slots)]);
  store.write(encodeState(store.state));
  assert.deepEqual(store.state.tables, [tableOf(slots)]);
});

test('the stored table is read back correctly after splits, merges and moves, and a dropped table leaves no records', () => {
  for (const slots of [FULL_WRITE_SLOTS_MAX, GROUPS_PER_RECORD]) {
    const [store, history] = storeWith(slots);
    for (const mainEvent of ['split', 'merge', 'merge', 'split', 'split'] as const)
      for (let count = 0; count < 30; count++) {
        const table = store.change(history, [mainEvent, mainEvent, 'move']);
        const reread = decodeState([...store.records.values()].map((record) => ({ ...record })))!;
        assert.deepEqual(reread.tables, [table]);
        const hasChanges = store.tableKeys.some((key) => key.startsWith('meta/changes/'));
        assert.equal(reread.cluster.version === 5, hasChanges);
        if (table.slots <= FULL_WRITE_SLOTS_MAX) assert.deepEqual(store.tableKeys, ['meta/tables/0']);
      }
    assert.equal(store.state.cluster.version, 5);
    store.commit({ dropTableId: 0 });
    assert.deepEqual(store.tableKeys, []);
    assert.equal(store.state.cluster.version, 1);
  }
});

test('a split, merge or move writes about one kilobyte on average, regardless of the slot count', () => {
  const CHANGES = 300;
  for (const slots of [300, 3000]) {
    const [store, history] = storeWith(slots);
    store.change(history, ['split']);
    store.written = 0;
    for (let count = 0; count < CHANGES; count++) store.change(history, ['split', 'merge', 'move']);
    assert.ok(store.written / CHANGES < 1200, `${store.written / CHANGES} bytes with ${slots} slots`);
    assert.ok(store.writesMax <= 16, `${store.writesMax} writes in one transaction`);
  }
});

test('a table is stored in full after a migration', () => {
  const [store, history] = storeWith(500);
  store.change(history, ['move']);
  assert.deepEqual(store.tableKeys, ['meta/changes/0/1', 'meta/tables/0']);
  const moved = new Store();
  moved.write(encodeState(store.state));
  assert.deepEqual(moved.state.tables, store.state.tables);
  assert.deepEqual(moved.tableKeys, ['meta/tables/0']);
  assert.equal(moved.state.cluster.version, 1);
});

test('a missing record is reported by name, and no record is missing while a state is written record by record', () => {
  const [store, history] = storeWith(3000);
  store.change(history, ['move']);
  for (const lost of ['meta/groups/0/1', 'meta/changes/0/1']) {
    const left = [...store.records.values()].filter(({ key }) => key !== lost);
    assert.throws(() => decodeState(left), new RegExp(`table t0 is corrupt \\(record ${lost} is missing\\)`));
  }
  const other = new Store();
  for (const write of encodeState(store.state).slice(1)) {
    other.write([write]);
    assert.ok(other.state.tables.every(({ groups }) => groups.length === 3000));
  }
});

test('while a record is missing, PM sends no topology and makes no changes', async () => {
  const harness = new PmHarness();
  const { manager, store } = await harness.pm();
  await harness.clock.settle(manager.catalog.commit(() => ({ putTable: tableOf(2500) })));
  const { topology } = manager;
  const change = () => harness.clock.settle(manager.catalog.commit(() => ({ users: [] })));
  for (const key of ['meta/groups/20/1', 'meta/cluster']) {
    const { value } = (await harness.clock.settle(store.get(key)))!;
    await harness.clock.settle(store.txn([], [{ kind: 'delete', key }]));
    await harness.clock.pass(100);
    await assert.rejects(change(), new RegExp(`nothing was changed: .*[ (]record ${key} is missing`));
    assert.equal(manager.topology, topology);
    if (key !== 'meta/cluster') {
      const other = await harness.pm('pm-2:9300');
      assert.throws(() => other.manager.state(), /table large is corrupt.*talus pm recover/);
    }
    await harness.clock.settle(store.txn([], [{ kind: 'put', key, value }]));
    await harness.clock.pass(100);
  }
  assert.deepEqual((await change()).tables, [tableOf(2500)]);
});

test('a large single-record table from the first release is read, and its next change stores it in parts', async () => {
  const harness = new PmHarness();
  const pm = await harness.pm();
  for (const name of ['a', 'b', 'c']) await harness.node(pm, name);
  await harness.clock.pass(50);
  const { store } = pm;
  const rows = tableOf(2500).groups.map(({ groupId, birthNodeIds }) => [1000 + groupId, ...birthNodeIds]);
  const value = JSON.stringify({ ...tableOf(2500), groups: rows });
  await harness.clock.settle(store.txn([], [{ kind: 'put', key: 'meta/tables/20', value }]));
  await harness.clock.settle(pm.manager.createTable({ name: 'other', slots: 1, mode: 'quorum' }));
  const large = (): TableInfo => pm.manager.state().tables.find(({ name }) => name === 'large')!;
  assert.equal(large().groups.length, 2500);
  await harness.clock.settle(pm.manager.setReplicas('large', 1));
  const keys = async (): Promise<readonly StoreRecord[]> =>
    (await harness.clock.settle(store.list('meta/'))).records.filter(({ key }) => /\/20\b/.test(key));
  const before = await keys();
  assert.deepEqual(before.map(({ key }) => key).sort(), [
    'meta/groups/20/0',
    'meta/groups/20/1',
    'meta/groups/20/2',
    'meta/tables/20',
  ]);
  const another = await harness.pm('pm-2:9300');
  assert.deepEqual(another.manager.state().tables, pm.manager.state().tables);
  await harness.clock.settle(
    pm.manager.catalog.commit((state) => {
      const table = state.tables.find(({ name }) => name === 'large')!;
      // This is too large for a delta.
      const groups = table.groups.map((group, slot) =>
        Math.floor(slot / GROUPS_PER_RECORD) === 1 ? { ...group, nextIncarnation: 99 } : group,
      );
      return { putTable: { ...table, groups } };
    }),
  );
  const changed = (await keys()).filter(
    ({ key, revision }) => revision !== before.find((item) => item.key === key)!.revision,
  );
  assert.deepEqual(
    changed.map(({ key }) => key),
    ['meta/groups/20/1'],
  );
});
