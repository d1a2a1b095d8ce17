/**
 * Tells a failed peer from a partial partition. If a third node says that a peer which this node cannot reach still leads a slot, other nodes
 * can serve that slot and this one cannot, so clients should go elsewhere (readiness.ts).
 */

import type { NodeSlot } from '../node-slot.js';
import type { Forwarder } from '../routing/forwarder.js';
import type { Leaders } from '../routing/leader-cache.js';

/** Local replicas that are asked about in one round. The next round continues with the following ones. */
const GROUPS_PER_ROUND_MAX = 16;
/** How long an answer counts as evidence: a few rounds, so that one late answer does not make the node ready. */
const ANSWER_VALID_MS = 3000;

export interface PartitionedLeadersParts {
  readonly leaders: Pick<Leaders, 'lastGroupLedBy' | 'learn'>;
  readonly forwarder: Pick<Forwarder, 'ask'>;
  readonly node: {
    members(groupId: number): readonly number[];
    isReachable(nodeId: number): boolean;
  };
}

export class PartitionedLeaders {
  /** For each unreachable peer, the group that it was last said to lead. */
  private readonly evidence = new Map<number, { readonly groupId: number; readonly askedAtMs: number }>();
  private round = 0;

  constructor(private readonly parts: PartitionedLeadersParts) {}

  get nodeIds(): readonly number[] {
    return [...this.evidence.keys()].filter((nodeId) => !this.parts.node.isReachable(nodeId));
  }

  /**
   * Runs one round of questions about the `unreachable` peers. It asks only about groups that give a reason to: those of the `active` local
   * replicas that have no reachable leader, and those whose requests are routed to an unreachable peer.
   */
  check(unreachable: readonly number[], active: readonly NodeSlot[], nowMs: number): void {
    for (const [peer, { askedAtMs }] of this.evidence)
      if (!unreachable.includes(peer) || nowMs - askedAtMs > ANSWER_VALID_MS) this.evidence.delete(peer);
    if (unreachable.length === 0) return;
    const { leaders } = this.parts;
    const named = unreachable.flatMap(
      (peer) => this.evidence.get(peer)?.groupId ?? leaders.lastGroupLedBy(peer) ?? [],
    );
    const local = active
      .filter(({ leaderNodeId }) => leaderNodeId === 0 || unreachable.includes(leaderNodeId))
      .map(({ descriptor }) => descriptor.groupId);
    const rounds = Math.max(1, Math.ceil(local.length / GROUPS_PER_ROUND_MAX));
    const first = (this.round++ % rounds) * GROUPS_PER_ROUND_MAX;
    for (const groupId of new Set([...named, ...local.slice(first, first + GROUPS_PER_ROUND_MAX)]))
      this.ask(groupId, unreachable, nowMs);
  }

  private ask(groupId: number, unreachable: readonly number[], askedAtMs: number): void {
    const { node, leaders, forwarder } = this.parts;
    for (const witness of node.members(groupId).filter((nodeId) => node.isReachable(nodeId)))
      forwarder.ask(witness, groupId, (leader) => {
        if (unreachable.includes(leader.nodeId)) this.evidence.set(leader.nodeId, { groupId, askedAtMs });
        else if (leader.nodeId !== 0) leaders.learn(groupId, leader);
      });
  }
}
