/**
 * When a leader sends heartbeats, and to which followers.
 *
 * While all is well the followers take turns: half of them get each heartbeat, so that a thousand groups cost half as much. A lease,
 * check-quorum and the notice of a commit need a majority, which the leader and half of the others make up. A heartbeat goes to all as soon as
 * anything needs more: a read round, a group that is about to sleep, a change of members, a follower that has not answered.
 *
 * Invariant: a follower that has answered everything gets at least every second heartbeat.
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
  /** Reads whose rounds ask all followers, and are confirmed by the answers. */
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

  /** Sends the heartbeats that the timer asks for. */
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

  /** The commit index for a follower: no more than it has acknowledged. */
  private commitFor(progress: Progress): number {
    return Math.min(progress.match, this.state.log.commitIndex);
  }

  private canAlternate(): boolean {
    const { configuration, isVoter, settings } = this.state;
    const { reads, replication, quiescence } = this.deps;
    const { all } = replication;
    // A follower that gets every second heartbeat must neither campaign nor see its promise end between two of them.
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
