/**
 * Distinguishes a partial network partition from a failed peer. If a third node reports that a peer which
 * this node cannot reach still leads a slot, then other nodes can serve that slot and this node cannot. The
 * node then reports itself as not ready, so that clients go elsewhere (`node/replicas/readiness.ts`).
 */

import type { NodeSlot } from '../node-slot.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { LeaderCache } from '../routing/leader-cache.js';

/**
 * Maximum number of local replicas whose leader is queried in one round. The next round continues with the
 * following replicas.
 */
const GROUPS_PER_ROUND_MAX = 16;
/**
 * How long a reply counts as evidence. This spans a few rounds, so that one late reply does not make the node
 * ready.
 */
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
  /** For each unreachable peer, the group that it was last reported to lead. */
  private readonly evidence = new Map<number, { readonly groupId: number; readonly queriedAtMs: number }>();
  private round = 0;

  constructor(private readonly deps: PartitionedLeadersDeps) {}

  get nodeIds(): readonly number[] {
    return [...this.evidence.keys()].filter((nodeId) => !this.deps.node.isReachable(nodeId));
  }

  /**
   * Runs one round of leader queries about the `unreachable` peers. Only suspicious groups are queried: those
   * whose local replica is in `active` (recently awake) and has no reachable leader, and those whose requests
   * are routed to an unreachable peer.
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
