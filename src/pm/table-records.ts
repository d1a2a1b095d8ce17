/**
 * The storage format of a table's definition in the metadata store of the placement manager (PM). Most of a
 * definition is `groups`, which lists the Raft group of each slot (shard) and may have thousands of entries.
 *
 * A table with few slots is a single record, `meta/tables/<id>`, in which each group is encoded as a row, a
 * compact array of numbers (`pm/group-row.ts`). This is the format of the first release.
 *
 * A table with many slots is stored in chunks, so that no record comes close to etcd's limit of 1.5 MiB. Its
 * main record then has empty `groups`, and each record `meta/groups/<id>/<chunk>` holds `GROUPS_PER_RECORD`
 * rows in slot order. A table that has outgrown the single record is converted the next time it is written in
 * full.
 *
 * A large table is not rewritten in full for every split, merge or replica move. Instead, deltas
 * (`cluster/table-change.ts`) are layered on top of it as change records, `meta/changes/<id>/<number>`. They
 * are numbered from 1, each applies to the layer below it, and the cluster record stores how many there are.
 *
 * A change record is at most half the size of the layer below it. A larger delta is merged with the change
 * record below, or causes a full rewrite if there is none. A table therefore has at most about ten change
 * records, which fit in one etcd transaction, and a changed slot is rewritten about ten times.
 */

import { applyTableChange, diffTable, type TableChange } from '../cluster/table-change.js';
import type { Position, TableInfo } from '../cluster/topology.js';
import { invariant } from '../util/assert.js';
import { plural } from '../util/plural.js';
import { PmError } from './errors.js';
import { decodeGroupRow, encodeGroupRow, type GroupRow } from './group-row.js';
import type { StoreRecord, StoreWrite } from './store.js';

const TABLE_PREFIX = 'meta/tables/';
const GROUPS_PREFIX = 'meta/groups/';
const CHANGES_PREFIX = 'meta/changes/';
/** A record with this many groups takes 20 to 50 kB. */
export const GROUPS_PER_RECORD = 1024;
/**
 * A table with at most this many slots is always written in full. That takes only a few kilobytes, and older
 * versions can read it.
 */
export const FULL_WRITE_SLOTS_MAX = 128;

/**
 * The number of change records of each table, keyed by table id. Tables without change records are omitted.
 */
export type ChangeCounts = Readonly<Record<number, number>>;

/** The current contents of the store. */
export interface StoredTables {
  readonly records: ReadonlyMap<string, StoreRecord>;
  readonly changeCounts: ChangeCounts;
}

export interface TableWrites {
  readonly writes: readonly StoreWrite[];
  /** The number of change records that the table has after these writes. */
  readonly changeCount: number;
}

/** The JSON form of a table's main record. */
export interface TableRow extends Omit<TableInfo, 'groups'> {
  readonly groups: readonly GroupRow[];
}

/**
 * The JSON form of a change record. `starts` has the hash slot or key at which each changed slot's range
 * begins.
 */
export interface ChangeRow extends Omit<TableChange, 'groups' | 'starts'> {
  readonly groups: readonly (readonly [slot: number, group: GroupRow])[];
  readonly starts: readonly (readonly [slot: number, at: Position])[];
}

/**
 * The table as it was last written in full, or as it is after one of its change records. `length` is the size
 * of this layer's own records.
 */
interface Layer {
  readonly table: TableInfo;
  readonly length: number;
}

export function isChunked({ groups }: TableInfo): boolean {
  return groups.length > GROUPS_PER_RECORD;
}

/**
 * Returns the writes that replace the stored table.
 *
 * Searches from the top layer down for one against which the delta is at most half that layer's size. The
 * delta then replaces all change records above that layer. If no layer qualifies, the table is written in
 * full.
 */
export function tableWrites(table: TableInfo, stored: StoredTables): TableWrites {
  const { tableId, name, slots, groups } = table;
  invariant(groups.length === slots, "a table's group count must equal its slot count", {
    name,
    slots,
    groups: groups.length,
  });
  const layers = readLayers(tableId, stored);
  const changeKeys = allChangeKeys(tableId, stored);
  const mayWriteDelta = slots > FULL_WRITE_SLOTS_MAX;
  for (let below = mayWriteDelta ? layers.length - 1 : -1; below >= 0; below--) {
    const change = diffTable(layers[below]!.table, table);
    const value = change && encodeChange(change);
    if (value === undefined || 2 * value.length > layers[below]!.length) continue;
    const mergedDeletes = changeKeys.slice(below + 1).map(deletion);
    return {
      writes: [{ kind: 'put', key: changeKey(tableId, below + 1), value }, ...mergedDeletes],
      changeCount: below + 1,
    };
  }
  const obsoleteChunkKeys = layers[0] ? chunkKeys(layers[0].table).slice(chunkKeys(table).length) : [];
  return {
    writes: [...fullWrites(table), ...[...obsoleteChunkKeys, ...changeKeys].map(deletion)],
    changeCount: 0,
  };
}

export function tableDeletes(tableId: number, stored: StoredTables): readonly StoreWrite[] {
  const [base] = readLayers(tableId, stored);
  if (base === undefined) return [];
  return [...chunkKeys(base.table), TABLE_PREFIX + tableId, ...allChangeKeys(tableId, stored)].map(deletion);
}

/**
 * Decodes all tables, sorted by id. Throws `DATA_LOSS` if a record is missing, because a table with missing
 * slots must never be published to the nodes.
 */
export function decodeTables(stored: StoredTables): readonly TableInfo[] {
  return [...stored.records.keys()]
    .filter((key) => key.startsWith(TABLE_PREFIX))
    .map((key) => readLayers(Number(key.slice(TABLE_PREFIX.length)), stored).at(-1)!.table)
    .sort((a, b) => a.tableId - b.tableId);
}

/**
 * Returns the writes that store the table in full. The main record comes last, so that when records are
 * written one by one (`pm/recover-metadata.ts`), no reader finds it without its chunks.
 */
function fullWrites(table: TableInfo): readonly StoreWrite[] {
  const rows = table.groups.map(encodeGroupRow);
  const chunks = chunkKeys(table).map((key, at): StoreWrite => {
    const chunkRows = rows.slice(at * GROUPS_PER_RECORD, (at + 1) * GROUPS_PER_RECORD);
    return { kind: 'put', key, value: JSON.stringify(chunkRows) };
  });
  const mainRecord: TableRow = { ...table, groups: isChunked(table) ? [] : rows };
  return [...chunks, { kind: 'put', key: TABLE_PREFIX + table.tableId, value: JSON.stringify(mainRecord) }];
}

function deletion(key: string): StoreWrite {
  return { kind: 'delete', key };
}

/**
 * Returns the base layer followed by one layer per change record, or an empty list if the table is not
 * stored.
 */
function readLayers(tableId: number, stored: StoredTables): readonly Layer[] {
  const mainRecord = stored.records.get(TABLE_PREFIX + tableId);
  if (mainRecord === undefined) return [];
  const table = decodeMainRecord(mainRecord, []);
  const requireRecord = (key: string): StoreRecord =>
    stored.records.get(key) ?? throwCorruptTable(table, `record ${key} is missing`);
  // The slot count determines which chunks are valid, because an earlier build left obsolete chunks in the
  // store.
  const chunks = table.groups.length > 0 ? [] : chunkKeys(table).map(requireRecord);
  const layers = [baseLayer(mainRecord, chunks)];
  for (const key of allChangeKeys(tableId, stored))
    layers.push(deltaLayer(requireRecord(key), [layers.at(-1)!]));
  return layers;
}

const decodeMainRecord = memoizeDecoder(({ value }): TableInfo => {
  const row = JSON.parse(value) as TableRow;
  return { ...row, groups: row.groups.map(decodeGroupRow) };
});

const decodeChunk = memoizeDecoder(({ value }) =>
  (JSON.parse(value) as readonly GroupRow[]).map(decodeGroupRow),
);

const baseLayer = memoizeDecoder((mainRecord, chunks: readonly StoreRecord[]): Layer => {
  const table = decodeMainRecord(mainRecord, []);
  const groups = chunks.length === 0 ? table.groups : chunks.flatMap((chunk) => decodeChunk(chunk, []));
  const length = chunks.reduce((sum, { value }) => sum + value.length, mainRecord.value.length);
  return { table: checkSlotCount({ ...table, groups }), length };
});

const deltaLayer = memoizeDecoder(({ value }, [below]: readonly Layer[]): Layer => {
  return { table: checkSlotCount(applyTableChange(below!.table, decodeChange(value))), length: value.length };
});

/**
 * Memoizes `decode` for as long as the record and its other inputs are the same objects. Every PM decodes all
 * records after each change, and unchanged tables must keep their object identity, because the topology delta
 * for the nodes is computed by comparing identities.
 */
function memoizeDecoder<Input, T>(
  decode: (record: StoreRecord, inputs: readonly Input[]) => T,
): (record: StoreRecord, inputs: readonly Input[]) => T {
  const results = new WeakMap<StoreRecord, { readonly inputs: readonly Input[]; readonly result: T }>();
  return (record, inputs) => {
    const entry = results.get(record);
    if (entry?.inputs.every((input, at) => input === inputs[at])) return entry.result;
    const result = decode(record, inputs);
    results.set(record, { inputs, result });
    return result;
  };
}

/**
 * Throws if the table has fewer groups than slots. Ignores groups beyond the last slot, because an earlier
 * build read rows from obsolete chunks and stored them again.
 */
function checkSlotCount(table: TableInfo): TableInfo {
  const { slots, groups } = table;
  if (groups.length < slots)
    throwCorruptTable(table, `its records contain only ${groups.length} of its ${plural(slots, 'slot')}`);
  return groups.length === slots ? table : { ...table, groups: groups.slice(0, slots) };
}

function throwCorruptTable({ name }: TableInfo, reason: string): never {
  const remedy =
    'restore the metadata store from a backup, or rebuild the metadata in an empty store with talus pm recover';
  throw new PmError('DATA_LOSS', `the metadata of table ${name} is corrupt (${reason}); ${remedy}`);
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

/** Returns the keys of the table's chunks, or an empty list if the table fits in its main record. */
function chunkKeys({ tableId, slots }: TableInfo): readonly string[] {
  const count = slots > GROUPS_PER_RECORD ? Math.ceil(slots / GROUPS_PER_RECORD) : 0;
  return Array.from({ length: count }, (_, chunk) => `${GROUPS_PREFIX}${tableId}/${chunk}`);
}

function allChangeKeys(tableId: number, { changeCounts }: StoredTables): readonly string[] {
  return Array.from({ length: changeCounts[tableId] ?? 0 }, (_, at) => changeKey(tableId, at + 1));
}

function changeKey(tableId: number, number: number): string {
  return `${CHANGES_PREFIX}${tableId}/${number}`;
}
