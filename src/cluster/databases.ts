/**
 * Maps Redis' numbered databases to tables. Database 0 is the table `default`. Database 3 is a table named
 * `3`, which is created when a client first selects it. All databases belong to the default user and are
 * protected by that user's password.
 *
 * Operators cannot create a table whose name consists only of digits, so these names never conflict. The
 * table id equals the database number, unless a dropped table already used that id. Tables that were given
 * such an id before Talus supported databases keep it, and `SELECT` with that number selects them.
 */
import { DEFAULT_TABLE_ID, type TableInfo } from './topology.js';

/**
 * The number of databases, which matches Redis' default. Table ids below this value are reserved for
 * databases.
 */
export const DATABASES_MAX = 16;

/** Returns the table's database number, or undefined for a table that an operator named. */
export function databaseNumber({ tableId, name }: Pick<TableInfo, 'tableId' | 'name'>): number | undefined {
  if (tableId === DEFAULT_TABLE_ID) return 0;
  return /^\d+$/.test(name) ? Number(name) : undefined;
}

/** Returns the table that `SELECT <number>` selects. */
export function findDatabaseTable(tables: readonly TableInfo[], number: number): TableInfo | undefined {
  return (
    tables.find((table) => databaseNumber(table) === number) ??
    tables.find((table) => table.tableId === number && databaseNumber(table) === undefined)
  );
}
