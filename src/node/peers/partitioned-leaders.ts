/**
 * Tells a failed peer from a partial partition. If a third node says that a peer which this node cannot reach still leads a slot, other nodes
 * can serve that slot and this one cannot, so clients should go elsewhere (readiness.ts).
 */
import type { Forwarder } from '../routing/forwarder.js';
import type { Leaders } from '../routing/leaders.js';
import type { TopologyView } from '../world/topology.js';

/** Groups that are asked about in one round, for each unreachable peer. The next round continues with the following ones. */
const GROUPS_PER_ROUND_MAX = 16;
/** How long an answer counts as evidence: a few rounds, so that one late answer does not make the node ready. */
const ANSWER_VALID_MS = 3000;

export interface PartitionedLeadersParts {
  readonly leaders: Pick<Leaders, 'of' | 'learn'>;
  readonly forwarder: Pick<Forwarder, 'ask'>;
  readonly node: {
    topology(): TopologyView;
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

  /** Runs one round of questions about the given unreachable peers. */
  check(unreachable: readonly number[], nowMs: number): void {
    this.round++;
    for (const [peer, { askedAtMs }] of this.evidence)
      if (!unreachable.includes(peer) || nowMs - askedAtMs > ANSWER_VALID_MS) this.evidence.delete(peer);
    for (const peer of unreachable)
      for (const groupId of this.groupsToAskAbout(peer)) this.ask(peer, groupId, nowMs);
  }

  private groupsToAskAbout(peer: number): readonly number[] {
    const { node, leaders } = this.parts;
    const known = this.evidence.get(peer);
    if (known !== undefined) return [known.groupId];
    const groupIds = [...node.topology().placesOn(peer)]
      .map(({ group }) => group.groupId)
      .filter((groupId) => (leaders.of(groupId)?.nodeId ?? peer) === peer);
    const rounds = Math.max(1, Math.ceil(groupIds.length / GROUPS_PER_ROUND_MAX));
    const first = (this.round % rounds) * GROUPS_PER_ROUND_MAX;
    return groupIds.slice(first, first + GROUPS_PER_ROUND_MAX);
  }

  private ask(peer: number, groupId: number, askedAtMs: number): void {
    const { node, leaders, forwarder } = this.parts;
    for (const witness of node.members(groupId).filter((nodeId) => node.isReachable(nodeId)))
      forwarder.ask(witness, groupId, (leader) => {
        if (leader.nodeId === peer) this.evidence.set(peer, { groupId, askedAtMs });
        else if (leader.nodeId !== 0) leaders.learn(groupId, leader);
      });
  }
}
