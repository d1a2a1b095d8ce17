/**
 * Adjusts the replica count of the metadata table of the built-in placement manager (PM). That table has a
 * replica on each of up to five machines, so when a node leaves, there may be no other node that can take
 * over its replica. This must not block draining or replacing the node, so the table runs with fewer replicas
 * until more machines join (`pm/replicas/up-replicate.ts`).
 */
import { desiredNodeIds } from '../../cluster/group-members.js';
import { isManagerTable, userTables } from '../../cluster/manager-table.js';
import { maxOf } from '../../util/lists.js';
import { missingReplicas } from '../health/risks.js';
import { acceptsReplicas, type Change, type NodeRecord, type State } from '../model.js';
import type { LeaderView } from '../nodes/registry.js';
import { countMachines, sharesMachineWithAny } from '../replica-placement.js';
import { withMembers } from '../tables.js';
import type { ReplicasView } from './quorum.js';
import { feasibleReplicaCount, replicaCountFields, targetReplicaCount } from './replica-count.js';

interface NodesView {
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
}

const REMAINING_REPLICAS_MIN = 3;

/**
 * Returns how many members must remain when the table shrinks. This is three, or fewer if the operator has
 * reduced all user tables to fewer replicas.
 */
function minRemainingReplicas({ tables }: State): number {
  const replicas = userTables(tables).map((table) => table.replicas);
  return replicas.length === 0
    ? REMAINING_REPLICAS_MIN
    : Math.min(REMAINING_REPLICAS_MIN, maxOf(replicas, 1));
}

/**
 * Returns the change that removes the node's metadata replica, and one more replica if an even number would
 * remain. Returns undefined if the node has no such replica, another node can take it over, too few replicas
 * would remain, or the remaining members would have no live quorum.
 */
export function planMetadataDownReplication(
  state: State,
  nodeId: number,
  view: NodesView,
): Change | undefined {
  const table = state.tables.find(isManagerTable);
  const group = table?.groups[0];
  if (table === undefined || group === undefined) return undefined;
  const desired = desiredNodeIds(group);
  const others = state.nodes.filter((node) => node.nodeId !== nodeId);
  const remaining = others.filter((node) => desired.includes(node.nodeId));
  const canTakeReplica = (node: NodeRecord): boolean =>
    acceptsReplicas(node, view) && !remaining.includes(node) && !sharesMachineWithAny(node, remaining);
  if (
    !desired.includes(nodeId) ||
    remaining.length < minRemainingReplicas(state) ||
    others.some(canTakeReplica)
  )
    return undefined;
  const leader = view.leaderOf(group.groupId)?.nodeId;
  const rank = (node: NodeRecord): number =>
    node.nodeId === leader ? 0 : acceptsReplicas(node, view) ? 1 : 2;
  const wanted = targetReplicaCount(table);
  const retained = [...remaining]
    .sort((a, b) => rank(a) - rank(b) || a.nodeId - b.nodeId)
    .slice(0, feasibleReplicaCount(wanted, remaining.length))
    .map((node) => node.nodeId);
  if (retained.filter((id) => view.isAlive(id)).length * 2 <= retained.length) return undefined;
  const { replicasWanted: _before, ...rest } = table;
  return {
    putTable: {
      ...rest,
      ...replicaCountFields(wanted, retained.length),
      groups: [withMembers(group, retained)],
    },
  };
}

/**
 * Returns whether the metadata slot has fewer healthy voters than the live machines allow, has no leader, or
 * is in a joint configuration. Returns false if the cluster has no metadata slot.
 */
export function isMetadataUnderReplicated(state: State, view: ReplicasView): boolean {
  const table = state.tables.find(isManagerTable);
  const group = table?.groups[0];
  if (table === undefined || group === undefined) return false;
  const machines = countMachines(state.nodes.filter((node) => acceptsReplicas(node, view)));
  const healthyReplicas = desiredNodeIds(group).length - missingReplicas(group, view).length;
  const configuration = view.leaderOf(group.groupId)?.report.configuration;
  return (
    configuration === undefined ||
    configuration.joint ||
    healthyReplicas < feasibleReplicaCount(targetReplicaCount(table), machines)
  );
}
