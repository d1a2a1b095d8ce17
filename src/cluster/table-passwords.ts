/**
 * Decides which password protects a table. A table without a password of its own requires that of the default
 * table, if the default table shares it. It does in new clusters, whereas upgraded clusters must opt in,
 * because their clients may not know that password.
 */
import type { TableInfo } from './topology.js';

export type PasswordHashes = Pick<TableInfo, 'passwordHash' | 'olderPasswordHash'>;

export function hashesOf({ passwordHash, olderPasswordHash }: PasswordHashes): PasswordHashes {
  return { ...(passwordHash && { passwordHash }), ...(olderPasswordHash && { olderPasswordHash }) };
}

/** Returns the table whose password a client must present to use `table`, or undefined if none is needed. */
export function passwordSource(table: TableInfo, defaultTable: TableInfo | undefined): TableInfo | undefined {
  if (table.passwordHash !== undefined) return table;
  return defaultTable?.sharesPassword && defaultTable.passwordHash !== undefined ? defaultTable : undefined;
}
