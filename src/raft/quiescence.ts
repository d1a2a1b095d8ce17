/**
 * When a leader's group goes to sleep. When it has been idle for long enough, the leader's heartbeats ask the followers to sleep. When every
 * follower that can be reached has answered that it sleeps, no more heartbeats are sent: no timer runs on either side.
 *
 * Invariants: a group that is used wakes at once and stays awake for `quiesceAfterMs`; when a sleep, or the way to it, is called off, a
 * heartbeat follows that doesn't ask for sleep, so a follower that fell asleep too early is woken; a quorum sleeps, or no member does.
 * Left out: waking (raft.ts), and what a follower must have done first (follower.ts).
 */
import { isJoint } from './membership.js';
import type { Message } from './message.js';
import { quorumValue } from './quorum.js';
import type { Replication } from './replication.js';
import type { RaftState } from './state.js';

const NEVER = Number.POSITIVE_INFINITY;

export class Quiescence {
  quiesced = false;
  /** Since when all heartbeats have asked for sleep. */
  private quiesceRequestedAtMs = NEVER;
  private lastActivityMs: number;

  constructor(
    private readonly state: RaftState,
    private readonly replication: Replication,
  ) {
    this.lastActivityMs = state.nowMs;
  }

  /** Whether heartbeats ask the followers to sleep. */
  get isQuiesceRequested(): boolean {
    return this.quiesceRequestedAtMs !== NEVER;
  }

  /** True when a sleep, or the way to it, was called off: then a heartbeat must follow. */
  recordActivity(): boolean {
    const { nowMs } = this.state;
    this.lastActivityMs = nowMs;
    if (!this.isQuiesceRequested) return false;
    this.quiesced = false;
    this.quiesceRequestedAtMs = NEVER;
    for (const progress of this.replication.all) progress.restartReplyTimer(nowMs);
    return true;
  }

  /** Called before each heartbeat that the timer asks for. */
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

  /** Whether there is nothing to do, and nothing that a follower still lacks. */
  private isIdle(busy: boolean): boolean {
    const { configuration, isVoter, log } = this.state;
    if (busy || !isVoter || isJoint(configuration)) return false;
    if (log.appliedIndex !== log.lastIndex || log.savedIndex !== log.lastIndex) return false;
    for (const progress of this.replication.all)
      if (!progress.down && !progress.isIdleAt(log.lastIndex)) return false;
    return true;
  }
}

/** Whether the message is about sleep. Only such messages wake no member. */
export function isQuiesceMessage(message: Message): boolean {
  if (message.kind === 'heartbeat') return message.quiesce;
  return message.kind === 'heartbeatReply' && message.quiesced;
}
