/**
 * How a table is stored in the metadata. Its groups are in its own record while they are few, as the first release wrote them:
 *
 *   meta/tables/<id>          the table, `groups` as rows (group-row.ts)
 *
 * A table of many slots has them in parts, so that no record comes near etcd's limit of 1.5 MiB, and a copy that moves costs some kilobytes:
 *
 *   meta/tables/<id>          the table, `groups` empty
 *   meta/groups/<id>/<part>   `GROUPS_A_RECORD` rows, in slot order
 *
 * A record of the first form that is too large by now takes the second with the table's next change.
 */

import { invariant } from '../assert.js';

import type { GroupInfo, TableInfo } from '../cluster/topology.js';
import { pushAll } from '../lists.js';

import { decodeGroupRow, encodeGroupRow, type GroupRow } from './group-row.js';
import type { StoreRecord, StoreWrite } from './store.js';

const TABLE_PREFIX = 'meta/tables/';
const GROUPS_PREFIX = 'meta/groups/';
/** A record of so many groups has 20 to 50 kB. */
export const GROUPS_A_RECORD = 1024;

interface StoredTable extends Omit<TableInfo, 'groups'> {
  readonly groups: readonly GroupRow[];
}

export function isInParts({ groups }: TableInfo): boolean {
  return groups.length > GROUPS_A_RECORD;
}

/** `before`: the table as it is stored now. Parts that merges have emptied are deleted. */
export function tableWrites(table: TableInfo, before?: TableInfo): readonly StoreWrite[] {
  const { name, slots, groups } = table;
  invariant(groups.length === slots, 'a table has another number of groups than of slots', {
    name,
    slots,
    groups: groups.length,
  });
  const rows = table.groups.map(encodeGroupRow);
  const key = TABLE_PREFIX + table.tableId;
  const own = (groups: readonly GroupRow[]): StoreWrite => ({
    ...{ kind: 'put', key },
    value: JSON.stringify({ ...table, groups } satisfies StoredTable),
  });
  const keys = partKeys(table);
  const emptied = (before === undefined ? [] : partKeys(before)).slice(keys.length).map(deletion);
  if (!isInParts(table)) return [own(rows), ...emptied];
  const parts = keys.map((part, at): StoreWrite => {
    const some = rows.slice(at * GROUPS_A_RECORD, (at + 1) * GROUPS_A_RECORD);
    return { kind: 'put', key: part, value: JSON.stringify(some) };
  });
  return [own([]), ...parts, ...emptied];
}

export function tableDeletes(table: TableInfo): readonly StoreWrite[] {
  return [TABLE_PREFIX + table.tableId, ...partKeys(table)].map(deletion);
}

function deletion(key: string): StoreWrite {
  return { kind: 'delete', key };
}

/** Sorted by id. */
export function decodeTables(records: readonly StoreRecord[]): readonly TableInfo[] {
  const byKey = new Map(records.map((record) => [record.key, record]));
  const decode = (record: StoreRecord): TableInfo => {
    const table = decodeOwn(record);
    return table.groups.length > 0 ? table : { ...table, groups: groupsInParts(table, byKey) };
  };
  return records
    .filter(({ key }) => key.startsWith(TABLE_PREFIX))
    .map(decode)
    .sort((a, b) => a.tableId - b.tableId);
}

const decodeOwn = once((value): TableInfo => {
  const stored = JSON.parse(value) as StoredTable;
  return { ...stored, groups: stored.groups.map(decodeGroupRow) };
});

const decodePart = once((value) => (JSON.parse(value) as readonly GroupRow[]).map(decodeGroupRow));

/** Caches `decode` by record object: every PM decodes all records after each change, and most are the same objects as before. */
function once<T>(decode: (value: string) => T): (record: StoreRecord) => T {
  const decoded = new WeakMap<StoreRecord, T>();
  return (record) => {
    if (!decoded.has(record)) decoded.set(record, decode(record.value));
    return decoded.get(record)!;
  };
}

/** The number of slots says which parts count: 859279b left emptied ones in the store. */
function groupsInParts(table: TableInfo, byKey: ReadonlyMap<string, StoreRecord>): readonly GroupInfo[] {
  const groups: GroupInfo[] = [];
  for (const key of partKeys(table)) {
    const record = byKey.get(key);
    if (record !== undefined) pushAll(groups, decodePart(record));
  }
  return groups;
}

/** None for a table whose groups are in its own record. */
function partKeys({ tableId, slots }: TableInfo): readonly string[] {
  const count = slots > GROUPS_A_RECORD ? Math.ceil(slots / GROUPS_A_RECORD) : 0;
  return Array.from({ length: count }, (_, part) => partKey(tableId, part));
}

function partKey(tableId: number, part: number): string {
  return `${GROUPS_PREFIX}${tableId}/${part}`;
}
