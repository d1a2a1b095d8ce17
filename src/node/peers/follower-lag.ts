/**
 * Measures how far the voters of the groups that this node leads are behind. Learners are left out, because they are expected to be behind.
 *
 * A quiesced group is sampled only while a follower lacks entries. Whether its followers are reachable follows from the nodes' heartbeats.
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

  /** Returns the voters that still lack an entry which the leader had at the previous sample. `active` comes from `restless`. */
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
