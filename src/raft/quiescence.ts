/**
 * Quiescence: the leader's side of the protocol that lets an idle Raft group quiesce, that is, stop its
 * timers and heartbeats (as in CockroachDB; TiKV calls it hibernation). This keeps the cost of thousands of
 * idle groups low.
 *
 * Once the group has been idle for `quiesceAfterMs`, the leader's heartbeats ask the followers to quiesce.
 * When every reachable follower has confirmed, the leader stops sending heartbeats, and no timer runs on any
 * member.
 *
 * Invariants:
 * - Any activity wakes the group immediately and keeps it awake for `quiesceAfterMs`.
 * - When the group wakes up or abandons an attempt to quiesce, the leader sends a regular heartbeat, which
 *   wakes any follower that has already quiesced.
 * - The leader quiesces only together with a quorum.
 *
 * See `raft/raft.ts` for how members wake up, and `raft/follower.ts` for the conditions under which a
 * follower quiesces.
 */
import { isJoint } from './membership.js';
import type { Message } from './message.js';
import { quorumValue } from './quorum.js';
import type { Replication } from './replication.js';
import type { RaftState } from './state.js';

const NEVER = Number.POSITIVE_INFINITY;

export class Quiescence {
  quiesced = false;
  /**
   * The time since which every heartbeat has asked the followers to quiesce, or `NEVER` if heartbeats do not
   * ask for that.
   */
  private quiesceRequestedAtMs = NEVER;
  private lastActivityMs: number;

  constructor(
    private readonly state: RaftState,
    private readonly replication: Replication,
  ) {
    this.lastActivityMs = state.nowMs;
  }

  /** True if heartbeats currently ask the followers to quiesce. */
  get isQuiesceRequested(): boolean {
    return this.quiesceRequestedAtMs !== NEVER;
  }

  /**
   * Records that the group is in use. Returns true if the group was quiesced or about to quiesce, in which
   * case the caller must send a heartbeat.
   */
  recordActivity(): boolean {
    const { nowMs } = this.state;
    this.lastActivityMs = nowMs;
    if (!this.isQuiesceRequested) return false;
    this.quiesced = false;
    this.quiesceRequestedAtMs = NEVER;
    for (const progress of this.replication.all) progress.restartReplyTimer(nowMs);
    return true;
  }

  /**
   * Decides whether the next heartbeat asks the followers to quiesce. Called before each scheduled heartbeat.
   */
  beforeHeartbeat(busy: boolean): void {
    const { nowMs, settings } = this.state;
    if (!this.isIdle(busy) || nowMs - this.lastActivityMs < settings.quiesceAfterMs)
      this.quiesceRequestedAtMs = NEVER;
    else if (!this.isQuiesceRequested) this.quiesceRequestedAtMs = nowMs;
  }

  maybeQuiesce(busy: boolean): void {
    if (!this.isQuiesceRequested || this.quiesced || !this.isIdle(busy)) return;
    const { all, peers } = this.replication;
    for (const progress of all)
      if (!progress.down && !progress.isQuiescedSince(this.quiesceRequestedAtMs)) return;
    const { configuration, id: self } = this.state;
    const isQuiesced = (id: number): boolean =>
      id === self || peers.get(id)?.isQuiescedSince(this.quiesceRequestedAtMs) === true;
    this.quiesced = quorumValue(configuration, (id) => (isQuiesced(id) ? 1 : 0)) === 1;
  }

  /** Returns true if the leader has no pending work and every reachable follower is fully caught up. */
  private isIdle(busy: boolean): boolean {
    const { configuration, isVoter, log } = this.state;
    if (busy || !isVoter || isJoint(configuration)) return false;
    if (log.appliedIndex !== log.lastIndex || log.savedIndex !== log.lastIndex) return false;
    for (const progress of this.replication.all)
      if (!progress.down && !progress.isIdleAt(log.lastIndex)) return false;
    return true;
  }
}

/**
 * Returns true for a heartbeat that requests quiescence and for a reply that confirms it. All other messages
 * wake the member that receives them.
 */
export function isQuiesceMessage(message: Message): boolean {
  if (message.kind === 'heartbeat') return message.quiesce;
  return message.kind === 'heartbeatReply' && message.quiesced;
}
