/**
 * Redis' numbered databases, which are tables: database 0 is table default, and database 3 is a table called `3` that comes into
 * being when it is first selected. All belong to the default user, and its password opens them.
 *
 * Operators can't call a table by digits alone, so these names are free. A table's id is the database's number, unless a table that is
 * gone had it; tables that were made under such an id before there were databases keep it, and SELECT leads to them.
 */
import { DEFAULT_TABLE_ID, type TableInfo } from './topology.js';

/** Redis' own default. Table ids below it are kept for databases. */
export const DATABASES_MAX = 16;

/** The number of a database; undefined for a table that an operator named. */
export function databaseNumber({ tableId, name }: Pick<TableInfo, 'tableId' | 'name'>): number | undefined {
  if (tableId === DEFAULT_TABLE_ID) return 0;
  return /^\d+$/.test(name) ? Number(name) : undefined;
}

/** The table that `SELECT <number>` selects. */
export function findDatabaseTable(tables: readonly TableInfo[], number: number): TableInfo | undefined {
  return (
    tables.find((table) => databaseNumber(table) === number) ??
    tables.find((table) => table.tableId === number && databaseNumber(table) === undefined)
  );
}
