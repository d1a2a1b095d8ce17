/**
 * Heartbeat scheduling for a Raft leader: decides when heartbeats are sent, and to which followers.
 *
 * In a healthy group the followers alternate, and each heartbeat goes to only half of them. This halves the
 * heartbeat traffic of a node with thousands of groups. It is sufficient because the lease, CheckQuorum and
 * commit notification need only a quorum, which the leader and half of its followers form. Heartbeats go to
 * all followers during a ReadIndex round, while the group is about to quiesce, during a configuration change,
 * and while any follower has not replied.
 *
 * Invariant: a follower that has replied to all of its heartbeats receives at least every second heartbeat.
 */
import { isJoint } from './membership.js';
import type { MemberId } from './message.js';
import type { Progress } from './progress.js';
import type { Quiescence } from './quiescence.js';
import type { ReadRounds } from './read-index.js';
import type { Replication } from './replication.js';
import type { MessageBody, RaftState } from './state.js';

export interface HeartbeatDeps {
  readonly replication: Replication;
  /** Pending ReadIndex rounds. Their heartbeats go to all followers, and the replies confirm them. */
  readonly reads: Pick<ReadRounds, 'latestRound' | 'busy'>;
  readonly quiescence: Pick<Quiescence, 'isQuiesceRequested'>;
}

export class Heartbeats {
  dueMs: number;
  private round = 0;

  constructor(
    private readonly state: RaftState,
    private readonly deps: HeartbeatDeps,
    private readonly sendMessage: (to: MemberId, body: MessageBody) => void,
  ) {
    this.dueMs = state.nowMs;
  }

  /** Sends the heartbeats that are due when the heartbeat timer fires. */
  sendScheduled(): void {
    this.round++;
    if (!this.canAlternate()) return this.broadcast();
    let at = this.round;
    for (const progress of this.deps.replication.all)
      if (at++ % 2 === 0 || progress.commitSent < this.commitFor(progress)) this.send(progress);
    this.scheduleNext();
  }

  broadcast(): void {
    for (const progress of this.deps.replication.all) this.send(progress);
    this.scheduleNext();
  }

  private scheduleNext(): void {
    this.dueMs = this.state.nextAlignedMs(this.state.settings.heartbeatMs);
  }

  private send(progress: Progress): void {
    const { nowMs } = this.state;
    const commit = this.commitFor(progress);
    progress.onHeartbeatSent(nowMs, commit);
    const { reads, quiescence } = this.deps;
    const [readRound, quiesce] = [reads.latestRound, quiescence.isQuiesceRequested];
    this.sendMessage(progress.id, { kind: 'heartbeat', commit, readRound, sentAtMs: nowMs, quiesce });
  }

  /**
   * Returns the commit index to send to a follower, capped at the last index that the follower has
   * acknowledged.
   */
  private commitFor(progress: Progress): number {
    return Math.min(progress.match, this.state.log.commitIndex);
  }

  private canAlternate(): boolean {
    const { configuration, isVoter, settings } = this.state;
    const { reads, replication, quiescence } = this.deps;
    const { all } = replication;
    // Alternating is safe only if neither the follower's election timer nor its lease promise can expire
    // between two of its heartbeats.
    const isFrequentEnough =
      4 * settings.heartbeatMs <= settings.electionTimeoutMs && 2 * settings.heartbeatMs < settings.leaseMs;
    if (
      !isFrequentEnough ||
      reads.busy ||
      quiescence.isQuiesceRequested ||
      !isVoter ||
      isJoint(configuration)
    )
      return false;
    if (all.length % 2 === 1 || all.length !== configuration.voters.length - 1) return false;
    for (const progress of all) if (!progress.hasAckedLastHeartbeat) return false;
    return true;
  }
}
