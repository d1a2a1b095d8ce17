/**
 * Measures the replication lag of the voters in the groups that this node leads, for
 * `node/peers/health-monitor.ts`. Learners are excluded because they are expected to lag.
 *
 * A quiesced group is sampled only while a follower is missing entries. Node heartbeats show whether its
 * followers are reachable.
 */
import type { LaggingFollower } from '../../cluster/node-health.js';
import { nodeIdOf } from '../../slot/model/replica-descriptor.js';
import { minOf } from '../../util/lists.js';
import type { NodeSlot } from '../node-slot.js';
import type { RecentlyActiveReplicas } from '../replicas/active-replicas.js';
import { LogHistory } from './log-history.js';

export interface FollowerLag extends LaggingFollower {
  readonly lagEntries: number;
}

export class FollowerLagTracker {
  private histories = new Map<NodeSlot, LogHistory>();

  constructor(private readonly activeReplicas: Pick<RecentlyActiveReplicas, 'markActive'>) {}

  /**
   * Returns the voters that are still missing an entry that the leader had at the previous sample. `active`
   * lists the recently active replicas.
   */
  sample(active: readonly NodeSlot[], nowMs: number): readonly FollowerLag[] {
    const previous = this.histories;
    this.histories = new Map();
    return active.flatMap((slot) => (slot.isLeader ? this.sampleSlot(slot, previous.get(slot), nowMs) : []));
  }

  private sampleSlot(slot: NodeSlot, previous: LogHistory | undefined, nowMs: number): FollowerLag[] {
    const { lastIndex, configuration } = slot.status;
    const voters = slot.raft.peers.filter(({ id }) => !configuration.learners.includes(id));
    const history = previous ?? new LogHistory();
    const matches = voters.map(({ match }) => match);
    history.record(lastIndex, minOf(matches, lastIndex), nowMs);
    if (history.isEmpty) return [];
    this.histories.set(slot, history);
    this.activeReplicas.markActive(slot);
    const { groupId } = slot.descriptor;
    return voters.flatMap(({ id, match }) => {
      const lagMs = history.lagMs(match, nowMs);
      return lagMs > 0 ? [{ groupId, nodeId: nodeIdOf(id), lagMs, lagEntries: lastIndex - match }] : [];
    });
  }
}
