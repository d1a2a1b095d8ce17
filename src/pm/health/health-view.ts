/**
 * The health of nodes and replicas as it is shown to operators. A session with the placement manager (PM)
 * says little about whether a node is working, so this view adds the nodes' observations of each other
 * (`cluster/node-health.ts`):
 *
 * - A replica is healthy only if its leader can reach it and it keeps up with the log.
 * - A node without a session is *disconnected*, not down, as long as its peers can reach it. The slots that
 *   it leads still have a leader.
 *
 * Planners do not use this view, because they can only act through nodes that have a session. Create a new
 * view for each request.
 */
import { isUnreachable, type NodeHealth, type UnreachablePeer } from '../../cluster/node-health.js';
import type { CorruptMember, ReplicaReport } from '../../cluster/topology.js';
import { type LeaderView, LIVENESS_TIMEOUT_MS, type NodeRegistry } from '../nodes/registry.js';
import type { ReplicasView } from '../replicas/quorum.js';

export class HealthView implements ReplicasView {
  /** The observations of the nodes that have a session. */
  readonly observations = new Map<number, NodeHealth>();
  /** For each node, the observers that cannot reach it. */
  private readonly unreachableFrom = new Map<number, Map<number, UnreachablePeer>>();
  /** The lag of each lagging follower in milliseconds, keyed by leader, group and follower. */
  private readonly lags = new Map<string, number>();

  constructor(private readonly registry: NodeRegistry) {
    for (const { nodeId } of registry.sessions()) {
      const health = registry.hasReportedInSession(nodeId) ? registry.healthOf(nodeId) : undefined;
      if (health === undefined) continue;
      this.observations.set(nodeId, health);
      for (const peer of health.unreachablePeers)
        this.unreachableFrom.set(
          peer.nodeId,
          (this.unreachableFrom.get(peer.nodeId) ?? new Map()).set(nodeId, peer),
        );
      for (const follower of health.laggingFollowers)
        this.lags.set(`${nodeId}/${follower.groupId}/${follower.nodeId}`, follower.lagMs);
    }
  }

  /** Returns whether the node is running, with or without a session. */
  isAlive(nodeId: number): boolean {
    return this.registry.isAlive(nodeId) || this.isDisconnected(nodeId);
  }

  isDisconnected(nodeId: number): boolean {
    // Right after a crash, the peers' last reports still show the node as reachable.
    if (this.registry.silentForMs(nodeId) <= LIVENESS_TIMEOUT_MS) return false;
    return (this.unreachableFrom.get(nodeId)?.size ?? 0) < this.observations.size;
  }

  /**
   * Returns what `observer` reports about `peer`, if `peer` has been unreachable for longer than a
   * reconnection takes.
   */
  failedLink(observer: number, peer: number): UnreachablePeer | undefined {
    const link = this.unreachableFrom.get(peer)?.get(observer);
    return link !== undefined && isUnreachable(link) ? link : undefined;
  }

  /** Returns whether either node cannot reach the other. Raft needs both directions. */
  arePartitioned(a: number, b: number): boolean {
    return (this.failedLink(a, b) ?? this.failedLink(b, a)) !== undefined;
  }

  /** Returns the lag of a lagging follower, or 0 if the follower keeps up. */
  lagMs(groupId: number, nodeId: number): number {
    if (this.lags.size === 0) return 0;
    return this.lags.get(`${this.leaderOf(groupId)?.nodeId}/${groupId}/${nodeId}`) ?? 0;
  }

  leaderOf(groupId: number): LeaderView | undefined {
    return this.registry.leaderOf(groupId) ?? this.findDisconnectedLeader(groupId);
  }

  replicaOf(nodeId: number, groupId: number): ReplicaReport | undefined {
    return this.registry.replicaOf(nodeId, groupId);
  }

  hasReportedInSession(nodeId: number): boolean {
    return this.registry.hasReportedInSession(nodeId);
  }

  getCorruption(nodeId: number, groupId: number): CorruptMember | undefined {
    return this.registry.getCorruption(nodeId, groupId);
  }

  nodesWithReplica(groupId: number): readonly number[] {
    return this.registry.nodesWithReplica(groupId);
  }

  /**
   * Infers a disconnected leader from a follower, whose report substitutes for the leader's. If all replicas
   * are disconnected, their last reports are used.
   */
  private findDisconnectedLeader(groupId: number): LeaderView | undefined {
    const holders = this.nodesWithReplica(groupId);
    const areAllDisconnected = holders.every((nodeId) => this.isDisconnected(nodeId));
    for (const witness of holders) {
      if (!areAllDisconnected && !this.registry.hasReportedInSession(witness)) continue;
      const report = this.replicaOf(witness, groupId)!;
      const nodeId = report.leaderNodeId;
      if (nodeId !== 0 && this.isDisconnected(nodeId) && !this.arePartitioned(witness, nodeId))
        return { nodeId, report, sinceMs: 0 };
    }
    return undefined;
  }
}
