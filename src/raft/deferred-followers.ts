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
 * preferred follower is the one with the lowest recent acknowledgment latency, and `followerRank` breaks
 * ties. A follower whose acknowledgment is overdue is not counted until the acknowledgment arrives.
 *
 * Invariant: either the leader and the followers that are not deferred form a quorum, or no follower is
 * deferred. The choice affects only commit latency, and adds at most `spareSendMs` plus the round trip to a
 * deferred follower.
 */
import { isJoint } from './membership.js';
import type { MemberId } from './message.js';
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
  constructor(
    private readonly state: RaftState,
    private readonly peers: ReadonlyMap<MemberId, Progress>,
  ) {}

  /**
   * Returns true if appends to this follower may be deferred because other members form a quorum without it.
   */
  isDeferred(id: MemberId, progress: Progress): boolean {
    const { configuration, isVoter, settings } = this.state;
    if (settings.spareSendMs === 0 || !isVoter || isJoint(configuration)) return false;
    let acksNeeded = Math.floor(configuration.voters.length / 2);
    for (const other of configuration.voters) {
      const otherProgress = this.peers.get(other);
      if (other !== id && otherProgress !== undefined && this.ranksBefore(other, otherProgress, id, progress))
        acksNeeded--;
    }
    return acksNeeded <= 0 || !configuration.voters.includes(id);
  }

  private ranksBefore(id: MemberId, progress: Progress, other: MemberId, otherProgress: Progress): boolean {
    const { followerRank } = this.state.settings;
    const distance = this.distance(progress);
    const otherDistance = this.distance(otherProgress);
    return distance === otherDistance ? followerRank(id) < followerRank(other) : distance < otherDistance;
  }

  /** Returns the follower's latency on a logarithmic scale: 0 up to `NEAR_MS`, plus 1 for each doubling. */
  private distance({ ackLatency, state, down }: Progress): number {
    const { nowMs, settings } = this.state;
    const isLate = ackLatency.outstandingMs(nowMs) > LATE_ACK_FACTOR * settings.spareSendMs;
    if (isLate || state !== 'replicate' || down) return UNAVAILABLE;
    const { minMs } = ackLatency;
    return minMs <= NEAR_MS ? 0 : Math.ceil(Math.log2(minMs / NEAR_MS));
  }
}
