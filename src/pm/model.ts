/**
 * The metadata model of the placement manager (PM), and its encoding as records in the metadata store. There
 * is one `cluster` record (identity, epoch and id counters), one record per node and per removed node, one or
 * more records per table (`pm/table-records.ts`), one record for all users, and one for all operations. This
 * file performs no I/O.
 *
 * Invariants:
 * - Every change rewrites the cluster record and is conditional on its revision, so all changes are
 *   serialized.
 * - Id counters only increase, and are updated in the same transaction as the object that receives the id. No
 *   id is ever assigned twice.
 * - A table's records contain its Raft groups, one per slot (shard), with their initial voters and desired
 *   members. They are written before any node sees them.
 * - The initial voters never change. A member's incarnation, which distinguishes it from earlier replicas of
 *   the group on the same node, is assigned in the transaction that first makes it a desired member.
 */

import { databaseNumber } from '../cluster/databases.js';
import { FEATURE_LEVEL, FIRST_LEVEL } from '../cluster/features.js';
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

/** The prefix of all keys that PM lists and watches. */
export const METADATA_PREFIX = 'meta/';
export const CLUSTER_KEY = 'meta/cluster';
const NODE_PREFIX = 'meta/nodes/';
const REMOVED_PREFIX = 'meta/removed/';
/**
 * All users share one record, because there are few of them and they change together when a table is dropped.
 */
const USERS_KEY = 'meta/users';
const OPERATIONS_KEY = 'meta/operations';

export const DEFAULT_TABLE_NAME = 'default';
/**
 * The metadata format that the first release can read. No table is stored in chunks, and no slot has been
 * split or merged.
 */
export const MODEL_VERSION = 1;
const VERSION_WITH_CHUNKS = 2;
const VERSION_WITH_SPLITS = 3;
/**
 * The format of a store that `talus pm move` has marked. Older releases would ignore the marker and keep
 * managing the cluster, so this version makes them stop.
 */
const VERSION_WITH_MIGRATION = 4;
/**
 * The format of a store in which some table has change records, which are deltas that are stored instead of
 * rewriting the table (`pm/table-records.ts`).
 */
const VERSION_WITH_CHANGES = 5;
/** The format of a store in which some group row contains the fence of an unsafe recovery (`pm/group-row.ts`). */
const VERSION_WITH_FENCES = 6;
/**
 * The number of dropped table ids that are retained. A node that stays down while more tables than this are
 * dropped never deletes the data of the oldest ones.
 */
export const DROPPED_TABLES_MAX = 10_000;

export interface ClusterRecord {
  /**
   * The version of the storage format. `versionFor` picks the oldest one that can represent the metadata, so
   * that older releases can read it for as long as possible.
   */
  readonly version: number;
  readonly clusterId: string;
  /** The version of the metadata and of the topology built from it. Every commit increments it. */
  readonly epoch: number;
  readonly nextNodeId: number;
  readonly nextTableId: number;
  readonly nextGroupId: number;
  /** Defaults to 1. */
  readonly nextOperationId?: number;
  /**
   * The ids of the last `DROPPED_TABLES_MAX` dropped tables. Nodes delete data only for these tables, never
   * for a table that is merely missing.
   */
  readonly droppedTableIds?: readonly number[];
  /** The hash of the password from PM's configuration that was last applied to the default table. */
  readonly obeyedPasswordHash?: string;
  /**
   * The migration state. `talus pm move` sets it while this store waits for the metadata (`awaited`), and
   * after the metadata has moved out (`left`). No commit is possible while it is set.
   */
  readonly move?: MigrationState;
  /**
   * The number of change records that each table has in this store (`pm/table-records.ts`). Absent if no
   * table has any.
   */
  readonly changeCounts?: ChangeCounts;
  /**
   * A random id that is new in each transaction. A writer uses it to find out whether the last transaction
   * was its own.
   */
  readonly commitId: string;
}

export interface NodeRecord extends NodeInfo {
  /** The secret by which PM recognizes the node when it registers again. */
  readonly registrationKey: string;
  /** The feature level of the node's build. Defaults to `FIRST_LEVEL`. */
  readonly featureLevel?: number;
  /** Set while an operator is draining the node. A draining node receives no new replicas. */
  readonly draining?: true;
}

/**
 * The tombstone of a node that an operator removed. It lets PM recognize and reject the node if it comes
 * back.
 */
export interface RemovedNode {
  readonly nodeId: number;
  readonly name: string;
  readonly registrationKey: string;
  /** Wall clock time, for display only. */
  readonly removedAtMs: number;
}

/** The complete cluster metadata, decoded from the store. */
export interface State {
  readonly cluster: ClusterRecord;
  /** Sorted by id. */
  readonly nodes: readonly NodeRecord[];
  readonly removedNodes: readonly RemovedNode[];
  readonly tables: readonly TableInfo[];
  /** Users created by `ACL SETUSER`, sorted by name. */
  readonly users: readonly UserInfo[];
  /** Running operations and the most recently finished ones, sorted by id. */
  readonly operations: readonly Operation[];
}

/** A change to the metadata, before it is assigned an epoch and written. */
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
  /** Additional nodes to write. */
  readonly putNodes?: readonly NodeRecord[];
  /** Replaces the node's record with this tombstone. */
  readonly removeNode?: RemovedNode;
  readonly putTable?: TableInfo;
  /**
   * Additional tables to write. Each needs at least one write, and an etcd transaction allows at most 128.
   */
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

/**
 * Decodes the metadata from the store's records. Returns undefined if the cluster record has not been written
 * yet.
 */
export function decodeState(records: readonly StoreRecord[]): State | undefined {
  const clusterRecord = records.find(({ key }) => key === CLUSTER_KEY);
  if (clusterRecord === undefined) return undefined;
  const cluster = JSON.parse(clusterRecord.value) as ClusterRecord;
  const { version } = cluster;
  invariant(
    version >= MODEL_VERSION && version <= VERSION_WITH_FENCES,
    'unsupported metadata format version',
    {
      found: version,
    },
  );
  // While `talus pm move` is filling this store, the other records may be incomplete.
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

/**
 * Returns the store writes for a change, with the cluster record first. `after` is the state with the change
 * applied, and `records` are the store's records before the change.
 */
export function encodeChange(
  after: State,
  change: Change,
  records: ReadonlyMap<string, StoreRecord>,
): readonly StoreWrite[] {
  const { dropTableId } = change;
  const stored = { records, changeCounts: after.cluster.changeCounts ?? {} };
  const writes = simpleRecordWrites(change);
  const counts = { ...stored.changeCounts };
  for (const table of tablesPutBy(change)) {
    const { writes: tableUpdates, changeCount } = tableWrites(table, stored);
    pushAll(writes, tableUpdates);
    counts[table.tableId] = changeCount;
  }
  if (dropTableId !== undefined) {
    pushAll(writes, tableDeletes(dropTableId, stored));
    counts[dropTableId] = 0;
  }
  return [clusterWrite(after, counts), ...writes];
}

/** Returns the writes that save a complete state to an empty store, with the cluster record first. */
export function encodeState(state: State): readonly StoreWrite[] {
  const { nodes, removedNodes, tables, users, operations } = state;
  const nothing = { records: new Map(), changeCounts: {} };
  return [
    clusterWrite(state, {}),
    ...nodes.flatMap((putNode) => simpleRecordWrites({ putNode })),
    ...removedNodes.flatMap((removeNode) => simpleRecordWrites({ removeNode })),
    ...tables.flatMap((table) => tableWrites(table, nothing).writes),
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

/** Returns the writes for everything in a change except the cluster record and the tables. */
function simpleRecordWrites(change: Change): StoreWrite[] {
  const { removeNode, users, operations } = change;
  const writes: StoreWrite[] = [];
  if (users) writes.push({ kind: 'put', key: USERS_KEY, value: JSON.stringify(users) });
  if (operations) writes.push({ kind: 'put', key: OPERATIONS_KEY, value: JSON.stringify(operations) });
  for (const node of nodesPutBy(change))
    writes.push({ kind: 'put', key: NODE_PREFIX + node.nodeId, value: JSON.stringify(node) });
  if (removeNode) {
    writes.push({ kind: 'delete', key: NODE_PREFIX + removeNode.nodeId });
    writes.push({ kind: 'put', key: REMOVED_PREFIX + removeNode.nodeId, value: JSON.stringify(removeNode) });
  }
  return writes;
}

/**
 * Returns the state after `change`. Apart from `changeCounts`, it equals what `decodeState` would read back
 * from the store.
 */
export function applyChange(state: State, cluster: ClusterRecord, change: Change): State {
  const { removeNode, dropTableId } = change;
  const idOf = (node: { readonly nodeId: number }): number => node.nodeId;
  const nodes = nodesPutBy(change).reduce((all, node) => upsert(all, node, idOf), state.nodes);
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

/** Validates a table before it is written, because once it is in the store every PM reads it. */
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

/**
 * Returns whether the table is partitioned by key range instead of by hash, or has past or pending splits or
 * merges. Older versions would route the keys of such a table to the wrong slots.
 */
function needsSplitSupport({ by, cuts: splits, merges, starts }: TableInfo): boolean {
  return (by ?? splits ?? merges ?? starts) !== undefined;
}

function versionFor({ move, changeCounts }: ClusterRecord, tables: readonly TableInfo[]): number {
  if (tables.some(({ groups }) => groups.some(({ recovery }) => recovery?.fence))) return VERSION_WITH_FENCES;
  if (changeCounts !== undefined) return VERSION_WITH_CHANGES;
  if (move !== undefined) return VERSION_WITH_MIGRATION;
  if (tables.some(needsSplitSupport)) return VERSION_WITH_SPLITS;
  return tables.some(isChunked) ? VERSION_WITH_CHUNKS : MODEL_VERSION;
}

/** Returns the part of the metadata that is published to the nodes. */
export function buildTopology(state: State): Topology {
  const drainingNodeIds = state.nodes.filter(({ draining }) => draining).map(({ nodeId }) => nodeId);
  return {
    clusterId: state.cluster.clusterId,
    epoch: state.cluster.epoch,
    nextGroupId: state.cluster.nextGroupId,
    nodes: state.nodes.map(toNodeInfo),
    featureLevel: clusterFeatureLevel(state),
    tables: state.tables,
    ...(state.cluster.droppedTableIds && { droppedTableIds: state.cluster.droppedTableIds }),
    ...(state.removedNodes.length > 0 && { removedNodeIds: state.removedNodes.map(({ nodeId }) => nodeId) }),
    ...(drainingNodeIds.length > 0 && { drainingNodeIds }),
    ...(state.users.length > 0 && { users: state.users }),
  };
}

/** Returns the lowest feature level of all nodes, including those that are down. */
function clusterFeatureLevel({ nodes }: State): number {
  return minOf(
    nodes.map((node) => node.featureLevel ?? FIRST_LEVEL),
    FEATURE_LEVEL,
  );
}

/** Omits the fields that only PM needs. */
function toNodeInfo(node: NodeRecord): NodeInfo {
  const { registrationKey: _secret, featureLevel: _featureLevel, draining: _draining, ...info } = node;
  return info;
}

/**
 * Returns whether new replicas may be placed on the node, which requires that it is alive and not draining.
 */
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
 * Gives every numbered database the default user's password, regardless of what its own record contains. A
 * database's record still stores a password, possibly an outdated one, so that older releases do not treat
 * the database as unprotected.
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

/**
 * Returns the Raft group for a table name and slot number given by an operator. Throws if the table or slot
 * does not exist.
 */
export function requireSlot(state: State, tableName: string, slot: number): GroupInfo {
  const table = findTable(state, tableName);
  if (table === undefined)
    throw new PmError('NOT_FOUND', `table ${JSON.stringify(tableName)} does not exist`);
  const group = table.groups[slot];
  if (group !== undefined) return group;
  throw new PmError('INVALID_ARGUMENT', `slot: ${slot} is out of range, expected 0 to ${table.slots - 1}`);
}

function nodesPutBy({ putNode, putNodes = [] }: Change): readonly NodeRecord[] {
  return putNode === undefined ? putNodes : [putNode, ...putNodes];
}
