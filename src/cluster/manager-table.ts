/**
 * The table that holds the placement manager's metadata where the nodes carry the manager: one slot, placed, replicated and repaired like
 * any other. Its name is one that no operator can give a table, and no client can select it.
 */
import type { TableInfo } from './topology.js';

export const MANAGER_TABLE = '@manager';

/** Enough to survive the loss of two nodes; there are fewer while there are fewer machines. */
export const MANAGER_TABLE_REPLICAS = 5;

/** The manager's table with one replica, on this node. PM adds the others as machines join. */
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

/** All tables but the manager's own. */
export function userTables<Table extends Pick<TableInfo, 'name'>>(
  tables: readonly Table[],
): readonly Table[] {
  return tables.some(isManagerTable) ? tables.filter((table) => !isManagerTable(table)) : tables;
}

/** The group of the manager's slot; undefined where the manager is a process of its own. */
export function managerGroupId(tables: readonly TableInfo[]): number | undefined {
  return tables.find(isManagerTable)?.groups[0]?.groupId;
}
