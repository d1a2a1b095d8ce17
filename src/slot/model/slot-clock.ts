/**
 * Slot time: the time that entries are stamped with, and that reads see.
 *
 * Expiries are counted from the stamps in the log. So that no key expires early or late, two stamps must lie as far apart as the moments at
 * which they were made, whichever leaders made them. A replica has four sources of time:
 *
 * - **Its monotonic clock** gives the time that has passed since it last knew slot time, even if it was paused or cut off meanwhile.
 *   This is the main source.
 * - **A stamp that it applies** may be a moment or an hour old. Slot time is at least that stamp plus the time since it was applied.
 * - **Other members** report their slot time (node/peers/heartbeat-content.ts). A report arrives late, never early, so it may move this
 *   clock forward at once. The leader's report may also move it back, since a leader slews slot time towards the wall clocks, by at most
 *   a tenth of the time that passes (`SLEW_RATE`). A report that lies further back than slewing explains is an old message.
 * - **The wall clocks** of the cluster's machines, of which any minority may be wrong (cluster-time.ts). A leader slews slot time towards
 *   the majority's time, and a difference of more than `STEP_THRESHOLD_MS` is stepped (`align`, slot/clock-correction.ts). Slot time also
 *   starts from the majority's time if a replica that was just opened leads before any member has reported slot time, as after a restart
 *   of all nodes. While no key has an expiry, members report no time: an earlier report from a follower may then be stale and is ignored.
 *   In a cluster with nodes of an older release, a leader slews towards its own wall clock and never steps.
 *
 * A leader's clock counts for the group once an entry with its stamp is committed; a time that was never shared is dropped with leadership.
 * A leader counts from when it made a stamp, not from when it applied it: otherwise slot time would lose each entry's commit latency.
 */
import type { Env } from '../../runtime/env.js';
import { type ClusterTime, clampTime, STEP_THRESHOLD_MS } from './cluster-time.js';

/** The share of the time that passes by which slot time may be drawn towards the wall clocks. */
const SLEW_RATE = 0.1;
/** Shortest time between two readings of the wall clock. */
const SLEW_INTERVAL_MS = 1;

/**
 * The result of comparing slot time with the cluster's time.
 *
 * - `aligned`: nothing is left to do.
 * - `onRollback`: the running time was set back, but not behind any stamp.
 * - `ahead`: slot time is ahead, and only a log entry can set it back.
 * - `pending`: slot time is a guess by this node's own clock, and nothing should be stamped with it yet.
 */
export type Alignment = 'aligned' | 'wentBack' | 'ahead' | 'pending';

export class SlotClock {
  /** True while a step back is due. The slot takes part in no new cross-slot transaction and no merge until it is done. */
  isAhead = false;
  /** The newest stamp applied. */
  private stampMs = 0;
  /** Slot time was at least this, ... */
  private lowerBoundMs = 0;
  /** ... when the monotonic clock showed this. */
  private lowerBoundAtMs: number;
  /** Slot time was this, fraction included, ... */
  private timeMs = 0;
  /** ... when the monotonic clock showed this. */
  private atMs: number;
  /** When this clock last agreed with the group's, on the monotonic clock; undefined: not since this process started. */
  private sharedAtMs: number | undefined;
  /** True if that time came from a follower, perhaps in an old message: further reports are accepted until the leader sends one. */
  private isFromFollower = false;
  private isLeading = false;
  /** The newest stamp that this leader has made. */
  private lastIssuedMs = 0;
  /** True while this leader's time comes from its own wall clock, because the other nodes' clocks are still awaited. */
  private isProvisional = false;

  constructor(
    private readonly env: Env,
    private readonly clusterTime: (atMs: number) => ClusterTime = () => 'local',
  ) {
    this.atMs = env.monotonicMs();
    this.lowerBoundAtMs = this.atMs;
  }

  get lastStampMs(): number {
    return this.stampMs;
  }

  /** The slot time to report to other members; undefined if this replica has no shared time yet. */
  get sharedMs(): number | undefined {
    return this.sharedAtMs === undefined ? undefined : this.nowMs();
  }

  /** Called when an entry with this stamp is applied, or a state that ends with it is opened. */
  observe(stampMs: number): void {
    if (stampMs < this.stampMs) return;
    this.stampMs = stampMs;
    const atMs = this.env.monotonicMs();
    if (stampMs > this.extrapolatedMs(atMs)) this.set(stampMs, atMs);
    if (stampMs <= this.lowerBoundAt(atMs)) return;
    this.lowerBoundMs = stampMs;
    this.lowerBoundAtMs = atMs;
  }

  /** Called when the newest stamp becomes lower, by an entry that steps back or a snapshot that covers one. */
  stepBack(stampMs: number): void {
    this.onRollback(stampMs);
    this.lastIssuedMs = stampMs;
    // The entry may have been logged a while ago.
    const atMs = this.env.monotonicMs();
    const time = this.clusterTime(atMs);
    this.set(typeof time === 'string' ? stampMs : Math.max(stampMs, time.earliestMs), atMs);
    this.isAhead = false;
  }

  /** Steps the running time to the cluster's time if it is far off, as far as that is possible without a log entry. */
  align(mayStepBack: boolean): Alignment {
    const atMs = this.env.monotonicMs();
    const time = this.clusterTime(atMs);
    const { isProvisional } = this;
    this.isAhead = false;
    if (isProvisional && time === 'pending') return 'pending';
    this.isProvisional = false;
    if (typeof time === 'string') return 'aligned';
    if (isProvisional) this.set(Math.max(this.stampMs, this.lowerBoundAt(atMs), time.earliestMs), atMs);
    const extrapolatedMs = this.extrapolatedMs(atMs);
    if (extrapolatedMs < time.earliestMs - STEP_THRESHOLD_MS) this.set(time.earliestMs, atMs);
    if (extrapolatedMs <= time.latestMs + STEP_THRESHOLD_MS) return isProvisional ? 'wentBack' : 'aligned';
    const floorMs = this.isLeading ? Math.max(this.stampMs, this.lastIssuedMs) : this.stampMs;
    this.isAhead = !mayStepBack || floorMs > time.latestMs;
    if (this.isAhead) return 'ahead';
    this.onRollback(this.stampMs);
    this.set(time.latestMs, atMs);
    return 'wentBack';
  }

  /** The time within the cluster's bounds that is closest to slot time, in whole milliseconds. */
  correctedMs(): number {
    const atMs = this.env.monotonicMs();
    const time = this.clusterTime(atMs);
    const nowMs = this.timeAt(atMs);
    return typeof time === 'string' ? nowMs : Math.floor(clampTime(nowMs, time));
  }

  /** Called when a stamped entry is committed: if this member leads, that makes its time the group's. */
  onCommitted(): void {
    if (!this.isLeading) return;
    this.sharedAtMs = this.env.monotonicMs();
    this.isFromFollower = false;
  }

  /** Takes in another member's `sharedMs`, as it was when the message was sent. */
  onPeerReport(timeMs: number, isFromLeader: boolean): void {
    const { sharedAtMs } = this;
    if (sharedAtMs !== undefined && !this.isFromFollower && (this.isLeading || !isFromLeader)) return;
    const monotonicMs = this.env.monotonicMs();
    let rewindMsMax = Number.POSITIVE_INFINITY;
    if (sharedAtMs !== undefined) rewindMsMax = isFromLeader ? SLEW_RATE * (monotonicMs - sharedAtMs) : 0;
    const lowerBoundMs = Math.max(this.stampMs, this.lowerBoundAt(monotonicMs));
    this.set(Math.max(timeMs, lowerBoundMs, this.extrapolatedMs(monotonicMs) - rewindMsMax), monotonicMs);
    this.sharedAtMs = monotonicMs;
    this.isFromFollower = !isFromLeader;
    this.isProvisional = false;
  }

  /** Called on election: until `follow`, this clock defines slot time. `hasExpiringKeys`: whether any key of the slot has an expiry. */
  becomeLeader(hasExpiringKeys = true): void {
    if (this.isLeading) return;
    const atMs = this.env.monotonicMs();
    const extrapolatedMs = this.extrapolatedMs(atMs);
    const isGuess = this.sharedAtMs === undefined || (this.isFromFollower && !hasExpiringKeys);
    const time = this.clusterTime(atMs);
    const wallMs = typeof time === 'string' ? this.env.wallMs() : time.earliestMs;
    this.set(isGuess ? Math.max(extrapolatedMs, wallMs) : extrapolatedMs, atMs);
    this.isProvisional = isGuess && time === 'pending';
    this.isLeading = true;
    this.lastIssuedMs = this.stampMs;
  }

  becomeFollower(): void {
    if (!this.isLeading) return;
    // A time that was never shared with the group was only a guess: go back to the last stamp.
    const atMs = this.env.monotonicMs();
    this.set(this.sharedAtMs === undefined ? this.stampMs : this.slewedMs(atMs), atMs);
    this.isLeading = false;
    this.isProvisional = false;
  }

  /** Called when the state was rolled back to one with this newest stamp. The running time is not set back. */
  onRollback(stampMs: number): void {
    this.stampMs = stampMs;
    this.lowerBoundMs = stampMs;
    this.lowerBoundAtMs = this.env.monotonicMs();
    // The rollback may have undone a step back.
    if (stampMs > this.extrapolatedMs(this.lowerBoundAtMs)) this.set(stampMs, this.lowerBoundAtMs);
  }

  /** The stamp for a new entry of this leader, in whole milliseconds. It decreases only after `stepBack`. */
  nextStamp(): number {
    this.lastIssuedMs = Math.max(this.lastIssuedMs, this.nowMs());
    return this.lastIssuedMs;
  }

  /** Slot time now, in whole milliseconds. */
  nowMs(): number {
    return this.timeAt(this.env.monotonicMs());
  }

  /** A cheaper `nowMs` that may be slightly old (`Env.coarseNowMs`). A result based on it counts only if the lease still holds afterwards. */
  coarseNowMs(): number {
    return this.timeAt(Math.max(this.atMs, this.env.cachedMonotonicMs()));
  }

  /** `atMs`: a single reading of the monotonic clock; time that passed between two readings would be lost. */
  private timeAt(atMs: number): number {
    // Count anew from here, so that a jump of the wall clock is followed only from then on. Not at every call: reading the clock costs as
    // much as a small read.
    if (this.isLeading && atMs - this.atMs >= SLEW_INTERVAL_MS) this.set(this.slewedMs(atMs), atMs);
    return Math.floor(this.extrapolatedMs(atMs));
  }

  private set(timeMs: number, atMs: number): void {
    this.timeMs = timeMs;
    this.atMs = atMs;
  }

  /** Slot time by the monotonic clock alone. */
  private extrapolatedMs(atMs: number): number {
    return this.timeMs + atMs - this.atMs;
  }

  /** A lower bound for slot time, which allows for leaders having slewed it back at the full rate. */
  private lowerBoundAt(atMs: number): number {
    return this.lowerBoundMs + (1 - SLEW_RATE) * (atMs - this.lowerBoundAtMs);
  }

  private slewedMs(atMs: number): number {
    const extrapolatedMs = this.extrapolatedMs(atMs);
    const slewMax = SLEW_RATE * (extrapolatedMs - this.timeMs);
    return (
      extrapolatedMs +
      Math.max(-slewMax, Math.min(slewMax, this.targetMs(extrapolatedMs, atMs) - extrapolatedMs))
    );
  }

  /** The time to slew towards. Without the clocks of a majority there is none. */
  private targetMs(extrapolatedMs: number, atMs: number): number {
    const time = this.clusterTime(atMs);
    if (time === 'local') return this.env.wallMs();
    return typeof time === 'string' ? extrapolatedMs : clampTime(extrapolatedMs, time);
  }
}
