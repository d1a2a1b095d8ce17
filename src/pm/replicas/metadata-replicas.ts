/**
 * The manager's own table has a copy on each of up to five machines, so when a node leaves there may be no other node for its copy. That must not
 * block draining or replacing the node: the table gets fewer copies instead, until machines join (up-replicate.ts). Pure.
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

/** How many other members must remain for the table to shrink: three, or fewer once the operator has reduced all tables to fewer replicas. */
function minRemainingReplicas({ tables }: State): number {
  const replicas = userTables(tables).map((table) => table.replicas);
  return replicas.length === 0
    ? REMAINING_REPLICAS_MIN
    : Math.min(REMAINING_REPLICAS_MIN, maxOf(replicas, 1));
}

/**
 * The change that drops the node's copy, and a second one if an even number would remain. Undefined if the node has none, another node can take it,
 * too few would remain, or the remaining members would lack a running majority.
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
 * Whether the manager's slot has fewer working voters than the living machines allow, no leader, or a joint configuration. False if there is no such
 * slot.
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
