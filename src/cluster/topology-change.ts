/**
 * The difference between two topologies, so that each node gets some bytes and not a hundred thousand slots when one copy moves. Pure:
 * `withChange(before, changeBetween(before, after))` is `after`.
 */
import { grouped } from '../grouped.js';
import { FIRST_LEVEL, KEPT_STARTS_LEVEL } from './features.js';
import type { GroupInfo, NodeInfo, TableInfo, Topology, UserInfo } from './topology.js';

export interface TopologyChange {
  /** Epoch of the topology that it changes. */
  readonly fromEpoch: number;
  readonly epoch: number;
  readonly featureLevel?: number;
  /** Nodes that are new or have changed. */
  readonly nodes: readonly NodeInfo[];
  readonly goneNodeIds: readonly number[];
  /** Tables that are new, or have changed in more than single groups. If a table's `groups` is empty, the earlier ones stay. */
  readonly tables: readonly TableInfo[];
  /** Ids of the `tables` whose `starts` hold only the new ones. Absent: none. */
  readonly keptStartsTableIds?: readonly number[];
  readonly goneTableIds: readonly number[];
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
  const lists = LISTS.filter((name) => !isSame(before[name] ?? [], after[name] ?? []));
  const changed = after.tables.filter((table) => table !== tables.get(table.tableId));
  const mayKeepStarts = (after.featureLevel ?? FIRST_LEVEL) >= KEPT_STARTS_LEVEL;
  const entries = changed.flatMap((table) => tableChange(tables.get(table.tableId), table, mayKeepStarts));
  const keptStartsTableIds = entries
    .filter(({ keepsStarts }) => keepsStarts)
    .map(({ table }) => table.tableId);
  return {
    fromEpoch: before.epoch,
    epoch: after.epoch,
    ...(after.featureLevel !== undefined && { featureLevel: after.featureLevel }),
    nodes: after.nodes.filter((node) => !isSame(node, nodes.get(node.nodeId))),
    goneNodeIds: missing(nodes.keys(), new Set(after.nodes.map(({ nodeId }) => nodeId))),
    tables: entries.map(({ table }) => table),
    ...(keptStartsTableIds.length > 0 && { keptStartsTableIds }),
    goneTableIds: missing(tables.keys(), new Set(after.tables.map(({ tableId }) => tableId))),
    groups: changed.flatMap((table) => groupChanges(tables.get(table.tableId), table)),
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

/** Slots whose group is another object than before. Groups that have not changed are the same object, mostly. */
export function differingSlots(before: readonly GroupInfo[], after: readonly GroupInfo[]): readonly number[] {
  const slots: number[] = [];
  if (before === after) return slots;
  for (let slot = 0; slot < after.length; slot++) if (after[slot] !== before[slot]) slots.push(slot);
  return slots;
}

function tableChange(
  before: TableInfo | undefined,
  after: TableInfo,
  mayKeepStarts: boolean,
): readonly { readonly table: TableInfo; readonly keepsStarts: boolean }[] {
  if (!hasSlotsOf(before, after)) return [{ table: after, keepsStarts: false }];
  const added = addedStarts(before, after);
  const isSameStarts = before.starts === after.starts || added?.length === 0;
  const settings = settingsOf(after);
  if (isSameStarts && isSame(settingsOf(before), settings)) return [];
  if (!mayKeepStarts || added === undefined) return [{ table: { ...after, groups: [] }, keepsStarts: false }];
  return [{ table: { ...settings, ...(added.length > 0 && { starts: added }) }, keepsStarts: true }];
}

function settingsOf({ starts: _starts, ...table }: TableInfo): TableInfo {
  return { ...table, groups: [] };
}

/** The starts that were appended. Undefined unless all earlier starts are unchanged. */
function addedStarts({ starts: before }: TableInfo, { starts: after }: TableInfo): TableInfo['starts'] {
  if (before === undefined || after === undefined) return undefined;
  const isKept = before === after || before.every((start, slot) => start === after[slot]);
  return isKept ? after.slice(before.length) : undefined;
}

function groupChanges(before: TableInfo | undefined, after: TableInfo): readonly GroupChange[] {
  if (!hasSlotsOf(before, after)) return [];
  const { tableId, groups } = after;
  return differingSlots(before.groups, groups)
    .filter((slot) => !isSame(groups[slot]!, before.groups[slot]))
    .map((slot) => ({ tableId, slot, group: groups[slot]! }));
}

/** Whether the table has at least as many slots as before: then only the groups that differ are sent. */
function hasSlotsOf(before: TableInfo | undefined, after: TableInfo): before is TableInfo {
  return before !== undefined && before.groups.length <= after.groups.length;
}

function tablesAfter(before: Topology, change: TopologyChange): readonly TableInfo[] {
  const known = new Map(before.tables.map((table) => [table.tableId, table]));
  const keptStarts = new Set(change.keptStartsTableIds);
  const changed = new Map(
    change.tables.map((table) => {
      const { tableId, groups, starts: added } = table;
      const { groups: knownGroups = [], starts = [] } = known.get(tableId) ?? {};
      const kept = keptStarts.has(tableId) && { starts: added ? starts.concat(added) : starts };
      return [tableId, { ...table, ...kept, groups: groups.length > 0 ? groups : knownGroups }];
    }),
  );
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

/** Compares plain data by its JSON. Mostly both are the same object, which saves that work. */
function isSame(one: object, other: object | undefined): boolean {
  return one === other || (other !== undefined && JSON.stringify(one) === JSON.stringify(other));
}
