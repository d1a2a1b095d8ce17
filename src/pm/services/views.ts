/** Builds the responses of the admin API by combining the stored metadata with the nodes' latest reports. */

import { desiredNodeIds, matchesDesiredMembers } from '../../cluster/group-members.js';
import { userTables } from '../../cluster/manager-table.js';
import { evictionPolicyOf } from '../../cluster/table-limit.js';
import type { GroupInfo, GroupMember, ReportedConfiguration, TableInfo } from '../../cluster/topology.js';
import type {
  AdminCluster,
  AdminNode,
  AdminReplica,
  AdminRisk,
  AdminSlot,
  AdminTable,
} from '../../rpc/admin/admin-wire.js';
import { encodeRole } from '../../rpc/placement/placement-wire.js';
import { encodeMode } from '../../rpc/placement/topology-wire.js';
import { formatInterval } from '../../slot/model/position.js';
import { hashRangeOf, intervalOf, isByRange } from '../../slot/model/table-layout.js';
import { HealthView } from '../health/health-view.js';
import { missingReplicas } from '../health/risks.js';
import { allGroups, type State } from '../model.js';
import type { NodeRegistry } from '../nodes/registry.js';
import { nodesNeededBy } from '../nodes/removal.js';
import { isRecoverable } from '../replicas/quorum.js';
import { targetReplicaCount } from '../replicas/replica-count.js';
import type { AutoSplitter } from '../slots/auto-split.js';
import { SPLIT_BLOCKED_MESSAGES } from '../slots/load-split-key.js';

export function clusterView(
  state: State,
  nodeRegistry: NodeRegistry,
  risks: readonly AdminRisk[],
  slotsMax: number,
  autoSplitter?: Pick<AutoSplitter, 'splitBlockedReason'>,
): Omit<AdminCluster, 'pmVersion' | 'settling' | 'leaderAddress'> {
  const health = new HealthView(nodeRegistry);
  return {
    clusterId: state.cluster.clusterId,
    epoch: state.cluster.epoch,
    nodes: nodeViews(state, nodeRegistry),
    tables: userTables(state.tables).map((table) => ({
      ...tableView(table),
      slotList: table.slots > slotsMax ? [] : slotViews(table, health, 0, table.slots, autoSplitter),
    })),
    risks,
  };
}

export function nodeViews(state: State, nodeRegistry: NodeRegistry): readonly AdminNode[] {
  const health = new HealthView(nodeRegistry);
  const leaders = leadersByNode(state, health);
  const slots = slotCountsByNode(state, nodeRegistry);
  return state.nodes.map(({ registrationKey: _secret, boot: _boot, registeredEpoch: _epoch, ...node }) => ({
    ...node,
    machine: node.machine ?? '',
    managerPort: node.managerPort ?? 0,
    draining: node.draining === true,
    pid: nodeRegistry.pidOf(node.nodeId),
    version: nodeRegistry.versionOf(node.nodeId),
    certificateEndsMs: nodeRegistry.certificateEndsMs(node.nodeId) ?? 0,
    respTlsFingerprint: nodeRegistry.respTlsFingerprint(node.nodeId) ?? '',
    epoch: nodeRegistry.epochOf(node.nodeId),
    alive: nodeRegistry.isAlive(node.nodeId),
    disconnected: health.isDisconnected(node.nodeId),
    leaders: leaders.get(node.nodeId) ?? 0,
    slots: slots.get(node.nodeId) ?? 0,
  }));
}

export function tableView(table: TableInfo): AdminTable {
  return {
    tableId: table.tableId,
    name: table.name,
    slots: table.slots,
    replicas: table.replicas,
    replicasWanted: targetReplicaCount(table),
    mode: encodeMode(table.mode),
    passwordProtected: table.passwordHash !== undefined,
    olderPasswordValid: table.olderPasswordHash !== undefined,
    sharesPassword: table.sharesPassword ?? false,
    restoring: table.restoreId !== undefined,
    byRange: isByRange(table),
    sizeLimitBytes: table.sizeLimitBytes ?? 0,
    evictionPolicy: evictionPolicyOf(table),
    slotList: [],
  };
}

/**
 * Returns the slots from `from` (inclusive) to `to` (exclusive). A slot's `full` field explains why it is
 * overloaded but not being split, and is otherwise empty.
 */
export function slotViews(
  table: TableInfo,
  health: HealthView,
  from = 0,
  to = table.slots,
  autoSplitter?: Pick<AutoSplitter, 'splitBlockedReason'>,
): readonly AdminSlot[] {
  return table.groups.slice(from, to).map(({ groupId }, at) => {
    const reason = autoSplitter?.splitBlockedReason(table, groupId);
    return { ...slotView(table, from + at, health), full: reason ? SPLIT_BLOCKED_MESSAGES[reason] : '' };
  });
}

function slotView(table: TableInfo, slot: number, health: HealthView): Omit<AdminSlot, 'full'> {
  const group = table.groups[slot]!;
  const { first, last } = isByRange(table) ? { first: 0, last: 0 } : hashRangeOf(table, slot);
  const leader = health.leaderOf(group.groupId);
  return {
    slot,
    groupId: group.groupId,
    leaderNodeId: leader?.nodeId ?? 0,
    term: leader?.report.term ?? 0,
    lastIndex: leader?.report.lastIndex ?? 0,
    commitIndex: leader?.report.commitIndex ?? 0,
    appliedIndex: leader?.report.appliedIndex ?? 0,
    replicas: replicaViews(group, health),
    ...membersView(group, leader?.report.configuration),
    missingNodeIds: missingReplicas(group, health).map(({ nodeId }) => nodeId),
    firstHashSlot: first,
    lastHashSlot: last,
    keysOf: formatInterval(intervalOf(table, slot)),
    isRecoverable: isRecoverable(group, health),
  };
}

/**
 * Returns the desired members (`wishedNodeIds`), the actual members that the leader reports, and whether the
 * two match (`asWished`).
 */
function membersView(
  group: GroupInfo,
  configuration: ReportedConfiguration | undefined,
): Pick<AdminSlot, 'wishedNodeIds' | 'voterNodeIds' | 'learnerNodeIds' | 'joint' | 'asWished'> {
  const toNodeIds = (members: readonly GroupMember[] = []): number[] => members.map(({ nodeId }) => nodeId);
  return {
    wishedNodeIds: desiredNodeIds(group),
    voterNodeIds: toNodeIds(configuration?.voters),
    learnerNodeIds: toNodeIds(configuration?.learners),
    joint: configuration?.joint ?? false,
    asWished: configuration !== undefined && matchesDesiredMembers(group, configuration),
  };
}

/**
 * Returns an entry for each desired member, and for any other node that reports a replica of the group.
 * `damaged` describes the replica's corruption, and is empty if there is none.
 */
function replicaViews(group: GroupInfo, health: HealthView): readonly AdminReplica[] {
  const nodeIds = new Set([...desiredNodeIds(group), ...health.nodesWithReplica(group.groupId)]);
  const leaderNodeId = health.leaderOf(group.groupId)?.nodeId ?? 0;
  return [...nodeIds].map((nodeId) => {
    const replica = health.replicaOf(nodeId, group.groupId);
    return {
      nodeId,
      role: replica ? encodeRole(replica.role) : 'REPLICA_ROLE_UNSPECIFIED',
      term: replica?.term ?? 0,
      lastIndex: replica?.lastIndex ?? 0,
      commitIndex: replica?.commitIndex ?? 0,
      appliedIndex: replica?.appliedIndex ?? 0,
      keys: replica?.keys ?? 0,
      bytes: replica?.bytes ?? 0,
      damaged: health.getCorruption(nodeId, group.groupId)?.why ?? '',
      unreachable: health.isAlive(nodeId) && health.arePartitioned(leaderNodeId, nodeId),
      lagMs: health.lagMs(group.groupId, nodeId),
    };
  });
}

/**
 * Counts for each node the slots that may still need it (see `nodesNeededBy`), in a single pass over the
 * slots.
 */
function slotCountsByNode(state: State, nodeRegistry: NodeRegistry): ReadonlyMap<number, number> {
  const counts = new Map<number, number>();
  const nodeIds = state.nodes.map(({ nodeId }) => nodeId);
  const unreported = nodeIds.filter((nodeId) => nodeRegistry.pidOf(nodeId) === 0);
  for (const group of allGroups(state))
    for (const nodeId of nodesNeededBy(group, unreported, nodeRegistry))
      counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1);
  return counts;
}

function leadersByNode(state: State, health: HealthView): ReadonlyMap<number, number> {
  const counts = new Map<number, number>();
  for (const { groupId } of state.tables.flatMap((table) => table.groups)) {
    const nodeId = health.leaderOf(groupId)?.nodeId;
    if (nodeId !== undefined) counts.set(nodeId, (counts.get(nodeId) ?? 0) + 1);
  }
  return counts;
}
