/**
 * Moves slot time on when keys have expired, so that their removal is logged also where no client writes. `removeDue` (slot/apply/entry-execution.ts) removes them.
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
const REST_TIMES = 3;
/** The pause is never longer than this: the node may have been held up by something else. */
const REST_MS_MAX = 500;
/** If expired keys are left after this many entries that only remove them, the slot has a backlog. */
const BACKLOG_SWEEPS = 3;

/** Lets a node's slots take turns at removing expired keys, with pauses in between. */
export class DuePace {
  /** False: expired keys are removed with other writes to their slot, or when a client asks for them. For tests (DEBUG). */
  isOn = true;
  private beganMs = 0;
  private restsUntilMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly env: Pick<Env, 'monotonicMs'>) {}

  /** Takes the turn, which one slot has at a time; false: ask again later. */
  takeTurn(): boolean {
    const nowMs = this.env.monotonicMs();
    if (nowMs < this.restsUntilMs) return false;
    this.beganMs = nowMs;
    this.restsUntilMs = nowMs + REST_MS_MAX;
    return true;
  }

  /** Ends the turn. The pause grows with the turn's whole duration, so a busy cluster, where an entry takes longer, gets longer pauses. */
  turnEnded(): void {
    const nowMs = this.env.monotonicMs();
    this.restsUntilMs = nowMs + Math.min(REST_TIMES * (nowMs - this.beganMs), REST_MS_MAX);
  }
}

export interface DueKeysHost {
  readonly isLeader: boolean;
  readonly applier: { readonly index: number };
  wake(): void;
}

/** The part of the slot's proposals that is used here. */
export interface ClockEntries {
  wantClock(): void;
  /** Asks for an entry that does nothing but remove expired keys. */
  wantSweep(): void;
  /** True once the entry that `wantSweep` asked for is applied. */
  isSweptAt(appliedIndex: number): boolean;
  /** True when no entry that moves slot time is on its way. */
  isIdleAt(appliedIndex: number): boolean;
}

export class DueKeys {
  /** True when the last entry left some keys that were due. */
  private isBehind = false;
  private hasTurn = false;
  /** True while an entry that only removes expired keys is under way. */
  private isSweeping = false;
  /** The number of such entries since the last time that no expired key was left. */
  private sweeps = 0;
  /** True if a read needs a later stamp than that of the entry under way. */
  private isStampWanted = false;

  constructor(
    private readonly state: SlotState,
    private readonly clock: SlotClock,
    private readonly entries: ClockEntries,
    private readonly host: DueKeysHost,
    private readonly pace: DuePace,
  ) {}

  /** Called when a read met a key that has expired and isn't removed: a later entry will remove it. False: only the leader can log one. */
  wantClock(): boolean {
    if (!this.host.isLeader) return false;
    if (!this.isBehind) this.entries.wantClock();
    else if (this.isSweeping && !this.isSwept) this.isStampWanted = true;
    else {
      this.isSweeping = true;
      this.entries.wantSweep();
    }
    this.host.wake();
    return true;
  }

  /** True when keys may expire here, and this replica has to log it. */
  get isWatching(): boolean {
    const mayDie =
      this.state.own.mergeTarget === undefined && this.expiry.nextMs !== Number.POSITIVE_INFINITY;
    return this.host.isLeader && mayDie;
  }

  /** Asks for an entry when keys are due and nothing else moves slot time. */
  checkDue(): void {
    if (!this.isWatching || !this.pace.isOn) return;
    this.expiry.tidy(this.state.judgeDue);
    if (this.expiry.nextMs > this.clock.nowMs()) return;
    if (this.isBehind ? this.takeTurn() : this.entries.isIdleAt(this.host.applier.index)) this.wantClock();
  }

  private takeTurn(): boolean {
    if ((this.isSweeping && !this.isSwept) || !this.pace.takeTurn()) return false;
    this.hasTurn = true;
    return true;
  }

  entryApplied(): void {
    if (this.isSweeping && this.isSwept) this.sweepEnded();
    this.isBehind = this.expiry.nextMs <= this.clock.lastStampMs;
    if (!this.isBehind) this.sweeps = 0;
    this.expiry.hasBacklog = this.sweeps >= BACKLOG_SWEEPS;
    if (this.isStampWanted && !this.isSweeping) {
      this.isStampWanted = false;
      this.wantClock();
    }
    if (this.isBehind) this.checkDue();
  }

  private sweepEnded(): void {
    this.isSweeping = false;
    this.sweeps++;
    if (this.hasTurn) this.pace.turnEnded();
    this.hasTurn = false;
  }

  private get isSwept(): boolean {
    return this.entries.isSweptAt(this.host.applier.index);
  }

  private get expiry(): ExpiryWindow {
    return this.state.expiry;
  }
}
