/**
 * Thrifty replication (Moraru et al., "There Is More Consensus in Egalitarian Parliaments", 2013): selects
 * the followers that are not needed for a quorum, so that the leader can defer their appends.
 *
 * In a group of three, the leader and one follower form a quorum. `Replication` sends entries to that
 * follower immediately. The other follower receives them slightly later, batched with the entries proposed in
 * the meantime. Each round of replication then costs a message, a sync and a reply on one follower instead of
 * on all of them.
 *
 * All groups led by a node prefer the same follower, so that their entries share messages and syncs. The
 * preferred follower is the one whose node has the lowest recent acknowledgment latency, and `followerRank`
 * breaks ties. A follower whose acknowledgment is overdue is not counted until the acknowledgment arrives.
 *
 * Invariant: either the leader and the followers that are not deferred form a quorum, or no follower is
 * deferred. The choice affects only commit latency, and adds at most `spareSendMs` plus the round trip to a
 * deferred follower.
 */
import { isJoint } from './membership.js';
import type { Progress } from './progress.js';
import type { RaftState } from './state.js';

/**
 * A follower is not counted toward the quorum while an acknowledgment has been outstanding for more than this
 * multiple of `spareSendMs`, the setting for the longest time that an append may be deferred.
 */
const LATE_ACK_FACTOR = 2;
/**
 * Latencies up to this value are considered equal, because such small differences are caused by load, not by
 * network distance.
 */
const NEAR_MS = 4;
/** The distance assigned to a follower that the leader cannot rely on. */
const UNAVAILABLE = Number.POSITIVE_INFINITY;

export class DeferredFollowers {
  constructor(private readonly state: RaftState) {}

  /**
   * Returns true if appends to this follower may be deferred because other members form a quorum without it.
   */
  isDeferred(follower: Progress, all: readonly Progress[]): boolean {
    const { configuration, settings } = this.state;
    if (settings.spareSendMs === 0 || !this.state.isVoter || isJoint(configuration)) return false;
    const { voters } = configuration;
    let acksNeeded = Math.floor(voters.length / 2);
    for (const other of all)
      if (other !== follower && voters.includes(other.id) && this.ranksBefore(other, follower)) acksNeeded--;
    return acksNeeded <= 0 || !voters.includes(follower.id);
  }

  private ranksBefore(one: Progress, other: Progress): boolean {
    const { followerRank } = this.state.settings;
    const distance = this.distance(one);
    const otherDistance = this.distance(other);
    return distance === otherDistance
      ? followerRank(one.id) < followerRank(other.id)
      : distance < otherDistance;
  }

  /** Returns the follower's latency on a logarithmic scale: 0 up to `NEAR_MS`, plus 1 for each doubling. */
  private distance({ ackLatency, state, down }: Progress): number {
    const { nowMs, settings } = this.state;
    const isLate = ackLatency.outstandingMs(nowMs) > LATE_ACK_FACTOR * settings.spareSendMs;
    if (isLate || state !== 'replicate' || down) return UNAVAILABLE;
    const { minMs } = ackLatency.node;
    return minMs <= NEAR_MS ? 0 : Math.ceil(Math.log2(minMs / NEAR_MS));
  }
}
