/**
 * Tells a failed peer from a partial partition. If a third node says that a peer which this node cannot reach still leads a slot, other nodes
 * can serve that slot and this one cannot, so clients should go elsewhere (readiness.ts).
 */

import type { NodeSlot } from '../node-slot.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { LeaderCache } from '../routing/leader-cache.js';

/** Local replicas that are asked about in one round. The next round continues with the following ones. */
const GROUPS_PER_ROUND_MAX = 16;
/** How long an answer counts as evidence: a few rounds, so that one late answer does not make the node ready. */
const EVIDENCE_TTL_MS = 3000;

export interface PartitionedLeadersDeps {
  readonly leaders: Pick<LeaderCache, 'lastGroupLedBy' | 'update'>;
  readonly forwarder: Pick<Forwarder, 'queryLeader'>;
  readonly node: {
    members(groupId: number): readonly number[];
    isReachable(nodeId: number): boolean;
  };
}

export class PartitionedLeaders {
  /** For each unreachable peer, the group that it was last said to lead. */
  private readonly evidence = new Map<number, { readonly groupId: number; readonly queriedAtMs: number }>();
  private round = 0;

  constructor(private readonly deps: PartitionedLeadersDeps) {}

  get nodeIds(): readonly number[] {
    return [...this.evidence.keys()].filter((nodeId) => !this.deps.node.isReachable(nodeId));
  }

  /**
   * Runs one round of questions about the `unreachable` peers. It asks only about groups that give a reason to: those of the `active` local
   * replicas that have no reachable leader, and those whose requests are routed to an unreachable peer.
   */
  check(unreachable: readonly number[], active: readonly NodeSlot[], nowMs: number): void {
    for (const [peer, { queriedAtMs }] of this.evidence)
      if (!unreachable.includes(peer) || nowMs - queriedAtMs > EVIDENCE_TTL_MS) this.evidence.delete(peer);
    if (unreachable.length === 0) return;
    const { leaders } = this.deps;
    const routedGroupIds = unreachable.flatMap(
      (peer) => this.evidence.get(peer)?.groupId ?? leaders.lastGroupLedBy(peer) ?? [],
    );
    const localGroupIds = active
      .filter(({ leaderNodeId }) => leaderNodeId === 0 || unreachable.includes(leaderNodeId))
      .map(({ descriptor }) => descriptor.groupId);
    const rounds = Math.max(1, Math.ceil(localGroupIds.length / GROUPS_PER_ROUND_MAX));
    const first = (this.round++ % rounds) * GROUPS_PER_ROUND_MAX;
    for (const groupId of new Set([
      ...routedGroupIds,
      ...localGroupIds.slice(first, first + GROUPS_PER_ROUND_MAX),
    ]))
      this.queryLeader(groupId, unreachable, nowMs);
  }

  private queryLeader(groupId: number, unreachable: readonly number[], queriedAtMs: number): void {
    const { node, leaders, forwarder } = this.deps;
    for (const witness of node.members(groupId).filter((nodeId) => node.isReachable(nodeId)))
      forwarder.queryLeader(witness, groupId, (leader) => {
        if (unreachable.includes(leader.nodeId)) this.evidence.set(leader.nodeId, { groupId, queriedAtMs });
        else if (leader.nodeId !== 0) leaders.update(groupId, leader);
      });
  }
}
