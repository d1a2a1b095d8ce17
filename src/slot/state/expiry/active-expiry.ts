/**
 * Active expiry: proposes log entries when keys have expired, so that they are removed even if no client
 * writes. The removal itself happens when an entry is applied (`slot/apply/entry-execution.ts`).
 *
 * Replicas expire keys by the timestamps ("stamps") of log entries, which come from the leader's clock (*slot
 * time*). A slot without writes therefore needs a *clock entry*: an entry without commands that only advances
 * slot time.
 *
 * One entry removes a limited number of keys, and only a few if it also carries client commands. When more
 * keys are due, for example a million that expire together, the node's slots take turns proposing *sweeps*:
 * entries that only remove expired keys. A pause after each sweep leaves most of the event loop to clients.
 *
 * Expired keys are invisible in the meantime. Reads can also request sweeps, but only one at a time, and
 * DBSIZE waits only for the first few.
 */
import type { Env } from '../../../runtime/env.js';

import type { SlotClock } from '../../model/slot-clock.js';
import type { SlotState } from '../slot-state.js';
import type { ExpiryWindow } from './expiry-window.js';

/** The pause after a sweep is this many times as long as the sweep took. */
const PAUSE_FACTOR = 3;
/** Maximum pause after a sweep, which may have been slow for unrelated reasons. */
const PAUSE_MS_MAX = 500;
/** The slot has a backlog if expired keys remain after this many sweeps. */
const BACKLOG_SWEEPS = 3;

/** Paces the sweeps of all slots on a node: one slot sweeps at a time, with pauses in between. */
export class ExpiryPacer {
  /**
   * If false, expired keys are removed only along with other writes to their slot, or when a client accesses
   * them. Used by tests through DEBUG.
   */
  isEnabled = true;
  private startedAtMs = 0;
  private pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly env: Pick<Env, 'monotonicMs'>) {}

  /**
   * Tries to acquire the permit to sweep, which one slot holds at a time. Returns false if the caller must
   * try again later.
   */
  tryAcquire(): boolean {
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.pausedUntilMs) return false;
    this.startedAtMs = nowMs;
    this.pausedUntilMs = nowMs + PAUSE_MS_MAX;
    return true;
  }

  /**
   * Releases the permit. The pause is proportional to how long it was held, so a busy cluster, where entries
   * take longer, gets longer pauses.
   */
  release(): void {
    const nowMs = this.env.monotonicMs();
    this.pausedUntilMs = nowMs + Math.min(PAUSE_FACTOR * (nowMs - this.startedAtMs), PAUSE_MS_MAX);
  }
}

export interface ActiveExpiryDeps {
  readonly isLeader: boolean;
  readonly applier: { readonly index: number };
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
  private hasPermit = false;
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
    private readonly pacer: ExpiryPacer,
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

  /** Requests an entry if keys have expired and no other entry will advance slot time. */
  checkExpired(): void {
    if (!this.isActive || !this.pacer.isEnabled) return;
    this.expiry.dropStale(this.state.classifyExpiry);
    if (this.expiry.nextMs > this.clock.nowMs()) return;
    if (this.isBehind ? this.tryAcquirePermit() : this.proposer.isIdleAt(this.deps.applier.index))
      this.requestClockEntry();
  }

  private tryAcquirePermit(): boolean {
    if ((this.isSweeping && !this.isSwept) || !this.pacer.tryAcquire()) return false;
    this.hasPermit = true;
    return true;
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
    if (this.hasPermit) this.pacer.release();
    this.hasPermit = false;
  }

  private get isSwept(): boolean {
    return this.proposer.isSweptAt(this.deps.applier.index);
  }

  private get expiry(): ExpiryWindow {
    return this.state.expiry;
  }
}
