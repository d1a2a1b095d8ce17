/**
 * The difference between two topologies, so that each node gets some bytes and not a hundred thousand slots when one copy moves. Pure:
 * `withChange(before, changeBetween(before, after))` is `after`.
 */
import { grouped } from '../util/group-by.js';
import { FIRST_LEVEL, TABLE_CHANGES_LEVEL } from './features.js';
import {
  changesNothing,
  isSameData,
  type TableChange,
  tableChangeBetween,
  withTableChange,
} from './table-change.js';
import type { GroupInfo, NodeInfo, TableInfo, Topology, UserInfo } from './topology.js';

export interface TopologyChange {
  /** Epoch of the topology that it changes. */
  readonly fromEpoch: number;
  readonly epoch: number;
  readonly featureLevel?: number;
  /** Nodes that are new or have changed. */
  readonly nodes: readonly NodeInfo[];
  readonly goneNodeIds: readonly number[];
  /** New tables; below `TABLE_CHANGES_LEVEL` also those that have changed in more than single groups. If a table's `groups` is empty, the earlier ones stay. */
  readonly tables: readonly TableInfo[];
  readonly goneTableIds: readonly number[];
  /** From `TABLE_CHANGES_LEVEL` on: the changes of tables that were there before. Absent: none. */
  readonly tableChanges?: readonly TableChange[];
  /** Only below `TABLE_CHANGES_LEVEL`. */
  readonly groups: readonly GroupChange[];
  /** This list and the two below are sent whole, and are absent if unchanged. */
  readonly droppedTableIds?: readonly number[];
  readonly removedNodeIds?: readonly number[];
  readonly users?: readonly UserInfo[];
}

/** A changed group, or that of a new last slot, in a table that was there before. */
export interface GroupChange {
  readonly tableId: number;
  readonly slot: number;
  readonly group: GroupInfo;
}

const LISTS = ['droppedTableIds', 'removedNodeIds', 'users'] as const;

export function changeBetween(before: Topology, after: Topology): TopologyChange {
  const tables = new Map(before.tables.map((table) => [table.tableId, table]));
  const nodes = new Map(before.nodes.map((node) => [node.nodeId, node]));
  const lists = LISTS.filter((name) => !isSameData(before[name] ?? [], after[name] ?? []));
  const takesTableChanges = (after.featureLevel ?? FIRST_LEVEL) >= TABLE_CHANGES_LEVEL;
  const parts = after.tables.flatMap((table): readonly TablePart[] => {
    const known = tables.get(table.tableId);
    if (known === table) return [];
    if (known === undefined) return [{ table }];
    return [takesTableChanges ? tablePart(known, table) : partForOlderNodes(known, table)];
  });
  const tableChanges = parts.flatMap(({ change }) => change ?? []);
  return {
    fromEpoch: before.epoch,
    epoch: after.epoch,
    ...(after.featureLevel !== undefined && { featureLevel: after.featureLevel }),
    nodes: after.nodes.filter((node) => !isSameData(node, nodes.get(node.nodeId))),
    goneNodeIds: missing(nodes.keys(), new Set(after.nodes.map(({ nodeId }) => nodeId))),
    tables: parts.flatMap(({ table }) => table ?? []),
    goneTableIds: missing(tables.keys(), new Set(after.tables.map(({ tableId }) => tableId))),
    ...(tableChanges.length > 0 && { tableChanges }),
    groups: parts.flatMap(({ groups }) => groups ?? []),
    ...Object.fromEntries(lists.map((name) => [name, after[name] ?? []])),
  };
}

export function withChange(before: Topology, change: TopologyChange): Topology {
  const { epoch, featureLevel } = change;
  const lists = LISTS.map((name) => [name, change[name] ?? before[name] ?? []] as const);
  return {
    clusterId: before.clusterId,
    epoch,
    ...(featureLevel !== undefined && { featureLevel }),
    nodes: merged(before.nodes, change.nodes, change.goneNodeIds, ({ nodeId }) => nodeId),
    tables: tablesAfter(before, change),
    ...Object.fromEntries(lists.filter(([, list]) => list.length > 0)),
  };
}

/** What a change of the topology says about one table. */
interface TablePart {
  readonly table?: TableInfo;
  readonly change?: TableChange;
  readonly groups?: readonly GroupChange[];
}

function tablePart(before: TableInfo, after: TableInfo): TablePart {
  const change = tableChangeBetween(before, after);
  if (change === undefined) return { table: after };
  return changesNothing(before, change) ? {} : { change };
}

/** Older nodes need all starts with each split, and all groups with each merge. */
function partForOlderNodes(before: TableInfo, after: TableInfo): TablePart {
  if (after.groups.length < before.groups.length) return { table: after };
  const { tableId } = after;
  const groups = after.groups.flatMap((group, slot) =>
    isSameData(group, before.groups[slot]) ? [] : [{ tableId, slot, group }],
  );
  const table = { ...after, groups: [] };
  return isSameData({ ...before, groups: [] }, table) ? { groups } : { table, groups };
}

function tablesAfter(before: Topology, change: TopologyChange): readonly TableInfo[] {
  const known = new Map(before.tables.map((table) => [table.tableId, table]));
  const changed = new Map(
    change.tables.map((table) => {
      const groups = table.groups.length > 0 ? table.groups : (known.get(table.tableId)?.groups ?? []);
      return [table.tableId, { ...table, groups }];
    }),
  );
  for (const one of change.tableChanges ?? []) {
    const { tableId } = one.settings;
    changed.set(tableId, withTableChange(known.get(tableId)!, one));
  }
  for (const [tableId, changes] of grouped(change.groups, ({ tableId }) => tableId)) {
    const table = changed.get(tableId) ?? known.get(tableId)!;
    const groups = table.groups.slice();
    for (const { slot, group } of changes) groups[slot] = group;
    changed.set(tableId, { ...table, groups });
  }
  return merged(before.tables, [...changed.values()], change.goneTableIds, ({ tableId }) => tableId);
}

/** Sorted by id, as in PM's topology. */
function merged<T>(
  before: readonly T[],
  changed: readonly T[],
  gone: readonly number[],
  idOf: (one: T) => number,
): readonly T[] {
  if (changed.length + gone.length === 0) return before;
  const replaced = new Set([...gone, ...changed.map(idOf)]);
  const staying = before.filter((one) => !replaced.has(idOf(one)));
  return [...staying, ...changed].sort((a, b) => idOf(a) - idOf(b));
}

function missing(before: Iterable<number>, after: ReadonlySet<number>): readonly number[] {
  return [...before].filter((id) => !after.has(id));
}
