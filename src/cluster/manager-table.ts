/**
 * The system table in which the built-in placement manager (PM) stores its metadata. The table has a single
 * slot, which is placed, replicated and repaired like any other slot. Its name is not a valid name for a user
 * table, and clients cannot select it.
 */
import type { TableInfo } from './topology.js';

export const MANAGER_TABLE = '@manager';

/**
 * Five replicas tolerate the loss of two nodes. The table has fewer replicas while the cluster has fewer than
 * five machines.
 */
export const MANAGER_TABLE_REPLICAS = 5;

/**
 * Returns the metadata table with a single replica on the given node, which is the initial voter
 * (`birthNodeIds`). PM adds more replicas as machines join.
 */
export function managerTable(tableId: number, groupId: number, nodeId: number): TableInfo {
  return {
    ...{ tableId, name: MANAGER_TABLE, mode: 'quorum', slots: 1 },
    ...{ replicas: 1, replicasWanted: MANAGER_TABLE_REPLICAS },
    groups: [{ groupId, birthNodeIds: [nodeId] }],
  };
}

export function isManagerTable({ name }: Pick<TableInfo, 'name'>): boolean {
  return name === MANAGER_TABLE;
}

/** Returns all tables except PM's metadata table. */
export function userTables<Table extends Pick<TableInfo, 'name'>>(
  tables: readonly Table[],
): readonly Table[] {
  return tables.some(isManagerTable) ? tables.filter((table) => !isManagerTable(table)) : tables;
}

/** Returns the Raft group id of the metadata slot, or undefined if the cluster uses a standalone PM. */
export function managerGroupId(tables: readonly TableInfo[]): number | undefined {
  return tables.find(isManagerTable)?.groups[0]?.groupId;
}
