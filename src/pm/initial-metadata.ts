/**
 * Metadata that is built from a node's topology: the first of a new cluster (node/disk/init-cluster.ts), and that which replaces lost metadata
 * (recover-metadata.ts). A slot made by `talus pm move` gets only a mark instead, and waits for the metadata (pm/migration/migration-state.ts). Pure.
 *
 * In a recovery, changes that no node knows of are lost, and may have given out ids. So every counter skips far ahead, and so does the epoch: the new
 * topology is then newer than that of any node that was down.
 */

import { DATABASES_MAX } from '../cluster/databases.js';
import { FEATURE_LEVEL } from '../cluster/features.js';
import { desiredMembers, INCARNATION_MAX } from '../cluster/group-members.js';
import { isManagerTable, managerTable, userTables } from '../cluster/manager-table.js';
import type { GroupInfo, Topology } from '../cluster/topology.js';
import { maxOf } from '../util/lists.js';
import { reservedState } from './migration/destination.js';
import { slotMigrationId } from './migration/migration-state.js';
import { emptyState, MODEL_VERSION, type NodeRecord, type State } from './model.js';

/** Epoch of a new cluster's topology before any manager has written. */
const FIRST_EPOCH = 1;

export interface InitialMetadataOptions {
  /** Registration key of the node whose manager writes the initial metadata. */
  readonly registrationKey: string;
  readonly commitId: string;
  readonly nowMs: number;
}

/** The initial metadata for an empty manager's slot, from the topology of the node that leads it. */
export function buildInitialState(topology: Topology, options: InitialMetadataOptions): State {
  const { registrationKey, commitId, nowMs } = options;
  const { clusterId, epoch, nodes, tables } = topology;
  const metadataTable = tables.find(isManagerTable);
  if (metadataTable?.movedIn)
    return reservedState(clusterId, slotMigrationId(metadataTable.groups[0]!.groupId));
  if (epoch !== FIRST_EPOCH) return buildRecoveredState(topology, commitId, nowMs);
  const next = (ids: readonly number[]): number => maxOf(ids, 0) + 1;
  const empty = emptyState(clusterId);
  return {
    ...empty,
    cluster: {
      ...empty.cluster,
      nextNodeId: next(nodes.map(({ nodeId }) => nodeId)),
      nextTableId: next(tables.map(({ tableId }) => tableId)),
      nextGroupId: next(tables.flatMap(({ groups }) => groups.map(({ groupId }) => groupId))),
    },
    nodes: nodes.map((node) => ({ ...node, registrationKey, featureLevel: FEATURE_LEVEL })),
    tables,
  };
}

/** How far a recovery advances each counter: further than a PM counts while a topology is on its way to the nodes. */
const EPOCHS_SKIPPED = 10_000;
const IDS_SKIPPED = 1000;
const GROUP_IDS_SKIPPED = 1_000_000;
const INCARNATIONS_SKIPPED = 100;

/** The topology with the latest epoch. It holds all that older ones of the same cluster do. */
export function newestTopology(topologies: readonly Topology[]): Topology {
  return topologies.reduce((newest, other) => (other.epoch > newest.epoch ? other : newest));
}

/** The topology with the manager's table dropped. Nodes then destroy its replicas, so that the old manager can't run beside the new one. */
export function withoutManagerTable(topology: Topology): Topology {
  const { tables, droppedTableIds = [] } = topology;
  const droppedIds = tables.filter(isManagerTable).map(({ tableId }) => tableId);
  if (droppedIds.length === 0) return topology;
  return { ...topology, tables: userTables(tables), droppedTableIds: [...droppedTableIds, ...droppedIds] };
}

/** The topology with a new manager's table whose only voter is this node. Its epoch is above any that a node knows. */
export function withNewManagerTable(topology: Topology, nodeId: number): Topology {
  const without = withoutManagerTable(topology);
  const groupIds = topology.tables.flatMap(({ groups }) => groups.map(({ groupId }) => groupId));
  const tableIds = [...topology.tables.map((table) => table.tableId), ...(topology.droppedTableIds ?? [])];
  const table = managerTable(
    Math.max(largest(tableIds), DATABASES_MAX) + IDS_SKIPPED,
    largest(groupIds) + GROUP_IDS_SKIPPED,
    nodeId,
  );
  return { ...without, epoch: topology.epoch + EPOCHS_SKIPPED, tables: [...without.tables, table] };
}

export function buildRecoveredState(topology: Topology, commitId: string, nowMs: number): State {
  const {
    clusterId,
    epoch,
    nodes,
    tables,
    featureLevel,
    droppedTableIds = [],
    removedNodeIds = [],
    users = [],
  } = topology;
  const groups = tables.flatMap((table) => table.groups);
  const memberNodeIds = (group: GroupInfo): readonly number[] => [
    ...group.birthNodeIds,
    ...desiredMembers(group).map(({ nodeId }) => nodeId),
  ];
  const nodeIds = [...nodes.map(({ nodeId }) => nodeId), ...removedNodeIds, ...groups.flatMap(memberNodeIds)];
  return {
    cluster: {
      version: MODEL_VERSION,
      clusterId,
      epoch: epoch + EPOCHS_SKIPPED,
      nextNodeId: largest(nodeIds) + IDS_SKIPPED,
      nextTableId: largest([...tables.map(({ tableId }) => tableId), ...droppedTableIds]) + IDS_SKIPPED,
      nextGroupId: largest(groups.map(({ groupId }) => groupId)) + GROUP_IDS_SKIPPED,
      ...(droppedTableIds.length > 0 && { droppedTableIds }),
      commitId,
    },
    // Each node sends its key and its build's level when it registers the next time (nodes/registration.ts).
    nodes: nodes.map(
      (node): NodeRecord => ({ ...node, registrationKey: '', ...(featureLevel && { featureLevel }) }),
    ),
    removedNodes: removedNodeIds.map((nodeId) => {
      return { nodeId, name: 'its name is lost', registrationKey: '', removedAtMs: nowMs };
    }),
    tables: tables.map((table) => ({ ...table, groups: table.groups.map(withLaterIncarnations) })),
    users,
    operations: [],
  };
}

/** Skips incarnations that the lost PM may have given out: none may be used twice. */
function withLaterIncarnations(group: GroupInfo): GroupInfo {
  const nextIncarnation = Math.min((group.nextIncarnation ?? 1) + INCARNATIONS_SKIPPED, INCARNATION_MAX);
  return { ...group, members: desiredMembers(group), nextIncarnation };
}

function largest(numbers: readonly number[]): number {
  return numbers.reduce((max, value) => Math.max(max, value), 0);
}
