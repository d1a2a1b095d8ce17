/**
 * Active expiry: proposes log entries when keys have expired, so that they are removed even if no client
 * writes. The removal itself happens when an entry is applied (`slot/apply/entry-execution.ts`).
 *
 * Replicas expire keys by the timestamps ("stamps") of log entries, which come from the leader's clock (*slot
 * time*). A slot without writes therefore needs a *clock entry*: an entry without commands that only advances
 * slot time.
 *
 * One entry removes a limited number of keys, and only a few if it also carries client commands. When more
 * keys are due, for example a million that expire together, a background job proposes *sweeps*: entries
 * that only remove expired keys.
 *
 * Expired keys are invisible in the meantime. Reads can also request sweeps, but only one at a time, and
 * DBSIZE waits only for the first few.
 */
import { type Env, pause } from '../../../runtime/env.js';

import type { SlotClock } from '../../model/slot-clock.js';
import type { SlotState } from '../slot-state.js';
import type { ExpiryWindow } from './expiry-window.js';

const URGENT_AFTER_MS = 30_000;
/** A sweep is never applied if the slot loses its leader. */
const SWEEP_TIMEOUT_MS = 500;
const CHECKPOINT_POLL_MS = 100;
/** The slot has a backlog if expired keys remain after this many sweeps. */
const BACKLOG_SWEEPS = 3;
/**
 * The debt reaches 1 when the slot has grown by this share of its keys, plus this many, while it had a backlog. A mass
 * expiry alone is no reason to take time from clients.
 */
const GROWTH_SHARE = 0.1;
const GROWTH_KEYS = 5000;

export interface ActiveExpiryDeps {
  readonly env: Pick<Env, 'jobs' | 'after'>;
  readonly descriptor: { readonly groupId: number };
  readonly shared: { readonly isActiveExpiryEnabled: boolean };
  readonly isClosed: boolean;
  readonly isLeader: boolean;
  readonly applier: { readonly index: number };
  isWriteBufferNearlyFull(): boolean;
  wake(): void;
}

/** The members of `Proposals` that this file uses. */
export interface ClockEntryProposer {
  requestClockEntry(): void;
  /** Requests an entry that only removes expired keys. */
  requestSweep(): void;
  /** Returns true once the entry that `requestSweep` requested is applied. */
  isSweptAt(appliedIndex: number): boolean;
  /** Returns true if no entry that advances slot time is in flight. */
  isIdleAt(appliedIndex: number): boolean;
}

export class ActiveExpiry {
  /** True if expired keys remained after the last entry. */
  private isBehind = false;
  private hasJob = false;
  private onSwept: (() => void) | undefined;
  /** True while a sweep is in flight. */
  private isSweeping = false;
  /** Number of sweeps since the slot last had no expired keys. */
  private sweeps = 0;
  /** True if a read needs a later timestamp than that of the sweep in flight. */
  private needsLaterStamp = false;

  constructor(
    private readonly state: SlotState,
    private readonly clock: SlotClock,
    private readonly proposer: ClockEntryProposer,
    private readonly deps: ActiveExpiryDeps,
  ) {}

  /**
   * Requests an entry that advances slot time, for example because a read found an expired key that has not
   * been removed. Returns false if this replica is not the leader and so cannot propose one.
   *
   * Without leftover expired keys, it requests a clock entry. If expired keys remained after the last entry,
   * it requests a sweep instead. If a sweep is already in flight, the request is repeated once that sweep is
   * applied.
   */
  requestClockEntry(): boolean {
    if (!this.deps.isLeader) return false;
    if (!this.isBehind) this.proposer.requestClockEntry();
    else if (this.isSweeping && !this.isSwept) this.needsLaterStamp = true;
    else {
      this.isSweeping = true;
      this.proposer.requestSweep();
    }
    this.deps.wake();
    return true;
  }

  /** True if this replica is the leader and the slot has keys that may expire. */
  get isActive(): boolean {
    const mayExpire =
      this.state.ownership.mergeTarget === undefined && this.expiry.nextMs !== Number.POSITIVE_INFINITY;
    return this.deps.isLeader && mayExpire;
  }

  /** How long `checkExpired` can wait if the slot does not change. The margin covers the slewing of slot time. */
  get idleMs(): number {
    return this.isActive ? (this.expiry.nextMs - this.clock.nowMs()) / 2 : Number.POSITIVE_INFINITY;
  }

  /** Requests an entry if keys have expired and no other entry will advance slot time. */
  checkExpired(): void {
    if (!this.isEnabled) return;
    this.expiry.dropStale(this.state.classifyExpiry);
    if (this.expiry.nextMs > this.clock.nowMs()) return;
    if (this.isBehind && !this.hasJob) void this.sweepBacklog();
    else if (!this.isBehind && this.proposer.isIdleAt(this.deps.applier.index)) this.requestClockEntry();
  }

  private get isEnabled(): boolean {
    return this.isActive && !this.deps.isClosed && this.deps.shared.isActiveExpiryEnabled;
  }

  private async sweepBacklog(): Promise<void> {
    const { env, descriptor } = this.deps;
    const isNeeded = (): boolean => this.isBehind && this.isEnabled;
    const subject = `group ${descriptor.groupId}`;
    const { state } = this;
    const { keys } = state;
    const debt = (): number => {
      const growth = (state.keys - keys) / (GROWTH_SHARE * keys + GROWTH_KEYS);
      return Math.max(Math.min(2, growth), state.usage?.isFull ? 1 : 0);
    };
    this.hasJob = true;
    await env.jobs.run(
      { kind: 'expiry', subject, urgentAfterMs: URGENT_AFTER_MS, isNeeded, debt },
      async (job) => {
        for (; ; await job.yield()) {
          // Sweeps bypass the write throttle, and would fill the write buffer until clients' writes stop. Other kinds
          // of write pressure may last, and eviction and clock corrections depend on this job.
          while (this.deps.isWriteBufferNearlyFull()) await job.wait(pause(env, CHECKPOINT_POLL_MS));
          if (!this.isSweeping || this.isSwept) this.requestClockEntry();
          const timer = env.after(SWEEP_TIMEOUT_MS, () => this.onSwept?.());
          await new Promise<void>((resolve) => {
            this.onSwept = resolve;
          });
          timer.cancel();
          job.progress(this.sweeps);
        }
      },
    );
    this.hasJob = false;
  }

  onEntryApplied(): void {
    if (this.isSweeping && this.isSwept) this.onSweepApplied();
    this.isBehind = this.expiry.nextMs <= this.clock.lastStampMs;
    if (!this.isBehind) this.sweeps = 0;
    this.expiry.hasBacklog = this.sweeps >= BACKLOG_SWEEPS;
    if (this.needsLaterStamp && !this.isSweeping) {
      this.needsLaterStamp = false;
      this.requestClockEntry();
    }
    if (this.isBehind) this.checkExpired();
  }

  private onSweepApplied(): void {
    this.isSweeping = false;
    this.sweeps++;
    this.onSwept?.();
  }

  private get isSwept(): boolean {
    return this.proposer.isSweptAt(this.deps.applier.index);
  }

  private get expiry(): ExpiryWindow {
    return this.state.expiry;
  }
}
