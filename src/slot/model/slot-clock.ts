/**
 * The slot clock, which maintains *slot time*: the time that the leader of a slot (a shard) stamps on log
 * entries and that reads observe. As in NTP, to *slew* the clock is to correct it gradually, and to *step* it
 * is to set it at once.
 *
 * Key expiry is computed from the timestamps ("stamps") in the log. For keys to expire neither early nor
 * late, the difference between two stamps must match the real time that passed between them, even if
 * different leaders issued them. A replica has four sources of time:
 *
 * - **Its monotonic clock** is the main source. It measures the time since the replica last knew slot time,
 *   even across a pause or a partition.
 * - **An applied stamp** may be arbitrarily old, so it only gives a lower bound: the stamp plus the time
 *   since it was applied.
 * - **Other members** report their slot time (`node/peers/heartbeat-content.ts`). A report can only arrive
 *   late, so it may advance this clock immediately. A report from the leader may also set it back, because
 *   the leader slews slot time toward the wall clocks by at most a tenth of the elapsed time (`SLEW_RATE`). A
 *   report that is further behind than slewing can explain is a delayed message.
 * - **The wall clocks** of the cluster's hosts, of which any minority may be wrong
 *   (`slot/model/cluster-time.ts`). The leader slews slot time toward the majority's time, and steps it if
 *   the difference exceeds `STEP_THRESHOLD_MS` (see `align` and `slot/clock-correction.ts`).
 *
 * Slot time also starts from the majority's time if a newly opened replica becomes leader before any member
 * has reported slot time, for example after all nodes restart. Members do not report their time while no key
 * has an expiry, so in that case an earlier report from a follower may be stale and is ignored.
 *
 * A leader's clock becomes authoritative for the group once an entry with its stamp is committed. A time that
 * was never shared in this way is discarded when leadership is lost. The leader measures from when it issued
 * a stamp, not from when it applied it; otherwise slot time would fall behind by the commit latency of every
 * entry.
 */
import type { Env } from '../../runtime/env.js';
import { type ClusterTime, clampTime, STEP_THRESHOLD_MS } from './cluster-time.js';

/** Maximum slew toward the wall clocks, as a fraction of the elapsed time. */
const SLEW_RATE = 0.1;
/** Minimum interval between two reads of the wall clock. */
const SLEW_INTERVAL_MS = 1;

/**
 * The result of comparing slot time with cluster time, which is the time according to a majority of the
 * hosts' wall clocks.
 *
 * - `aligned`: no further action is needed.
 * - `steppedBack`: the running clock may have been set back, but not to before any stamp.
 * - `ahead`: slot time is ahead, and only a log entry can set it back.
 * - `pending`: slot time is only an estimate from this node's own clock, and must not be used for stamps yet.
 */
export type Alignment = 'aligned' | 'steppedBack' | 'ahead' | 'pending';

export class SlotClock {
  /**
   * True while a backward step is pending. Until it is done, the slot joins no new cross-slot transaction and
   * no merge.
   */
  isAhead = false;
  /** The newest applied stamp. */
  private stampMs = 0;
  /** A lower bound on slot time, as of the monotonic time `lowerBoundAtMs`. */
  private lowerBoundMs = 0;
  private lowerBoundAtMs: number;
  /** Slot time, including its fraction, as of the monotonic time `atMs`. */
  private timeMs = 0;
  private atMs: number;
  /**
   * Monotonic time at which this clock was last in sync with the group. Undefined if that has not happened
   * since the process started.
   */
  private sharedAtMs: number | undefined;
  /**
   * True if the last sync came from a follower, possibly in a delayed message. Further reports are then
   * accepted until the leader sends one.
   */
  private isFromFollower = false;
  private isLeading = false;
  /** The newest stamp that this leader has issued. */
  private lastIssuedMs = 0;
  /**
   * True while this leader relies on its own wall clock, because the other nodes have not reported their
   * clocks yet.
   */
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

  /**
   * The slot time to report to other members, or undefined if this replica has not synced with the group yet.
   */
  get sharedMs(): number | undefined {
    return this.sharedAtMs === undefined ? undefined : this.nowMs();
  }

  /**
   * Advances the clock when an entry with this stamp is applied, or when a state whose last entry has this
   * stamp is opened.
   */
  observe(stampMs: number): void {
    if (stampMs < this.stampMs) return;
    this.stampMs = stampMs;
    const atMs = this.env.monotonicMs();
    if (stampMs > this.extrapolatedMs(atMs)) this.set(stampMs, atMs);
    if (stampMs <= this.lowerBoundAt(atMs)) return;
    this.lowerBoundMs = stampMs;
    this.lowerBoundAtMs = atMs;
  }

  /**
   * Sets the clock back when the newest stamp decreases, either through a backward-step entry or through a
   * snapshot that covers one.
   */
  stepBack(stampMs: number): void {
    this.onRollback(stampMs);
    this.lastIssuedMs = stampMs;
    // The entry may have been logged some time ago.
    const atMs = this.env.monotonicMs();
    const time = this.clusterTime(atMs);
    this.set(typeof time === 'string' ? stampMs : Math.max(stampMs, time.earliestMs), atMs);
    this.isAhead = false;
  }

  /**
   * Steps the running clock to cluster time if the two are far apart, to the extent that this is possible
   * without a log entry.
   *
   * A provisional time is first replaced with cluster time. A clock that is too far behind is then stepped
   * forward. A clock that is too far ahead is stepped back, unless `mayStepBack` is false or a stamp is
   * already later than cluster time; in those cases the result is `ahead`.
   */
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
    if (extrapolatedMs <= time.latestMs + STEP_THRESHOLD_MS) return isProvisional ? 'steppedBack' : 'aligned';
    const floorMs = this.isLeading ? Math.max(this.stampMs, this.lastIssuedMs) : this.stampMs;
    this.isAhead = !mayStepBack || floorMs > time.latestMs;
    if (this.isAhead) return 'ahead';
    this.onRollback(this.stampMs);
    this.set(time.latestMs, atMs);
    return 'steppedBack';
  }

  /** Returns the time within the cluster time bounds that is closest to slot time, in whole milliseconds. */
  correctedMs(): number {
    const atMs = this.env.monotonicMs();
    const time = this.clusterTime(atMs);
    const nowMs = this.timeAt(atMs);
    return typeof time === 'string' ? nowMs : Math.floor(clampTime(nowMs, time));
  }

  /** Called when a stamped entry commits. If this member is the leader, its time is now the group's time. */
  onCommitted(): void {
    if (!this.isLeading) return;
    this.sharedAtMs = this.env.monotonicMs();
    this.isFromFollower = false;
  }

  /**
   * Processes another member's `sharedMs`, as of the time when its message was sent.
   *
   * A replica that has never synced accepts any report, and so does one whose last sync came from a follower.
   * Otherwise only a follower accepts reports, and only from the leader. After the first sync, only the
   * leader's report can set the clock back, by at most what slewing could explain.
   */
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

  /** Called on election. This clock defines slot time until `becomeFollower` is called. */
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
    // A time that was never shared with the group was only an estimate, so fall back to the last stamp.
    const atMs = this.env.monotonicMs();
    this.set(this.sharedAtMs === undefined ? this.stampMs : this.slewedMs(atMs), atMs);
    this.isLeading = false;
    this.isProvisional = false;
  }

  /**
   * Called when the state was rolled back to one whose newest stamp is `stampMs`. The running clock is not
   * set back.
   */
  onRollback(stampMs: number): void {
    this.stampMs = stampMs;
    this.lowerBoundMs = stampMs;
    this.lowerBoundAtMs = this.env.monotonicMs();
    // The rollback may have undone a backward step.
    if (stampMs > this.extrapolatedMs(this.lowerBoundAtMs)) this.set(stampMs, this.lowerBoundAtMs);
  }

  /**
   * Returns the stamp for this leader's next entry, in whole milliseconds. Stamps decrease only after
   * `stepBack`.
   */
  nextStamp(): number {
    this.lastIssuedMs = Math.max(this.lastIssuedMs, this.nowMs());
    return this.lastIssuedMs;
  }

  /** Estimates how long ago a stamp was issued. A follower that catches up may not know slot time yet. */
  ageOf(stampMs: number, hasLeader: boolean): number {
    if (this.isLeading) return this.coarseNowMs() - stampMs;
    // Asking for cluster time starts the wait for the peers' clocks, which must not run out during a local replay.
    const time = hasLeader ? this.clusterTime(this.env.monotonicMs()) : 'local';
    return (typeof time === 'string' ? this.env.wallMs() : time.earliestMs) - stampMs;
  }

  /** Returns the current slot time in whole milliseconds. */
  nowMs(): number {
    return this.timeAt(this.env.monotonicMs());
  }

  /**
   * A cheaper `nowMs` that may be slightly stale (see `Env.cachedMonotonicMs`). A result based on it is valid
   * only if the leader's lease still holds afterward.
   */
  coarseNowMs(): number {
    return this.timeAt(Math.max(this.atMs, this.env.cachedMonotonicMs()));
  }

  /**
   * Returns slot time at `atMs`. Callers pass a single reading of the monotonic clock, because time that
   * passed between two readings would be lost.
   */
  private timeAt(atMs: number): number {
    // Rebase here, so that a wall clock jump is only followed from this point on. This is not done on every
    // call, because reading the wall clock costs as much as a small read.
    if (this.isLeading && atMs - this.atMs >= SLEW_INTERVAL_MS) this.set(this.slewedMs(atMs), atMs);
    return Math.floor(this.extrapolatedMs(atMs));
  }

  private set(timeMs: number, atMs: number): void {
    this.timeMs = timeMs;
    this.atMs = atMs;
  }

  /** Extrapolates slot time from the monotonic clock alone. */
  private extrapolatedMs(atMs: number): number {
    return this.timeMs + atMs - this.atMs;
  }

  /** Returns a lower bound on slot time, assuming that leaders slewed it back at the maximum rate. */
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

  /** Returns the time to slew toward. Without clock reports from a majority, the clock is not slewed. */
  private targetMs(extrapolatedMs: number, atMs: number): number {
    const time = this.clusterTime(atMs);
    if (time === 'local') return this.env.wallMs();
    return typeof time === 'string' ? extrapolatedMs : clampTime(extrapolatedMs, time);
  }
}
