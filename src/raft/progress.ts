/**
 * What a leader knows of one follower's log, and how fast it may send.
 *
 *   probe      the follower's log is not known to match: one append at a time, until one is accepted
 *   replicate  it matches: appends are sent ahead, up to a window of bytes
 *   snapshot   it needs what the log no longer holds; nothing is sent until the snapshot's fate is known
 *
 * Invariants: 0 <= match < next; in replicate state every entry of [match + 1, next - 1] is in flight.
 * Left out: what to send; replication.ts does that.
 */
import { invariant } from '../util/assert.js';
import { AckLatency } from './ack-latency.js';
import type { Index, MemberId } from './message.js';

const NEVER = Number.NEGATIVE_INFINITY;

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/** What a leader knows of one other member, for operators and for the planning of members. */
export interface PeerProgress {
  readonly id: MemberId;
  readonly state: ProgressState;
  readonly match: Index;
  /** Sending time of the newest heartbeat that it answered, on the leader's clock; -Infinity: none yet. */
  readonly ackedSentAtMs: number;
}

export class Progress {
  state: ProgressState = 'probe';
  match: Index = 0;
  next: Index;
  /** A probe is on its way, or a load failed: wait for the follower's next sign of life. */
  paused = false;
  /** The follower lives and lacks entries: ask, with an empty append, whether what was sent ever arrived. */
  needsProbe = false;
  /** First entry of the load under way; 0: none. */
  loadingFrom: Index = 0;
  /** The largest commit index that the follower was sent, by a heartbeat or with entries that it covers. */
  commitSent: Index = 0;
  /** Sending time of the newest heartbeat that came back. */
  ackedSentAtMs = NEVER;
  ackedRound = 0;
  /** The largest commit index in a heartbeat that the follower has answered. */
  knownCommit: Index = 0;
  private heartbeatAtMs = NEVER;
  private heartbeatCommit: Index = 0;
  /** The follower's node seems to be gone; the group may sleep without it. */
  down = false;
  readonly ackLatency = new AckLatency();
  /** Sending time of the newest heartbeat that put it to sleep; -Infinity: it is awake, as far as is known. */
  private quiescedAtMs = NEVER;
  /** When the wait for answers began. It counts as contact for check-quorum, never for a lease. */
  private waitingSinceMs: number;
  /** Appends on their way, oldest first: the last entry of each, and its bytes. Numbers, for objects would grow old here. */
  private inflightIndexes: Index[] = [];
  private inflightSizes: number[] = [];
  private inflightStart = 0;
  private inflightBytes = 0;

  constructor(
    readonly id: MemberId,
    next: Index,
    nowMs: number,
  ) {
    this.next = next;
    this.waitingSinceMs = nowMs;
  }

  get activeAtMs(): number {
    return Math.max(this.waitingSinceMs, this.ackedSentAtMs);
  }

  /** Whether it has everything up to `lastIndex`, and knows that to be committed. */
  isIdleAt(lastIndex: Index): boolean {
    return this.state === 'replicate' && this.match === lastIndex && this.knownCommit === lastIndex;
  }

  /** Whether a heartbeat sent at `sinceMs` or later put it to sleep. */
  isQuiescedSince(sinceMs: number): boolean {
    return this.quiescedAtMs >= sinceMs;
  }

  /** Restarts the wait for answers after a sleep, in which it was asked nothing. */
  restartReplyTimer(nowMs: number): void {
    this.waitingSinceMs = nowMs;
    this.quiescedAtMs = NEVER;
  }

  isWindowFull(bytesMax: number): boolean {
    return this.inflightBytes >= bytesMax;
  }

  /** Whether it has answered the newest heartbeat. */
  get hasAckedLastHeartbeat(): boolean {
    return this.ackedSentAtMs > NEVER && this.ackedSentAtMs >= this.heartbeatAtMs;
  }

  /** Answers are matched by send time, so of several heartbeats in one millisecond only the first is remembered. */
  onHeartbeatSent(nowMs: number, commit: Index): void {
    this.commitSent = Math.max(this.commitSent, commit);
    if (nowMs === this.heartbeatAtMs) return;
    this.heartbeatAtMs = nowMs;
    this.heartbeatCommit = commit;
  }

  onHeartbeatReply(sentAtMs: number, quiesced: boolean): void {
    this.ackedSentAtMs = Math.max(this.ackedSentAtMs, sentAtMs);
    if (sentAtMs >= this.quiescedAtMs) this.quiescedAtMs = quiesced ? sentAtMs : NEVER;
    if (sentAtMs === this.heartbeatAtMs) this.knownCommit = Math.max(this.knownCommit, this.heartbeatCommit);
  }

  /** Entries up to `lastIndex` went out. */
  sentEntries(lastIndex: Index, bytes: number): void {
    if (this.state === 'probe') {
      this.paused = true;
      return;
    }
    this.next = lastIndex + 1;
    this.inflightIndexes.push(lastIndex);
    this.inflightSizes.push(bytes);
    this.inflightBytes += bytes;
  }

  /** The follower's log matches up to `index`. True when that was not known. */
  maybeUpdate(index: Index): boolean {
    if (this.state === 'replicate') this.freeInflightsUpTo(index);
    if (this.state !== 'snapshot') this.paused = false;
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    return true;
  }

  /**
   * The follower refused an append that followed `rejectedIndex`; its log may match up to `hint`. False for a stale reply: one
   * about entries that are known to match by now, or about a probe that is not the last one.
   */
  maybeDecrementTo(rejectedIndex: Index, hint: Index): boolean {
    if (this.state === 'snapshot' || rejectedIndex <= this.match) return false;
    if (this.state === 'replicate') {
      this.becomeProbe();
      return true;
    }
    if (this.next - 1 !== rejectedIndex) return false;
    this.next = Math.max(Math.min(rejectedIndex, hint + 1), this.match + 1);
    this.paused = false;
    return true;
  }

  becomeProbe(next: Index = this.match + 1): void {
    this.resetState('probe');
    this.next = Math.max(next, this.match + 1);
  }

  becomeReplicate(): void {
    this.resetState('replicate');
    this.next = this.match + 1;
  }

  becomeSnapshot(): void {
    this.resetState('snapshot');
  }

  private resetState(state: ProgressState): void {
    this.state = state;
    this.paused = false;
    this.needsProbe = false;
    this.loadingFrom = 0;
    this.inflightIndexes = [];
    this.inflightSizes = [];
    this.inflightStart = 0;
    this.inflightBytes = 0;
    this.ackLatency.cancelSample();
    invariant(this.match < this.next, 'progress: next must be greater than match', {
      match: this.match,
      next: this.next,
    });
  }

  private freeInflightsUpTo(index: Index): void {
    const { inflightIndexes, inflightSizes } = this;
    while (this.inflightStart < inflightIndexes.length && inflightIndexes[this.inflightStart]! <= index)
      this.inflightBytes -= inflightSizes[this.inflightStart++]!;
    if (this.inflightStart < 32 || this.inflightStart * 2 < inflightIndexes.length) return;
    this.inflightIndexes = inflightIndexes.slice(this.inflightStart);
    this.inflightSizes = inflightSizes.slice(this.inflightStart);
    this.inflightStart = 0;
  }
}
