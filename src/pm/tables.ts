/**
 * Computes the metadata changes that create a table or a numbered database, change a table's replica count,
 * and drop a table. These functions perform no I/O. The placement manager (PM) commits their results.
 *
 * A table is an independent keyspace that is divided into slots (shards), each replicated by one Raft group.
 * A numbered database is the table behind Redis' `SELECT <number>`. The metadata holds only each group's
 * desired members, and the group's leader performs the membership changes.
 */

import { DATABASES_MAX, findDatabaseTable } from '../cluster/databases.js';
import { desiredMembers, desiredNodeIds, hasMember, INCARNATION_MAX } from '../cluster/group-members.js';
import {
  DEFAULT_TABLE_ID,
  type GroupInfo,
  type GroupMember,
  type NodeInfo,
  type TableInfo,
} from '../cluster/topology.js';
import { invariant } from '../util/assert.js';
import { plural } from '../util/plural.js';
import { PmError } from './errors.js';
import type { SlotLeadership } from './home-nodes.js';
import {
  acceptsReplicas,
  allGroups,
  type Change,
  DEFAULT_TABLE_NAME,
  DROPPED_TABLES_MAX,
  findTable,
  type State,
} from './model.js';
import { countMachines, planPlacement, replicasByNode } from './replica-placement.js';
import { type ReplicasView, rejectIfQuorumLost } from './replicas/quorum.js';
import {
  feasibleReplicaCount,
  placementCandidates,
  replicaCountFields,
  targetReplicaCount,
} from './replicas/replica-count.js';
import { planResize } from './replicas/resize.js';
import { type NewTable, rejectIfManagerTable } from './validate.js';

export interface TableDefaults {
  readonly slots: number;
  readonly replicas: number;
  /** Set if the table is partitioned by key range instead of by hash. */
  readonly by?: 'range';
  readonly password?: string;
}

export interface TableWithPasswordHash extends Omit<NewTable, 'password'> {
  readonly passwordHash: string | undefined;
}

/** The state of nodes and replicas according to the nodes' reports. */
export interface NodeRegistryView extends ReplicasView {
  /** Returns the group's voters, or undefined if the group has no leader. */
  votersOf(groupId: number): readonly GroupMember[] | undefined;
}

/** A table starts with one slot and is split as it grows, so commands on a small table never span slots. */
export const SLOTS_DEFAULT = 1;
const REPLICAS_DEFAULT = 3;

/**
 * The inputs for placing a new table: which nodes are alive, which nodes lead existing groups, and which
 * nodes are preferred as leaders.
 */
export interface PlacementView {
  readonly spreadsLeaders: boolean;
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): { readonly nodeId: number } | undefined;
  readonly preferred: ReadonlySet<number>;
}

export function planCreateTable(
  state: State,
  desired: TableWithPasswordHash,
  nodeRegistry: PlacementView,
): Change {
  rejectIfTableExists(state, desired);
  if (desired.name !== DEFAULT_TABLE_NAME && state.users.some(({ name }) => name === desired.name)) {
    const reason = `cannot create table ${desired.name}: the name conflicts with an existing ACL user (a table's name is also its owner's user name)`;
    throw new PmError('ALREADY_EXISTS', reason);
  }
  const { replicas: wanted = REPLICAS_DEFAULT } = desired;
  const { nodes, replicaCount } = placementCandidates(wanted, state, nodeRegistry);
  if (replicaCount < 1)
    throw new PmError(
      'FAILED_PRECONDITION',
      'cannot create the table: no node is available to hold its replicas',
    );
  const slots = desired.by === 'range' ? 1 : (desired.slots ?? SLOTS_DEFAULT);
  const isDefault = desired.name === DEFAULT_TABLE_NAME;
  const tableId = isDefault ? DEFAULT_TABLE_ID : nextUserTableId(state);
  const { name, mode, by, passwordHash } = desired;
  const optionalFields = { ...(by && { by }), ...(passwordHash !== undefined && { passwordHash }) };
  const table = {
    tableId,
    name,
    slots,
    mode,
    ...replicaCountFields(wanted, replicaCount),
    ...optionalFields,
    ...(isDefault && { sharesPassword: true as const }),
  };
  return planTableOnNodes(state, table, nodes, nodeRegistry);
}

export function rejectIfTableExists(state: State, { name, mode }: Pick<NewTable, 'name' | 'mode'>): void {
  const table = findTable(state, name);
  if (!table) return;
  const modeHint = table.mode === mode ? '' : ` in ${table.mode} mode, and a table's mode cannot be changed`;
  throw new PmError('ALREADY_EXISTS', `table ${JSON.stringify(name)} already exists${modeHint}`);
}

/** Returns an unused table id. Ids below `DATABASES_MAX` are reserved for numbered databases. */
export function nextUserTableId({ cluster }: State): number {
  return Math.max(cluster.nextTableId, DATABASES_MAX);
}

/** Returns the change that creates this table and places its Raft groups on the given nodes. */
export function planTableOnNodes(
  state: State,
  table: Omit<TableInfo, 'groups'>,
  nodes: readonly NodeInfo[],
  view: PlacementView,
): Change {
  const replicaCounts = replicasByNode(state.tables.flatMap(({ groups }) => groups));
  const sets = planPlacement({
    nodes: nodes.map((node) => ({ ...node, replicas: replicaCounts.get(node.nodeId) ?? 0 })),
    slots: table.slots,
    replicas: table.replicas,
    existingLeaders: currentLeaderships(state, view),
    spreadsLeaders: view.spreadsLeaders,
  });
  // `birthNodeIds` lists a group's initial voters. The first one campaigns first, so put preferred nodes
  // first and nodes that are down last.
  const rank = (nodeId: number): number => (!view.isAlive(nodeId) ? 2 : view.preferred.has(nodeId) ? 0 : 1);
  const firstGroupId = state.cluster.nextGroupId;
  const isFresh = allGroups(state).every(({ groupId }) => groupId < firstGroupId);
  invariant(isFresh, 'group id is already in use', { firstGroupId });
  const groups = sets.map((set, slot): GroupInfo => {
    const birthNodeIds = [...set].sort((a, b) => rank(a) - rank(b));
    return { groupId: firstGroupId + slot, birthNodeIds };
  });
  const nextTableId = table.tableId < DATABASES_MAX ? state.cluster.nextTableId : table.tableId + 1;
  return {
    putTable: { ...table, groups },
    cluster: { nextTableId, nextGroupId: firstGroupId + table.slots },
  };
}

/**
 * Returns the current leaders, each as its group's only candidate, so that no existing leader moves because
 * of a new table.
 */
function currentLeaderships(state: State, view: PlacementView): readonly SlotLeadership[] {
  return state.tables.flatMap(({ tableId, groups }) =>
    groups.flatMap(({ groupId }) => {
      const leaderNodeId = view.leaderOf(groupId)?.nodeId;
      return leaderNodeId === undefined
        ? []
        : [
            {
              groupId,
              tableId,
              leaderNodeId,
              targetNodeIds: [leaderNodeId],
              memberNodeIds: [leaderNodeId],
              load: 0,
            },
          ];
    }),
  );
}

/**
 * Returns the change that gives each of the table's groups `wanted` desired members, or as many as fit on the
 * available machines. Returns undefined if that is already the desired number, even if some of those replicas
 * do not exist yet.
 *
 * Members that remain keep their identity. An added node always becomes a new member, even if it held a
 * replica of the group before.
 */
export function planSetReplicas(
  state: State,
  name: string,
  wanted: number,
  nodeRegistry: NodeRegistryView,
): Change | undefined {
  const table = findTable(state, name);
  if (!table) throw new PmError('NOT_FOUND', `table ${JSON.stringify(name)} does not exist`);
  const nodes = state.nodes.map((node) => ({ ...node, alive: acceptsReplicas(node, nodeRegistry) }));
  const machines = countMachines(nodes.filter(({ alive }) => alive));
  // Keep existing replicas even if their nodes are down.
  const replicas = Math.max(feasibleReplicaCount(wanted, machines), Math.min(wanted, table.replicas));
  const { replicasWanted: _before, ...rest } = table;
  const after = { ...rest, ...replicaCountFields(wanted, replicas) };
  const lengths = table.groups.map((group) => desiredNodeIds(group).length);
  if (lengths.every((length) => length === replicas)) {
    const isUnchanged = table.replicas === replicas && targetReplicaCount(table) === wanted;
    return isUnchanged ? undefined : { putTable: after };
  }
  const tableGroups = new Set(table.groups);
  rejectIfQuorumLost(state, nodeRegistry, (group) => tableGroups.has(group));
  if (replicas > machines && lengths.some((length) => length < replicas)) {
    const reason = `some slots of table ${name} need more replicas, but the cluster has only ${plural(machines, 'available machine')}`;
    throw new PmError('FAILED_PRECONDITION', `${reason}; start another node first`);
  }
  const others = state.tables.filter((other) => other !== table);
  const replicaCounts = replicasByNode(others.flatMap(({ groups }) => groups));
  const sets = planResize({
    nodes: nodes.map((node) => ({ ...node, replicas: replicaCounts.get(node.nodeId) ?? 0 })),
    sets: table.groups.map((group) => {
      const voters = nodeRegistry.votersOf(group.groupId) ?? desiredMembers(group);
      const absent = desiredMembers(group).filter((member) => !hasMember(voters, member));
      return { nodeIds: desiredNodeIds(group), nonVoters: absent.map(({ nodeId }) => nodeId) };
    }),
    replicas,
  });
  const groups = table.groups.map((group, slot) => withMembers(group, sets[slot]!));
  return { putTable: { ...after, groups } };
}

export function planDropTable(state: State, name: string): Change {
  if (name === DEFAULT_TABLE_NAME) {
    throw new PmError('FAILED_PRECONDITION', 'the default table cannot be dropped; use FLUSHDB to empty it');
  }
  rejectIfManagerTable(name, 'it cannot be dropped');
  const table = findTable(state, name);
  if (!table) throw new PmError('NOT_FOUND', `table ${JSON.stringify(name)} does not exist`);
  const dropped = [...(state.cluster.droppedTableIds ?? []), table.tableId];
  // Revoke access to the table, so that these users do not gain access to a future table with the same name.
  const users = state.users.map((user) =>
    user.tables === undefined
      ? user
      : { ...user, tables: user.tables.filter((tableName) => tableName !== name) },
  );
  return {
    dropTableId: table.tableId,
    cluster: { droppedTableIds: dropped.slice(-DROPPED_TABLES_MAX) },
    ...(state.users.length > 0 && { users }),
  };
}

/**
 * Returns the group with the given nodes as its desired members. A member is identified by its node id and an
 * incarnation, which distinguishes it from earlier replicas on the same node. Existing members keep their
 * incarnation, and new members get the next one.
 */
export function withMembers(group: GroupInfo, nodeIds: readonly number[]): GroupInfo {
  invariant(new Set(nodeIds).size === nodeIds.length, 'a node must not hold two replicas of the same slot', {
    groupId: group.groupId,
    nodeIds,
  });
  invariant(nodeIds.length > 0, 'a slot must have at least one member', { groupId: group.groupId });
  const before = new Map(desiredMembers(group).map((member) => [member.nodeId, member]));
  let next = group.nextIncarnation ?? 1;
  const members = nodeIds.map((nodeId): GroupMember => before.get(nodeId) ?? { nodeId, incarnation: next++ });
  if (next > INCARNATION_MAX) {
    const reason = `Raft group ${group.groupId} cannot add another member: it has used all ${INCARNATION_MAX} member ids`;
    throw new PmError('FAILED_PRECONDITION', reason);
  }
  return { ...group, members, nextIncarnation: next };
}

/**
 * Returns the change that creates a numbered database with the settings of the default table, or undefined if
 * the database already exists.
 *
 * - The database starts with one slot, regardless of how many the default table has, and is split as it
 *   grows.
 * - It can be created while a node is down, because clients select their database on startup whatever state
 *   the cluster is in. Some of its replicas may then be placed on nodes that are down, but never so many that
 *   a slot lacks a quorum.
 */
export function planCreateDatabase(state: State, number: number, view: PlacementView): Change | undefined {
  if (findDatabaseTable(state.tables, number) !== undefined) return undefined;
  const defaultTable = findTable(state, DEFAULT_TABLE_NAME);
  if (defaultTable === undefined)
    throw new PmError('UNAVAILABLE', 'the default table has not been created yet');
  const { mode, passwordHash } = defaultTable;
  // Nodes delete the data of every dropped table id, so such an id must never be reused.
  const wasDropped = state.cluster.droppedTableIds?.includes(number) === true;
  const tableId = wasDropped ? nextUserTableId(state) : number;
  const password = passwordHash === undefined ? {} : { passwordHash };
  const wanted = targetReplicaCount(defaultTable);
  const { nodes, replicaCount } = placementCandidates(wanted, state, view);
  if (replicaCount * 2 <= defaultTable.replicas) {
    const alive = countMachines(state.nodes.filter((node) => acceptsReplicas(node, view)));
    const reason = `cannot create the database: a majority of its ${plural(defaultTable.replicas, 'replica')} must be placed on live nodes, but the cluster has only ${plural(alive, 'available machine')}`;
    throw new PmError('UNAVAILABLE', reason);
  }
  const table = {
    tableId,
    name: String(number),
    slots: SLOTS_DEFAULT,
    mode,
    ...replicaCountFields(wanted, replicaCount),
    ...password,
  };
  return planTableOnNodes(state, table, nodes, view);
}
