/**
 * What PM keeps: one `cluster` record (identity, epoch, counters), one record per node and per removed node, one or more per table
 * (table-records.ts), one for all users and one for all operations. Plain data, no I/O.
 *
 * Invariants:
 *   - Every change rewrites the cluster record, and compares its revision, so all changes are serialized.
 *   - Counters only grow and are taken in the same transaction as what they number: no id is ever given twice.
 *   - A table's records hold its groups, with initial voters and desired members; they are written before any node gets them.
 *   - The initial voters never change. A group's incarnations are numbered in the transaction that first desires them.
 */

import { databaseNumber } from '../cluster/databases.js';
import { FEATURE_LEVEL, FIRST_LEVEL, TABLE_CHANGES_LEVEL } from '../cluster/features.js';
import {
  DEFAULT_TABLE_ID,
  type GroupInfo,
  type NodeInfo,
  type TableInfo,
  type Topology,
  type UserInfo,
} from '../cluster/topology.js';
import { invariant } from '../util/assert.js';
import { minOf, pushAll } from '../util/lists.js';
import { PmError } from './errors.js';
import type { MigrationState } from './migration/migration-state.js';
import type { Operation } from './operations/operation.js';
import type { StoreRecord, StoreWrite } from './store.js';
import { type ChangeCounts, decodeTables, isChunked, tableDeletes, tableWrites } from './table-records.js';

/** Prefix of all keys that PM lists and watches. */
export const METADATA_PREFIX = 'meta/';
export const CLUSTER_KEY = 'meta/cluster';
const NODE_PREFIX = 'meta/nodes/';
const REMOVED_PREFIX = 'meta/removed/';
/** One record holds all users: they are few, and change together when a table is dropped. */
const USERS_KEY = 'meta/users';
const OPERATIONS_KEY = 'meta/operations';

export const DEFAULT_TABLE_NAME = 'default';
/** Version of metadata that the first release can read: no table is in parts, and none was split or merged. */
export const MODEL_VERSION = 1;
const VERSION_WITH_CHUNKS = 2;
const VERSION_WITH_SPLITS = 3;
/** Version of a store that `talus pm move` has marked. Earlier releases would ignore the mark and keep managing: this number stops them. */
const VERSION_WITH_MIGRATION = 4;
/** Version of a store in which a table has change records (table-records.ts). */
const VERSION_WITH_CHANGES = 5;
/** How many ids of dropped tables are kept. A node that was down for more drops than this never deletes the data of the oldest. */
export const DROPPED_TABLES_MAX = 10_000;

export interface ClusterRecord {
  readonly version: number;
  readonly clusterId: string;
  readonly epoch: number;
  readonly nextNodeId: number;
  readonly nextTableId: number;
  readonly nextGroupId: number;
  /** Absent: 1. */
  readonly nextOperationId?: number;
  /** The newest `DROPPED_TABLES_MAX`. Nodes delete the data of the tables named here, never of tables that are merely missing. */
  readonly droppedTableIds?: readonly number[];
  /** Hash of the configured password that table default was last given. */
  readonly obeyedPasswordHash?: string;
  /** Set by `talus pm move` while this store awaits the metadata, and after the metadata has left it. No commit is possible then. */
  readonly move?: MigrationState;
  /** How many change records the tables have in this store (table-records.ts). Absent: none has any. */
  readonly changeCounts?: ChangeCounts;
  /** Random, new in each transaction: shows whose transaction was the last one. */
  readonly commitId: string;
}

export interface NodeRecord extends NodeInfo {
  readonly registrationKey: string;
  /** Feature level of the node's build; absent: the first. */
  readonly featureLevel?: number;
  /** Set while an operator drains the node: it gets no new copies. */
  readonly draining?: true;
}

/** The tombstone of a node that an operator removed: enough to recognize and refuse it if it comes back. */
export interface RemovedNode {
  readonly nodeId: number;
  readonly name: string;
  readonly registrationKey: string;
  /** Wall clock; for display only. */
  readonly removedAtMs: number;
}

export interface State {
  readonly cluster: ClusterRecord;
  /** Sorted by id. */
  readonly nodes: readonly NodeRecord[];
  readonly removedNodes: readonly RemovedNode[];
  readonly tables: readonly TableInfo[];
  /** Made by ACL SETUSER, sorted by name. */
  readonly users: readonly UserInfo[];
  /** Running operations and the newest that ended, sorted by id. */
  readonly operations: readonly Operation[];
}

/** A change of the state, before it is numbered and written. */
export interface Change {
  readonly cluster?: Partial<
    Pick<
      ClusterRecord,
      | 'nextNodeId'
      | 'nextTableId'
      | 'nextGroupId'
      | 'nextOperationId'
      | 'droppedTableIds'
      | 'obeyedPasswordHash'
      | 'move'
    >
  >;
  readonly putNode?: NodeRecord;
  /** Takes the place of the node's record. */
  readonly removeNode?: RemovedNode;
  readonly putTable?: TableInfo;
  /** Further tables. Each takes at least one write, and a transaction of etcd has at most 128. */
  readonly putTables?: readonly TableInfo[];
  readonly dropTableId?: number;
  /** Replaces all users. */
  readonly users?: readonly UserInfo[];
  /** Replaces all operations. */
  readonly operations?: readonly Operation[];
}

export function initialClusterRecord(clusterId: string): ClusterRecord {
  return {
    version: MODEL_VERSION,
    clusterId,
    epoch: 1,
    nextNodeId: 1,
    nextTableId: DEFAULT_TABLE_ID + 1,
    nextGroupId: 1,
    commitId: '',
  };
}

export function emptyState(clusterId: string): State {
  const nothing = { nodes: [], removedNodes: [], tables: [], users: [], operations: [] };
  return { cluster: initialClusterRecord(clusterId), ...nothing };
}

/** Undefined while the cluster record has not been written. */
export function decodeState(records: readonly StoreRecord[]): State | undefined {
  const clusterRecord = records.find(({ key }) => key === CLUSTER_KEY);
  if (clusterRecord === undefined) return undefined;
  const cluster = JSON.parse(clusterRecord.value) as ClusterRecord;
  const { version } = cluster;
  invariant(
    version >= MODEL_VERSION && version <= VERSION_WITH_CHANGES,
    'unsupported metadata format version',
    {
      found: version,
    },
  );
  // While `talus pm move` fills this store, the other records may be incomplete.
  if (cluster.move?.kind === 'awaited') return { ...emptyState(cluster.clusterId), cluster };
  const withPrefix = (prefix: string): readonly StoreRecord[] =>
    records.filter(({ key }) => key.startsWith(prefix));
  const byKey = new Map(records.map((record) => [record.key, record]));
  return {
    cluster,
    nodes: withPrefix(NODE_PREFIX)
      .map(({ value }) => JSON.parse(value) as NodeRecord)
      .sort((a, b) => a.nodeId - b.nodeId),
    removedNodes: withPrefix(REMOVED_PREFIX)
      .map(({ value }) => JSON.parse(value) as RemovedNode)
      .sort((a, b) => a.nodeId - b.nodeId),
    tables: withDatabasePasswords(decodeTables({ records: byKey, changeCounts: cluster.changeCounts ?? {} })),
    users: withPrefix(USERS_KEY).flatMap(({ value }) => JSON.parse(value) as UserInfo[]),
    operations: withPrefix(OPERATIONS_KEY).flatMap(({ value }) => JSON.parse(value) as Operation[]),
  };
}

/** The store's writes for a change, the cluster record first. `after` is the state with the change, `records` are those of the store without it. */
export function encodeChange(
  after: State,
  change: Change,
  records: ReadonlyMap<string, StoreRecord>,
): readonly StoreWrite[] {
  const { dropTableId } = change;
  const stored = { records, changeCounts: after.cluster.changeCounts ?? {} };
  // PMs are upgraded before the nodes, so every PM has at least the nodes' feature level.
  const supportsDeltas = clusterFeatureLevel(after) >= TABLE_CHANGES_LEVEL;
  const writes = simpleRecordWrites(change);
  const counts = { ...stored.changeCounts };
  for (const table of tablesPutBy(change)) {
    const { writes: tableUpdates, changeCount } = tableWrites(table, stored, supportsDeltas);
    pushAll(writes, tableUpdates);
    counts[table.tableId] = changeCount;
  }
  if (dropTableId !== undefined) {
    pushAll(writes, tableDeletes(dropTableId, stored));
    counts[dropTableId] = 0;
  }
  return [clusterWrite(after, counts), ...writes];
}

/** The writes that store a whole state in an empty store, the cluster record first. */
export function encodeState(state: State): readonly StoreWrite[] {
  const { nodes, removedNodes, tables, users, operations } = state;
  const nothing = { records: new Map(), changeCounts: {} };
  return [
    clusterWrite(state, {}),
    ...nodes.flatMap((putNode) => simpleRecordWrites({ putNode })),
    ...removedNodes.flatMap((removeNode) => simpleRecordWrites({ removeNode })),
    ...tables.flatMap((table) => tableWrites(table, nothing, false).writes),
    ...(users.length > 0 ? simpleRecordWrites({ users }) : []),
    ...(operations.length > 0 ? simpleRecordWrites({ operations }) : []),
  ];
}

function clusterWrite(state: State, counts: ChangeCounts): StoreWrite {
  const { changeCounts: _before, ...rest } = state.cluster;
  const nonZeroCounts = Object.entries(counts).filter(([, count]) => count > 0);
  const cluster = {
    ...rest,
    ...(nonZeroCounts.length > 0 && { changeCounts: Object.fromEntries(nonZeroCounts) }),
  };
  const value = JSON.stringify({ ...cluster, version: versionFor(cluster, state.tables) });
  return { kind: 'put', key: CLUSTER_KEY, value };
}

/** The writes for all of a change but the cluster record and the tables. */
function simpleRecordWrites({ putNode, removeNode, users, operations }: Change): StoreWrite[] {
  const writes: StoreWrite[] = [];
  if (users) writes.push({ kind: 'put', key: USERS_KEY, value: JSON.stringify(users) });
  if (operations) writes.push({ kind: 'put', key: OPERATIONS_KEY, value: JSON.stringify(operations) });
  if (putNode)
    writes.push({ kind: 'put', key: NODE_PREFIX + putNode.nodeId, value: JSON.stringify(putNode) });
  if (removeNode) {
    writes.push({ kind: 'delete', key: NODE_PREFIX + removeNode.nodeId });
    writes.push({ kind: 'put', key: REMOVED_PREFIX + removeNode.nodeId, value: JSON.stringify(removeNode) });
  }
  return writes;
}

/** The state after `change`, as decodeState would read it back, apart from `changeCounts`. */
export function applyChange(state: State, cluster: ClusterRecord, change: Change): State {
  const { putNode, removeNode, dropTableId } = change;
  const idOf = (node: { readonly nodeId: number }): number => node.nodeId;
  const nodes = putNode ? upsert(state.nodes, putNode, idOf) : state.nodes;
  const put = tablesPutBy(change);
  for (const table of put) checkTable(state, table, dropTableId);
  const replacedIds = new Set([dropTableId, ...put.map(({ tableId }) => tableId)]);
  const unchanged = state.tables.filter(({ tableId }) => !replacedIds.has(tableId));
  const tables =
    put.length === 0
      ? unchanged
      : withDatabasePasswords([...unchanged, ...put].sort((a, b) => a.tableId - b.tableId));
  return {
    cluster: { ...cluster, version: versionFor(cluster, tables) },
    nodes: nodes.filter((node) => node.nodeId !== removeNode?.nodeId),
    removedNodes: removeNode ? upsert(state.removedNodes, removeNode, idOf) : state.removedNodes,
    tables,
    users: change.users ?? state.users,
    operations: change.operations ?? state.operations,
  };
}

/** Runs before the table is written: once it is in the store, every manager would read it. */
function checkTable({ tables }: State, table: TableInfo, dropTableId: number | undefined): void {
  const { tableId, name, slots, groups } = table;
  invariant(dropTableId === undefined, 'a single change must not both write and drop a table', {
    tableId,
    dropTableId,
  });
  invariant(groups.length === slots, "a table's group count must equal its slot count", {
    name,
    slots,
    groups: groups.length,
  });
  const isUnique = tables.every((other) => (other.tableId === tableId) === (other.name === name));
  invariant(isUnique, 'two tables must not share a name or an id', { tableId, name });
}

function tablesPutBy({ putTable, putTables = [] }: Change): readonly TableInfo[] {
  return putTable === undefined ? putTables : [putTable, ...putTables];
}

/** Slots were or are being split or merged, or keys lie by range: earlier versions would look for keys in the wrong slots. */
export function needsSplitSupport({ by, cuts: splits, merges, starts }: TableInfo): boolean {
  return (by ?? splits ?? merges ?? starts) !== undefined;
}

function versionFor({ move, changeCounts }: ClusterRecord, tables: readonly TableInfo[]): number {
  if (changeCounts !== undefined) return VERSION_WITH_CHANGES;
  if (move !== undefined) return VERSION_WITH_MIGRATION;
  if (tables.some(needsSplitSupport)) return VERSION_WITH_SPLITS;
  return tables.some(isChunked) ? VERSION_WITH_CHUNKS : MODEL_VERSION;
}

/** The part of the state that nodes get. */
export function buildTopology(state: State): Topology {
  return {
    clusterId: state.cluster.clusterId,
    epoch: state.cluster.epoch,
    nodes: state.nodes.map(toNodeInfo),
    featureLevel: clusterFeatureLevel(state),
    tables: state.tables,
    ...(state.cluster.droppedTableIds && { droppedTableIds: state.cluster.droppedTableIds }),
    ...(state.removedNodes.length > 0 && { removedNodeIds: state.removedNodes.map(({ nodeId }) => nodeId) }),
    ...(state.users.length > 0 && { users: state.users }),
  };
}

/** The lowest level of all nodes. */
export function clusterFeatureLevel({ nodes }: State): number {
  return minOf(
    nodes.map((node) => node.featureLevel ?? FIRST_LEVEL),
    FEATURE_LEVEL,
  );
}

/** Leaves out what only PM needs. */
function toNodeInfo(node: NodeRecord): NodeInfo {
  const { registrationKey: _secret, featureLevel: _featureLevel, draining: _draining, ...info } = node;
  return info;
}

/** Whether the node may get new copies. */
export function acceptsReplicas(node: NodeRecord, view: { isAlive(nodeId: number): boolean }): boolean {
  return node.draining !== true && view.isAlive(node.nodeId);
}

export function findTable(state: State, name: string): TableInfo | undefined {
  return state.tables.find((table) => table.name === name);
}

export function allGroups(state: State): readonly GroupInfo[] {
  return state.tables.flatMap((table) => table.groups);
}

function upsert<T>(list: readonly T[], item: T, idOf: (item: T) => number): readonly T[] {
  const others = list.filter((other) => idOf(other) !== idOf(item));
  return [...others, item].sort((a, b) => idOf(a) - idOf(b));
}

/**
 * Gives all numbered databases the default user's password, whatever their own records say. A database's record still holds a password, possibly an
 * outdated one, so that an earlier release doesn't take it for unprotected.
 */
function withDatabasePasswords(tables: readonly TableInfo[]): readonly TableInfo[] {
  const { passwordHash, olderPasswordHash } = tables.find(({ name }) => name === DEFAULT_TABLE_NAME) ?? {};
  const passwords = {
    ...(passwordHash && { passwordHash }),
    ...(olderPasswordHash && { olderPasswordHash }),
  };
  return tables.map((table) =>
    inheritsDefaultPassword(table) ? { ...withoutPassword(table), ...passwords } : table,
  );
}

function inheritsDefaultPassword(table: TableInfo): boolean {
  return table.name !== DEFAULT_TABLE_NAME && databaseNumber(table) !== undefined;
}

function withoutPassword({
  passwordHash: _newest,
  olderPasswordHash: _older,
  ...table
}: TableInfo): TableInfo {
  return table;
}

/** The group behind a table's name and a slot's number, as an operator types them. */
export function requireSlot(state: State, tableName: string, slot: number): GroupInfo {
  const table = findTable(state, tableName);
  if (table === undefined)
    throw new PmError('NOT_FOUND', `table ${JSON.stringify(tableName)} does not exist`);
  const group = table.groups[slot];
  if (group !== undefined) return group;
  throw new PmError('INVALID_ARGUMENT', `slot: ${slot} is out of range, expected 0 to ${table.slots - 1}`);
}
