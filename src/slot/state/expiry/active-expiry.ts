/**
 * Moves slot time on when keys have expired, so that their removal is logged also where no client writes. `removeExpired` (slot/apply/entry-execution.ts) removes them.
 *
 * One entry removes a bounded number of keys, and only a few if it also has clients' commands. When more are due, such as a million that expire
 * together, the node's slots take turns with entries that do nothing else, and pause in between, so that clients have most of the event loop.
 * Expired keys are invisible meanwhile. Reads may ask for such entries too, but only for one at a time, and DBSIZE only for the first few.
 */
import type { Env } from '../../../runtime/env.js';

import type { SlotClock } from '../../model/slot-clock.js';
import type { SlotState } from '../slot-state.js';
import type { ExpiryWindow } from './expiry-window.js';

/** After an entry that only removes expired keys, the pause for clients is this many times as long as the entry took. */
const PAUSE_FACTOR = 3;
/** The pause is never longer than this: the node may have been held up by something else. */
const PAUSE_MS_MAX = 500;
/** If expired keys are left after this many entries that only remove them, the slot has a backlog. */
const BACKLOG_SWEEPS = 3;

/** Lets a node's slots take turns at removing expired keys, with pauses in between. */
export class ExpiryPacer {
  /** False: expired keys are removed with other writes to their slot, or when a client asks for them. For tests (DEBUG). */
  isEnabled = true;
  private startedAtMs = 0;
  private pausedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly env: Pick<Env, 'monotonicMs'>) {}

  /** Takes the turn, which one slot has at a time; false: ask again later. */
  tryAcquire(): boolean {
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.pausedUntilMs) return false;
    this.startedAtMs = nowMs;
    this.pausedUntilMs = nowMs + PAUSE_MS_MAX;
    return true;
  }

  /** Ends the turn. The pause grows with the turn's whole duration, so a busy cluster, where an entry takes longer, gets longer pauses. */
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

/** The part of the slot's proposals that is used here. */
export interface ClockEntryProposer {
  requestClockEntry(): void;
  /** Asks for an entry that does nothing but remove expired keys. */
  requestSweep(): void;
  /** True once the entry that `requestSweep` asked for is applied. */
  isSweptAt(appliedIndex: number): boolean;
  /** True when no entry that moves slot time is on its way. */
  isIdleAt(appliedIndex: number): boolean;
}

export class ActiveExpiry {
  /** True when the last entry left some keys that were due. */
  private isBehind = false;
  private hasPermit = false;
  /** True while an entry that only removes expired keys is under way. */
  private isSweeping = false;
  /** The number of such entries since the last time that no expired key was left. */
  private sweeps = 0;
  /** True if a read needs a later stamp than that of the entry under way. */
  private needsLaterStamp = false;

  constructor(
    private readonly state: SlotState,
    private readonly clock: SlotClock,
    private readonly proposer: ClockEntryProposer,
    private readonly deps: ActiveExpiryDeps,
    private readonly pacer: ExpiryPacer,
  ) {}

  /** Called when a read met a key that has expired and isn't removed: a later entry will remove it. False: only the leader can log one. */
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

  /** True when keys may expire here, and this replica has to log it. */
  get isActive(): boolean {
    const mayExpire =
      this.state.ownership.mergeTarget === undefined && this.expiry.nextMs !== Number.POSITIVE_INFINITY;
    return this.deps.isLeader && mayExpire;
  }

  /** Asks for an entry when keys are due and nothing else moves slot time. */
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
