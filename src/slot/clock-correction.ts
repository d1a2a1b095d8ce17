/**
 * Steps slot time when it is far from the clocks of a majority of the machines (slot/model/slot-clock.ts).
 *
 * A step forward only changes the running clock. A step back to before the newest stamp could revive keys: a key counts as expired from the first
 * stamp at or after its expiry, whether or not it has been removed. So the leader takes these steps:
 *
 * 1. It grants no new locks, and waits for the cross-slot transactions that hold some. A locked key is not removed when it expires.
 * 2. It holds back writes, and logs entries that remove every key and hash field that has expired by the newest stamp.
 * 3. It logs an entry without commands whose stamp is lower than the previous one, and lets writes continue once that entry is applied.
 *
 * Replicas apply that entry like any other, so they stay deterministic. Stored expiry times don't change: they are Unix times, as in Redis.
 */
import { CLUSTER_CLOCK_LEVEL } from '../cluster/features.js';
import type { Timer } from '../runtime/env.js';
import type { CommandEntry } from './model/log-entry.js';
import type { Proposals } from './requests/proposals.js';
import type { ServedSlot } from './requests/served-slot.js';

/** The step back waits this long, so that the other nodes notice the change too, and start no cross-slot transactions at the old time. */
const STEP_BACK_DELAY_MS = 1000;
/** If many keys have expired, writes continue after this long, and the keys are removed at the usual pace. */
const HOLD_MS_MAX = 2000;
const POLL_INTERVAL_MS = 20;

export interface ClockCorrectionSlot<R> extends ServedSlot<R> {
  readonly splitMerge: ServedSlot<R>['splitMerge'] & { readonly isBusy: boolean };
}

/** The requests that a correction affects. */
export interface WaitingRequests {
  readonly reads: { onClockStepBack(): void };
  readonly lockQueue: { checkAll(): void };
}

export class ClockCorrection<R> {
  /** When this leader began the correction that is under way, on the monotonic clock. */
  private startedAtMs: number | undefined;
  /** The index of the newest entry with which this leader stepped back. */
  private stepIndex = 0;
  private timer: Timer | undefined;

  constructor(
    private readonly slot: ClockCorrectionSlot<R>,
    private readonly proposals: Proposals<R>,
    private readonly waiting: WaitingRequests,
  ) {}

  /** Compares slot time with the cluster's time, and takes the next step of a correction. Returns true while writes must wait. */
  check(): boolean {
    const { clock, state, applier, isLeaderUpToDate, isClosed } = this.slot;
    if (isClosed) return false;
    // A merge raises the target's time to the source's, so the target must not go back while it expects one.
    const alignment = clock.align(state.ownership.expectedSource === undefined);
    if (alignment === 'wentBack') this.releaseReads();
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

  /** Called when an entry is applied. */
  onEntryApplied({ featureLevel, timeMs }: CommandEntry): void {
    const { clock } = this.slot;
    if (timeMs < clock.lastStampMs && featureLevel >= CLUSTER_CLOCK_LEVEL) this.stepBack(timeMs);
    else clock.observe(timeMs);
  }

  /** Called when this replica stops leading or is closed. */
  stop(): void {
    this.timer?.cancel();
    this.timer = undefined;
    this.startedAtMs = undefined;
    this.stepIndex = 0;
  }

  /** Returns true if writes must wait. */
  private prepareStep(startedAtMs: number): boolean {
    const { clock, state, applier, raft, splitMerge, env } = this.slot;
    if (splitMerge.isBusy || !state.locks.hasNoLockHolders) return false;
    const waitedMs = env.monotonicMs() - startedAtMs;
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
    // Every logged stamp is early enough: the later one that called for this step belonged to a rejected proposal.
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
    // A WATCH notices an expiry by comparing times, which fails across the step. So every watched key counts as changed.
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
