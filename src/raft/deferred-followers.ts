/**
 * Finds followers that no client waits for: with the leader, one of two others makes a majority. Entries go to that one at once, and to the
 * rest a little later, along with those that come meanwhile ("thrifty" in Moraru et al., There Is More Consensus in
 * Egalitarian Parliaments, 2013). A round of the log then costs one follower its message, its sync and its answer, and not all of them.
 *
 * The same follower comes first for all groups of a node, so that their entries share messages and syncs: the nearest, by the shortest
 * recent answers; `followerRank` breaks ties. A follower that owes an answer for too long does not count until the answer comes.
 *
 * Invariant: the followers that get entries at once make a majority with the leader, or all get them at once. The choice affects only how long a
 * commit takes, and that by no more than `spareSendMs` and the way to a deferred follower.
 */
import { isJoint } from './membership.js';
import type { MemberId } from './message.js';
import type { Progress } from './progress.js';
import type { RaftState } from './state.js';

/** A follower doesn't count while its answer is late by this many times `spareSendMs`. */
const LATE_ACK_FACTOR = 2;
/** Smaller differences come from load, not from distance. */
const NEAR_MS = 4;
/** Distance of a follower that can't be counted on. */
const UNAVAILABLE = Number.POSITIVE_INFINITY;

export class DeferredFollowers {
  constructor(
    private readonly state: RaftState,
    private readonly peers: ReadonlyMap<MemberId, Progress>,
  ) {}

  /** Whether the follower is deferred: others make the majority. */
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

  /** Distance of a follower, in doublings of `NEAR_MS`. */
  private distance({ ackLatency, state, down }: Progress): number {
    const { nowMs, settings } = this.state;
    const isLate = ackLatency.outstandingMs(nowMs) > LATE_ACK_FACTOR * settings.spareSendMs;
    if (isLate || state !== 'replicate' || down) return UNAVAILABLE;
    const { minMs } = ackLatency;
    return minMs <= NEAR_MS ? 0 : Math.ceil(Math.log2(minMs / NEAR_MS));
  }
}
