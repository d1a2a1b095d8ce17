/**
 * Delta encoding for the cluster topology, which lists the nodes, the tables and the Raft group of each slot
 * (shard). When one replica moves, the placement manager (PM) sends each node a few bytes instead of a
 * topology that may have a hundred thousand slots.
 *
 * Invariant: `applyTopologyChange(before, diffTopology(before, after))` equals `after`.
 */
import {
  applyTableChange,
  diffTable,
  isEmptyTableChange,
  isSameData,
  type TableChange,
} from './table-change.js';
import type { GroupInfo, NodeInfo, TableInfo, Topology, UserInfo } from './topology.js';

export interface TopologyChange {
  /** The epoch (version) of the topology to which this delta applies. */
  readonly fromEpoch: number;
  readonly epoch: number;
  readonly featureLevel?: number;
  readonly nextGroupId?: number;
  /** Nodes that are new or have changed. */
  readonly nodes: readonly NodeInfo[];
  readonly goneNodeIds: readonly number[];
  /**
   * New tables, and those that have no delta. If a table's `groups` is empty, as in a change that was stored below
   * feature level 6, its previous groups are kept.
   */
  readonly tables: readonly TableInfo[];
  readonly goneTableIds: readonly number[];
  /** Deltas for existing tables. Absent if there are none. */
  readonly tableChanges?: readonly TableChange[];
  /** Empty, except in a change that was stored below feature level 6. */
  readonly groups: readonly GroupChange[];
  /** This list and the next three are sent in full when they change, and are absent otherwise. */
  readonly droppedTableIds?: readonly number[];
  readonly removedNodeIds?: readonly number[];
  readonly drainingNodeIds?: readonly number[];
  readonly users?: readonly UserInfo[];
}

/** A changed group in an existing table, or the group of a slot that was appended to the table. */
export interface GroupChange {
  readonly tableId: number;
  readonly slot: number;
  readonly group: GroupInfo;
}

const LISTS = ['droppedTableIds', 'removedNodeIds', 'drainingNodeIds', 'users'] as const;

export function diffTopology(before: Topology, after: Topology): TopologyChange {
  const tables = new Map(before.tables.map((table) => [table.tableId, table]));
  const nodes = new Map(before.nodes.map((node) => [node.nodeId, node]));
  const lists = LISTS.filter((name) => !isSameData(before[name] ?? [], after[name] ?? []));
  const diffs = after.tables.flatMap((table): readonly TableDiff[] => {
    const known = tables.get(table.tableId);
    if (known === table) return [];
    if (known === undefined) return [{ table }];
    return [diffKnownTable(known, table)];
  });
  const tableChanges = diffs.flatMap(({ change }) => change ?? []);
  return {
    fromEpoch: before.epoch,
    epoch: after.epoch,
    ...(after.featureLevel !== undefined && { featureLevel: after.featureLevel }),
    ...(after.nextGroupId !== undefined && { nextGroupId: after.nextGroupId }),
    nodes: after.nodes.filter((node) => !isSameData(node, nodes.get(node.nodeId))),
    goneNodeIds: removedIds(nodes.keys(), new Set(after.nodes.map(({ nodeId }) => nodeId))),
    tables: diffs.flatMap(({ table }) => table ?? []),
    goneTableIds: removedIds(tables.keys(), new Set(after.tables.map(({ tableId }) => tableId))),
    ...(tableChanges.length > 0 && { tableChanges }),
    groups: [],
    ...Object.fromEntries(lists.map((name) => [name, after[name] ?? []])),
  };
}

export function applyTopologyChange(before: Topology, change: TopologyChange): Topology {
  const { epoch, featureLevel, nextGroupId } = change;
  const lists = LISTS.map((name) => [name, change[name] ?? before[name] ?? []] as const);
  return {
    clusterId: before.clusterId,
    epoch,
    ...(featureLevel !== undefined && { featureLevel }),
    ...(nextGroupId !== undefined && { nextGroupId }),
    nodes: mergeById(before.nodes, change.nodes, change.goneNodeIds, ({ nodeId }) => nodeId),
    tables: tablesAfter(before, change),
    ...Object.fromEntries(lists.filter(([, list]) => list.length > 0)),
  };
}

/** The part of a topology delta that concerns one table. */
interface TableDiff {
  readonly table?: TableInfo;
  readonly change?: TableChange;
}

function diffKnownTable(before: TableInfo, after: TableInfo): TableDiff {
  const change = diffTable(before, after);
  if (change === undefined) return { table: after };
  return isEmptyTableChange(before, change) ? {} : { change };
}

function tablesAfter(before: Topology, change: TopologyChange): readonly TableInfo[] {
  const known = new Map(before.tables.map((table) => [table.tableId, table]));
  const changed = new Map(
    change.tables.map((table) => {
      const groups = table.groups.length > 0 ? table.groups : (known.get(table.tableId)?.groups ?? []);
      return [table.tableId, { ...table, groups }];
    }),
  );
  for (const tableChange of change.tableChanges ?? []) {
    const { tableId } = tableChange.settings;
    changed.set(tableId, applyTableChange(known.get(tableId)!, tableChange));
  }
  for (const [tableId, changes] of Map.groupBy(change.groups, ({ tableId }) => tableId)) {
    const table = changed.get(tableId) ?? known.get(tableId)!;
    const groups = table.groups.slice();
    for (const { slot, group } of changes) groups[slot] = group;
    changed.set(tableId, { ...table, groups });
  }
  return mergeById(before.tables, [...changed.values()], change.goneTableIds, ({ tableId }) => tableId);
}

/** Applies updates and deletions to a list. The result is sorted by id, as in PM's topology. */
function mergeById<T>(
  before: readonly T[],
  changed: readonly T[],
  deletedIds: readonly number[],
  idOf: (item: T) => number,
): readonly T[] {
  if (changed.length + deletedIds.length === 0) return before;
  const replaced = new Set([...deletedIds, ...changed.map(idOf)]);
  const unchanged = before.filter((item) => !replaced.has(idOf(item)));
  return [...unchanged, ...changed].sort((a, b) => idOf(a) - idOf(b));
}

function removedIds(before: Iterable<number>, after: ReadonlySet<number>): readonly number[] {
  return [...before].filter((id) => !after.has(id));
}
