/**
 * Steps slot time when it differs too much from the wall clocks of a majority of hosts
 * (`slot/model/slot-clock.ts`).
 *
 * *Slot time* is the clock of one slot (a shard). The leader stamps it on every log entry, and key expiry is
 * decided by those timestamps. *Cluster time* is the time according to the majority of the hosts' wall
 * clocks.
 *
 * A forward step only changes the running clock. A backward step to before the newest entry timestamp could
 * resurrect keys, because a key counts as expired from the first timestamp at or after its expiry, whether or
 * not it has been removed. The leader therefore proceeds as follows:
 *
 * 1. It pauses writes, grants no new locks and waits for the cross-slot transactions that hold locks, because a
 *    locked key is not removed when it expires.
 * 2. It logs entries that remove every key and hash field that has expired as of the newest
 *    timestamp.
 * 3. It logs an empty entry with a lower timestamp than the previous one, and resumes writes once that entry
 *    is applied.
 *
 * Replicas apply that entry like any other, so they remain deterministic. Stored expiry times do not change:
 * they are Unix times, as in Redis.
 */
import { CLUSTER_CLOCK_LEVEL } from '../cluster/features.js';
import type { Timer } from '../runtime/env.js';
import type { CommandEntry } from './model/log-entry.js';
import type { Proposals } from './requests/proposals.js';
import type { ServedSlot } from './requests/served-slot.js';

/**
 * Delay before a backward step, so that the other nodes also notice the change and start no cross-slot
 * transactions at the old time.
 */
const STEP_BACK_DELAY_MS = 1000;
/**
 * Maximum time for which writes are paused. If locks or expired keys remain after that, writes resume and the keys
 * are removed at the normal rate.
 */
const HOLD_MS_MAX = 2000;
const POLL_INTERVAL_MS = 20;

export interface ClockCorrectionSlot<R> extends ServedSlot<R> {
  readonly splitMerge: ServedSlot<R>['splitMerge'] & { readonly isBusy: boolean };
}

/** The waiting requests that a clock correction affects. */
export interface WaitingRequests {
  readonly reads: { onClockStepBack(): void };
  readonly lockQueue: { checkAll(): void };
}

export class ClockCorrection<R> {
  /** Monotonic time at which this leader started the current correction. */
  private startedAtMs: number | undefined;
  /** Index of the latest backward-step entry that this leader proposed. */
  private stepIndex = 0;
  private timer: Timer | undefined;

  constructor(
    private readonly slot: ClockCorrectionSlot<R>,
    private readonly proposals: Proposals<R>,
    private readonly waiting: WaitingRequests,
  ) {}

  /**
   * Compares slot time with cluster time and advances any correction in progress. Returns true while writes
   * must wait.
   *
   * The comparison has four results:
   *
   * - `'aligned'`: nothing needs to be done.
   * - `'steppedBack'`: the running clock was set back without passing a logged timestamp, so only waiting
   *   reads need to be released.
   * - `'ahead'`: only a log entry can set slot time back, so the leader follows the three steps above.
   * - `'pending'`: slot time is only an estimate from this node's own clock, so writes wait.
   */
  check(): boolean {
    const { clock, state, applier, isLeaderUpToDate, isClosed } = this.slot;
    if (isClosed) return false;
    // A merge raises the target's time to the source's, so the target must not step back while it expects a
    // merge.
    const alignment = clock.align(state.ownership.expectedSource === undefined);
    if (alignment === 'steppedBack') this.releaseReads();
    const isStepping = this.stepIndex > applier.index;
    if (!isLeaderUpToDate || !(isStepping || alignment === 'ahead' || alignment === 'pending')) {
      this.finish();
      return false;
    }
    this.startedAtMs ??= this.slot.env.monotonicMs();
    this.timer ??= this.slot.env.after(POLL_INTERVAL_MS, () => {
      this.timer = undefined;
      if (!this.check()) this.slot.wakeToPropose();
    });
    return isStepping || alignment === 'pending' || this.prepareStep(this.startedAtMs);
  }

  /** Updates the clock from an applied entry. */
  onEntryApplied({ featureLevel, timeMs }: CommandEntry): void {
    const { clock } = this.slot;
    if (timeMs < clock.lastStampMs && featureLevel >= CLUSTER_CLOCK_LEVEL) this.stepBack(timeMs);
    else clock.observe(timeMs);
  }

  /** Cancels any correction. Called when this replica loses leadership or is closed. */
  stop(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.startedAtMs = undefined;
    this.stepIndex = 0;
  }

  /**
   * Advances the backward step as far as possible. It waits for splits and merges while writes
   * continue. It then pauses writes until no key is locked and the log is applied, and proposes *clock entries* (entries with a
   * timestamp but no commands): first to remove expired keys, and finally to step back. Returns true if
   * writes must wait.
   */
  private prepareStep(startedAtMs: number): boolean {
    const { clock, state, applier, raft, splitMerge, env } = this.slot;
    if (splitMerge.isBusy) return false;
    const waitedMs = env.monotonicMs() - startedAtMs;
    if (!state.locks.hasNoLockHolders) {
      if (waitedMs > HOLD_MS_MAX || this.proposals.hasRunningTxn) return false;
      this.proposals.proposeReleases();
      this.slot.wake();
      return true;
    }
    state.expiry.dropStale(state.classifyExpiry);
    const hasExpiredKeys = state.expiry.nextMs <= clock.lastStampMs;
    if (hasExpiredKeys && waitedMs > HOLD_MS_MAX) return false;
    if (applier.index < raft.status.lastIndex) return true;
    if (hasExpiredKeys) this.proposals.proposeClockEntry(clock.nextStamp());
    else if (waitedMs >= STEP_BACK_DELAY_MS) this.proposeStep();
    this.slot.wake();
    return true;
  }

  private proposeStep(): void {
    const { clock, env, descriptor } = this.slot;
    const timeMs = clock.correctedMs();
    // No logged timestamp is too late. The timestamp that triggered this step belonged to a rejected
    // proposal.
    if (timeMs >= clock.lastStampMs) return this.stepBack(clock.lastStampMs);
    const index = this.proposals.proposeClockEntry(timeMs);
    if (index === undefined) return;
    this.stepIndex = index;
    env.log.warn('slot time was ahead of the majority of host clocks; stepping it back', {
      groupId: descriptor.groupId,
      byMs: clock.nowMs() - timeMs,
    });
  }

  private stepBack(stampMs: number): void {
    this.slot.clock.stepBack(stampMs);
    // WATCH detects expiry by comparing times, which does not work across a step. Treat every watched key as
    // changed.
    this.slot.state.watches.clear();
    this.releaseReads();
  }

  private releaseReads(): void {
    this.waiting.reads.onClockStepBack();
    this.slot.wake();
  }

  private finish(): void {
    if (this.startedAtMs === undefined) return;
    this.stop();
    this.waiting.lockQueue.checkAll();
    this.slot.wakeToPropose();
  }
}
