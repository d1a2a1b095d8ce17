/**
 * Where a command goes that came in on the cluster port, as Redis Cluster clients expect it: keys share one hash slot, a key
 * led elsewhere is answered MOVED, and commands without keys cover the slots led here. A node that CLUSTER SLOTS shows as a replica
 * covers all slots, as its master does, and refuses such commands if they write.
 */
import type { TableInfo } from '../../../cluster/topology.js';
import { isWrite, type Request } from '../../../commands/core/command-table.js';
import { error, type Reply } from '../../../resp/reply.js';
import { hash14 } from '../../../slot/model/hash-slot.js';
import type { LeaderCache } from '../../routing/leader-cache.js';
import type { Router } from '../../routing/router.js';
import { type Plan, planRequest } from '../../routing/scatter-gather.js';
import type { TopologyView } from '../../topology/topology-view.js';

const READ_ONLY = error("READONLY You can't write against a read only replica.");

interface ClusterPlanDeps {
  readonly nodeId: number;
  readonly leaders: LeaderCache;
  readonly router: Router;
  topology(): TopologyView;
}

/** `allowFollowerRead`: the client asked for reads from this node's own replica (READONLY). */
export function planClusterRequest(
  node: ClusterPlanDeps,
  table: TableInfo,
  request: Request,
  allowFollowerRead: boolean,
): Plan | { readonly redirect: Reply } {
  const { spec, keys } = request;
  const hash = keys[0] === undefined ? undefined : hash14(keys[0]);
  if (keys.some((key) => hash14(key) !== hash)) return { kind: 'crossSlot' };
  const plan = planRequest(request, table);
  // Script commands apply to the whole table, whichever node is asked.
  if (plan.kind === 'parts' && spec.group !== 'scripting') {
    if (isWrite(spec) && isShownAsReplica(node, table)) return { redirect: READ_ONLY };
    const isLocalSlot = localSlotFilter(node, table);
    return { ...plan, parts: plan.parts.filter((part) => isLocalSlot(part.slot)) };
  }
  if (plan.kind !== 'one' || hash === undefined) return plan;
  const { groupId } = table.groups[plan.slot]!;
  const leader = node.leaders.get(groupId);
  if (leader === undefined || leader.nodeId === node.nodeId) return plan;
  if (allowFollowerRead && !isWrite(spec) && node.router.local.leadership(groupId).nodeId !== 0) return plan;
  const leaderNode = node.topology().node(leader.nodeId);
  return leaderNode === undefined
    ? plan
    : { redirect: error(`MOVED ${hash} ${leaderNode.host}:${leaderNode.clusterPort}`) };
}

/** The slots that a command without keys covers on this node's cluster port. */
export function localSlotFilter(node: ClusterPlanDeps, table: TableInfo): (slot: number) => boolean {
  if (isShownAsReplica(node, table)) return () => true;
  return (slot) => node.leaders.get(table.groups[slot]!.groupId)?.nodeId === node.nodeId;
}

/** Whether CLUSTER SLOTS shows this node as a replica: one other node leads all slots, and this one has a replica of each. */
function isShownAsReplica(node: ClusterPlanDeps, { groups }: TableInfo): boolean {
  const master = node.leaders.get(groups[0]!.groupId)?.nodeId;
  return (
    master !== undefined &&
    master !== node.nodeId &&
    groups.every(
      ({ groupId }) =>
        node.leaders.get(groupId)?.nodeId === master && node.router.local.leadership(groupId).nodeId !== 0,
    )
  );
}
