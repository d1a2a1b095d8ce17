/**
 * Redis Cluster routing for commands that arrive on the cluster port, the port for Redis Cluster clients. A
 * slot here is a shard of a table, with its own Raft group. It owns a range of Redis' 16,384 hash slots, and
 * its leader is presented to clients as their master. A `Plan` lists the slots that a command goes to.
 *
 * All keys of a command must share one hash slot. If another node leads the keys, the client gets a MOVED
 * redirect. A command without keys covers the slots that this node leads. If CLUSTER SLOTS lists this node as
 * a replica, such a command covers all slots, as it would on the master, and is rejected if it writes.
 *
 * A slot without a leader is in no node's share, so FLUSHDB would succeed everywhere and leave its keys, and KEYS would
 * omit them. Both therefore also cover such a slot on the nodes that have its replicas, and wait for the election there.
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

export interface ClusterPlanDeps {
  readonly nodeId: number;
  readonly leaders: LeaderCache;
  readonly router: Router;
  topology(): TopologyView;
  members(groupId: number): readonly number[];
}

/**
 * Returns the plan for a request, or the error that redirects the client. `allowFollowerRead` is set if the
 * client has sent READONLY, which lets this node's own replica serve reads.
 */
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
  // Scripting commands apply to the whole table, regardless of which node receives them.
  if (plan.kind === 'parts' && spec.group !== 'scripting') {
    if (isWrite(spec) && isShownAsReplica(node, table)) return { redirect: READ_ONLY };
    const isLocalSlot = localSlotFilter(node, table);
    const needsEverySlot = isWrite(spec) || spec.routing === 'listKeys';
    const isCovered = (slot: number): boolean =>
      isLocalSlot(slot) || (needsEverySlot && hasLeaderlessReplica(node, table.groups[slot]!.groupId));
    return { ...plan, parts: plan.parts.filter((part) => isCovered(part.slot)) };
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

/** Returns a predicate for the slots that a command without keys covers on this node's cluster port. */
export function localSlotFilter(node: ClusterPlanDeps, table: TableInfo): (slot: number) => boolean {
  if (isShownAsReplica(node, table)) return () => true;
  return (slot) => node.leaders.get(table.groups[slot]!.groupId)?.nodeId === node.nodeId;
}

function hasLeaderlessReplica(node: ClusterPlanDeps, groupId: number): boolean {
  return node.leaders.get(groupId) === undefined && node.members(groupId).includes(node.nodeId);
}

/**
 * Returns whether CLUSTER SLOTS lists this node as a replica. That is the case if one other node leads all
 * slots and this node has a replica of each.
 */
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
