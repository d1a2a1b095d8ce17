/**
 * How a table is stored in the metadata. Its groups are in its own record while they are few, as the first release wrote them:
 *
 *   meta/tables/<id>            the table, `groups` as rows (group-row.ts)
 *
 * A table of many slots has them in parts, so that no record comes near etcd's limit of 1.5 MiB:
 *
 *   meta/tables/<id>            the table, `groups` empty
 *   meta/groups/<id>/<part>     `GROUPS_A_RECORD` rows, in slot order
 *
 * A table that has outgrown the first form gets the second when it is next written whole.
 *
 * A large table is not written whole for each split, merge or move. Changes (cluster/table-change.ts) lie on top of it, each on the one before:
 *
 *   meta/changes/<id>/<number>  from 1 on; the cluster record says how many there are
 *
 * Each change record is at most half the size of the layer below it. A larger one is merged with the change below, or at the bottom the table is
 * written whole. So a table has at most about ten, few enough for one transaction of etcd, and a changed slot is rewritten about ten times.
 */

import { type TableChange, tableChangeBetween, withTableChange } from '../cluster/table-change.js';
import type { Position, TableInfo } from '../cluster/topology.js';
import { invariant } from '../util/assert.js';
import { PmError } from './errors.js';
import { decodeGroupRow, encodeGroupRow, type GroupRow } from './group-row.js';
import type { StoreRecord, StoreWrite } from './store.js';

const TABLE_PREFIX = 'meta/tables/';
const GROUPS_PREFIX = 'meta/groups/';
const CHANGES_PREFIX = 'meta/changes/';
/** A record of so many groups has 20 to 50 kB. */
export const GROUPS_A_RECORD = 1024;
/** A table of at most so many slots is always written whole: that takes a few kilobytes, and earlier versions can read it. */
export const WHOLE_SLOTS_MAX = 128;

/** How many change records each table has, by its id. A table without any is absent. */
export type ChangeCounts = Readonly<Record<number, number>>;

/** What the store holds. */
export interface StoredTables {
  readonly records: ReadonlyMap<string, StoreRecord>;
  readonly changeCounts: ChangeCounts;
}

export interface TableWrites {
  readonly writes: readonly StoreWrite[];
  /** How many change records the table has afterwards. */
  readonly changeCount: number;
}

export interface TableRow extends Omit<TableInfo, 'groups'> {
  readonly groups: readonly GroupRow[];
}

export interface ChangeRow extends Omit<TableChange, 'groups' | 'starts'> {
  readonly groups: readonly (readonly [slot: number, group: GroupRow])[];
  readonly starts: readonly (readonly [slot: number, at: Position])[];
}

/** The table as it was written whole, or as it is after one of its changes. `length` is the size of this layer's own records. */
interface Layer {
  readonly table: TableInfo;
  readonly length: number;
}

export function isInParts({ groups }: TableInfo): boolean {
  return groups.length > GROUPS_A_RECORD;
}

/** The writes that replace the stored table. `takesChanges`: all PMs of the cluster can read change records. */
export function tableWrites(table: TableInfo, stored: StoredTables, takesChanges: boolean): TableWrites {
  const { tableId, name, slots, groups } = table;
  invariant(groups.length === slots, 'a table has another number of groups than of slots', {
    name,
    slots,
    groups: groups.length,
  });
  const layers = layersOf(tableId, stored);
  const changeKeys = changeKeysOf(tableId, stored);
  const mayAdd = takesChanges && slots > WHOLE_SLOTS_MAX;
  for (let below = mayAdd ? layers.length - 1 : -1; below >= 0; below--) {
    const change = tableChangeBetween(layers[below]!.table, table);
    const value = change && encodeChange(change);
    if (value === undefined || 2 * value.length > layers[below]!.length) continue;
    const joined = changeKeys.slice(below + 1).map(deletion);
    return {
      writes: [{ kind: 'put', key: changeKey(tableId, below + 1), value }, ...joined],
      changeCount: below + 1,
    };
  }
  const emptiedKeys = layers[0] ? partKeys(layers[0].table).slice(partKeys(table).length) : [];
  return {
    writes: [...wholeWrites(table), ...[...emptiedKeys, ...changeKeys].map(deletion)],
    changeCount: 0,
  };
}

export function tableDeletes(tableId: number, stored: StoredTables): readonly StoreWrite[] {
  const [whole] = layersOf(tableId, stored);
  if (whole === undefined) return [];
  return [...partKeys(whole.table), TABLE_PREFIX + tableId, ...changeKeysOf(tableId, stored)].map(deletion);
}

/** Sorted by id. Throws DATA_LOSS if a record is missing: a table without some of its slots must reach no node. */
export function decodeTables(stored: StoredTables): readonly TableInfo[] {
  return [...stored.records.keys()]
    .filter((key) => key.startsWith(TABLE_PREFIX))
    .map((key) => layersOf(Number(key.slice(TABLE_PREFIX.length)), stored).at(-1)!.table)
    .sort((a, b) => a.tableId - b.tableId);
}

/** The table's own record comes last: where records are written one by one (recover-metadata.ts), no reader finds it without its parts. */
function wholeWrites(table: TableInfo): readonly StoreWrite[] {
  const rows = table.groups.map(encodeGroupRow);
  const parts = partKeys(table).map((key, at): StoreWrite => {
    const some = rows.slice(at * GROUPS_A_RECORD, (at + 1) * GROUPS_A_RECORD);
    return { kind: 'put', key, value: JSON.stringify(some) };
  });
  const own: TableRow = { ...table, groups: isInParts(table) ? [] : rows };
  return [...parts, { kind: 'put', key: TABLE_PREFIX + table.tableId, value: JSON.stringify(own) }];
}

function deletion(key: string): StoreWrite {
  return { kind: 'delete', key };
}

/** The whole table first, then each change. None if the table is not stored. */
function layersOf(tableId: number, stored: StoredTables): readonly Layer[] {
  const own = stored.records.get(TABLE_PREFIX + tableId);
  if (own === undefined) return [];
  const table = decodeOwn(own, []);
  const recordOf = (key: string): StoreRecord =>
    stored.records.get(key) ?? damaged(table, `its record ${key} is missing`);
  // The number of slots says which parts count: the build of commit 859279b left obsolete parts in the store.
  const parts = table.groups.length > 0 ? [] : partKeys(table).map(recordOf);
  const layers = [wholeLayer(own, parts)];
  for (const key of changeKeysOf(tableId, stored)) layers.push(changedLayer(recordOf(key), [layers.at(-1)!]));
  return layers;
}

const decodeOwn = cached(({ value }): TableInfo => {
  const row = JSON.parse(value) as TableRow;
  return { ...row, groups: row.groups.map(decodeGroupRow) };
});

const decodePart = cached(({ value }) => (JSON.parse(value) as readonly GroupRow[]).map(decodeGroupRow));

const wholeLayer = cached((own, parts: readonly StoreRecord[]): Layer => {
  const table = decodeOwn(own, []);
  const groups = parts.length === 0 ? table.groups : parts.flatMap((part) => decodePart(part, []));
  const length = parts.reduce((sum, { value }) => sum + value.length, own.value.length);
  return { table: complete({ ...table, groups }), length };
});

const changedLayer = cached(({ value }, [below]: readonly Layer[]): Layer => {
  return { table: complete(withTableChange(below!.table, decodeChange(value))), length: value.length };
});

/**
 * Caches `decode` while the record and what else it reads are the same objects. Every PM decodes all records after each change, and unchanged
 * tables must remain the same objects: the topology change for the nodes is found by comparing object identity.
 */
function cached<Input, T>(
  decode: (record: StoreRecord, inputs: readonly Input[]) => T,
): (record: StoreRecord, inputs: readonly Input[]) => T {
  const results = new WeakMap<StoreRecord, { readonly inputs: readonly Input[]; readonly result: T }>();
  return (record, inputs) => {
    const known = results.get(record);
    if (known?.inputs.every((input, at) => input === inputs[at])) return known.result;
    const result = decode(record, inputs);
    results.set(record, { inputs, result });
    return result;
  };
}

/** Ignores rows beyond the last slot: the build of commit 859279b read the rows of obsolete parts back, and stored them again. */
function complete(table: TableInfo): TableInfo {
  const { slots, groups } = table;
  if (groups.length < slots) damaged(table, `its records hold ${groups.length} of its ${slots} slots`);
  return groups.length === slots ? table : { ...table, groups: groups.slice(0, slots) };
}

function damaged({ name }: TableInfo, why: string): never {
  const remedy = 'restore the store, or make the metadata anew in an empty one (talus pm recover)';
  throw new PmError('DATA_LOSS', `the metadata of table ${name} is damaged, as ${why}: ${remedy}`);
}

function encodeChange(change: TableChange): string {
  const groups = change.groups.map(({ slot, group }) => [slot, encodeGroupRow(group)] as const);
  const starts = change.starts.map(({ slot, at }) => [slot, at] as const);
  return JSON.stringify({ ...change, groups, starts } satisfies ChangeRow);
}

function decodeChange(value: string): TableChange {
  const row = JSON.parse(value) as ChangeRow;
  const groups = row.groups.map(([slot, group]) => ({ slot, group: decodeGroupRow(group) }));
  return { ...row, groups, starts: row.starts.map(([slot, at]) => ({ slot, at })) };
}

/** None for a table of few slots. */
function partKeys({ tableId, slots }: TableInfo): readonly string[] {
  const count = slots > GROUPS_A_RECORD ? Math.ceil(slots / GROUPS_A_RECORD) : 0;
  return Array.from({ length: count }, (_, part) => `${GROUPS_PREFIX}${tableId}/${part}`);
}

function changeKeysOf(tableId: number, { changeCounts }: StoredTables): readonly string[] {
  return Array.from({ length: changeCounts[tableId] ?? 0 }, (_, at) => changeKey(tableId, at + 1));
}

function changeKey(tableId: number, number: number): string {
  return `${CHANGES_PREFIX}${tableId}/${number}`;
}
