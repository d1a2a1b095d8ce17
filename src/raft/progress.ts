/**
 * Progress tracking and flow control for one follower, as seen by the leader (etcd's `tracker.Progress`).
 * `raft/replication.ts` uses it to decide what to send.
 *
 * A follower is in one of three states:
 * - `probe`: the follower's log is not known to match. The leader sends one append at a time until one is
 *   accepted.
 * - `replicate`: the logs match. Appends are pipelined, limited by a window of in-flight bytes.
 * - `snapshot`: the follower needs entries that have been compacted. No appends are sent until the outcome of
 *   the snapshot is known.
 *
 * Invariants:
 * - `0 <= match < next`.
 * - In the `replicate` state, every entry in `[match + 1, next - 1]` is in flight.
 */
import { invariant } from '../util/assert.js';
import { AckLatency, NodeLatency } from './ack-latency.js';
import type { Index, MemberId } from './message.js';

const NEVER = Number.NEGATIVE_INFINITY;

export type ProgressState = 'probe' | 'replicate' | 'snapshot';

/**
 * A read-only summary of one follower's progress, used for status reports and for planning membership
 * changes.
 */
export interface PeerProgress {
  readonly id: MemberId;
  readonly state: ProgressState;
  readonly match: Index;
  /**
   * Send time, on the leader's clock, of the latest heartbeat that the follower acknowledged, or -Infinity if
   * there is none.
   */
  readonly ackedSentAtMs: number;
}

export class Progress {
  state: ProgressState = 'probe';
  /** The highest index up to which the follower's log is known to match the leader's and to be durable. */
  match: Index = 0;
  /** Index of the next entry to send. */
  next: Index;
  /**
   * If true, no appends are sent until the follower next replies. Set while a probe is in flight and after
   * entries failed to load from disk.
   */
  paused = false;
  /**
   * Set when the follower is alive but has not acknowledged all entries sent to it. The leader then sends an
   * empty append to find out whether they arrived.
   */
  needsProbe = false;
  /** First index of the entries being loaded from disk for this follower, or 0 if no load is in progress. */
  loadingFrom: Index = 0;
  /**
   * The highest commit index sent to the follower, in a heartbeat or in an append that reaches that index.
   */
  commitSent: Index = 0;
  /** Send time of the latest heartbeat that the follower acknowledged. */
  ackedSentAtMs = NEVER;
  /** The highest ReadIndex round that the follower has confirmed. */
  ackedRound = 0;
  /** The highest commit index in any heartbeat that the follower acknowledged. */
  knownCommit: Index = 0;
  private heartbeatAtMs = NEVER;
  private heartbeatCommit: Index = 0;
  /** True if the follower's node appears to be down. The group may then quiesce without this follower. */
  down = false;
  readonly ackLatency: AckLatency;
  /**
   * Send time of the latest heartbeat that quiesced the follower, or -Infinity if the follower is not known
   * to be quiesced.
   */
  private quiescedAtMs = NEVER;
  /**
   * The time at which the leader started waiting for replies. It counts as contact for CheckQuorum, but never
   * for the lease.
   */
  private waitingSinceMs: number;
  /**
   * The last index and the size of each in-flight append, oldest first (etcd's `Inflights`). These are
   * parallel arrays of numbers because objects would live long enough to be promoted to the old generation.
   */
  private inflightIndexes: Index[] = [];
  private inflightSizes: number[] = [];
  private inflightStart = 0;
  private inflightBytes = 0;

  constructor(
    readonly id: MemberId,
    next: Index,
    nowMs: number,
    nodeLatency = new NodeLatency(),
  ) {
    this.ackLatency = new AckLatency(nodeLatency);
    this.next = next;
    this.waitingSinceMs = nowMs;
  }

  get activeAtMs(): number {
    return Math.max(this.waitingSinceMs, this.ackedSentAtMs);
  }

  /** Returns true if the follower has all entries up to `lastIndex` and knows that they are committed. */
  isIdleAt(lastIndex: Index): boolean {
    return this.state === 'replicate' && this.match === lastIndex && this.knownCommit === lastIndex;
  }

  /** Returns true if the follower quiesced in response to a heartbeat sent at or after `sinceMs`. */
  isQuiescedSince(sinceMs: number): boolean {
    return this.quiescedAtMs >= sinceMs;
  }

  /**
   * Restarts the CheckQuorum wait when the group wakes up. The follower received no heartbeats while the
   * group was quiesced, so its silence means nothing.
   */
  restartReplyTimer(nowMs: number): void {
    this.waitingSinceMs = nowMs;
    this.quiescedAtMs = NEVER;
  }

  isWindowFull(bytesMax: number): boolean {
    return this.inflightBytes >= bytesMax;
  }

  /** True if the follower has acknowledged the latest heartbeat. */
  get hasAckedLastHeartbeat(): boolean {
    return this.ackedSentAtMs > NEVER && this.ackedSentAtMs >= this.heartbeatAtMs;
  }

  /**
   * Records a sent heartbeat. Replies are matched by send time, so only the first of several heartbeats in
   * the same millisecond is remembered.
   */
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

  /** Records that an append with entries up to `lastIndex` was sent. */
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

  /** Records that the follower's log matches up to `index`. Returns true if `match` advanced. */
  maybeUpdate(index: Index): boolean {
    if (this.state === 'replicate') this.freeInflightsUpTo(index);
    if (this.state !== 'snapshot') this.paused = false;
    if (index <= this.match) return false;
    this.match = index;
    this.next = Math.max(this.next, index + 1);
    return true;
  }

  /**
   * Handles the rejection of an append whose previous index was `rejectedIndex`. The follower's log may match
   * up to `hint`. Returns false if the rejection is stale, because it concerns either entries that are now
   * known to match or a probe other than the latest.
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
