/**
 * The Env of one life of one process: virtual time as this process sees it, its own dice, its timers.
 *
 * - Its monotonic clock has its own origin and runs at its own rate; its wall clock is off by an amount that faults may change.
 * - After `kill` no callback ever fires, whatever asked for it: code of the dead process may still run to its next await
 *   (the crash came within an event) but can't touch the world.
 * - Deferred calls keep the order in which they were asked for.
 */
import { type Env, LOOP_BUDGET_MS, type Log, type Timer } from '../../src/runtime/env.js';
import type { Random } from '../../src/runtime/random.js';
import type { Owner, Scheduler } from './scheduler.js';

/** What a machine's clocks are like, and what becomes of them while it runs. */
export interface MachineClock {
  readonly rate: number;
  wallOffsetMs: number;
  /** While the machine slept its monotonic clock stood still: between these two moments of the world. */
  readonly sleeps: { readonly fromUs: number; untilUs: number }[];
}

/** True time at the beginning of the world. */
export const EPOCH_MS = 1_700_000_000_000;
/** Of the sleeps that have begun. */
export function sleptMsOf({ sleeps }: MachineClock): number {
  return sleeps.reduce((sum, { fromUs, untilUs }) => sum + untilUs - fromUs, 0) / 1000;
}

/** A turn of a busy event loop. */
const DEFER_US_MAX = 30;
/** Timers are late now and then. */
const LATE_US_MAX = 3000;
/** One look at the turn's length in so many finds it used up. */
const SPENT_ONCE_IN = 16;

export class ProcessLife implements Env, Owner {
  alive = true;
  pausedUntilUs = 0;
  pendingEvents = 0;
  private readonly bornUs: number;
  private readonly originMs: number;
  private readonly deferred: (() => void)[] = [];

  constructor(
    private readonly scheduler: Scheduler,
    /** Of the machine, and of the life: `machine * 1000 + life`. */
    readonly ownerId: number,
    private readonly clock: MachineClock,
    readonly random: Random,
    readonly log: Log,
  ) {
    this.bornUs = scheduler.nowUs;
    this.originMs = random.below(1_000_000);
  }

  monotonicMs(): number {
    const { nowUs } = this.scheduler;
    return this.originMs + ((nowUs - this.bornUs - this.sleptUs(nowUs)) * this.clock.rate) / 1000;
  }

  cachedMonotonicMs(): number {
    return this.monotonicMs();
  }

  wallMs(): number {
    return EPOCH_MS + this.scheduler.nowMs + this.clock.wallOffsetMs;
  }

  after(delayMs: number, run: () => void): Timer {
    const lateUs = this.random.below(64) === 0 ? this.random.below(LATE_US_MAX) : 0;
    const delayUs = Math.ceil((Math.max(0, delayMs) * 1000) / this.clock.rate) + 1 + lateUs;
    const { nowUs } = this.scheduler;
    let event = this.scheduler.after(delayUs, 'timer', this, () => {
      // Timers go by the clock that stood still.
      const sleptUs = this.sleptUs(this.scheduler.nowUs, nowUs);
      if (sleptUs > 0) event = this.scheduler.after(sleptUs, 'timer', this, run);
      else run();
    });
    return { cancel: () => event.cancel() };
  }

  defer(run: () => void): void {
    this.deferred.push(run);
    this.scheduler.after(this.random.below(DEFER_US_MAX), 'defer', this, () => this.deferred.shift()!());
  }

  /** No time passes within an event: the dice say when others must have their turn. */
  loopIterationMs(): number {
    return this.random.below(SPENT_ONCE_IN) === 0 ? LOOP_BUDGET_MS : 0;
  }

  pause(forUs: number): void {
    this.pausedUntilUs = Math.max(this.pausedUntilUs, this.scheduler.nowUs + forUs);
  }

  /** As `pause`, and the monotonic clock stands still. */
  sleep(forUs: number): void {
    const { nowUs } = this.scheduler;
    if (this.pausedUntilUs > nowUs) return;
    this.pause(forUs);
    this.clock.sleeps.push({ fromUs: nowUs, untilUs: nowUs + forUs });
  }

  wakeUp(): void {
    this.pausedUntilUs = 0;
    const last = this.clock.sleeps.at(-1);
    if (last !== undefined)
      last.untilUs = Math.min(last.untilUs, Math.max(last.fromUs, this.scheduler.nowUs));
  }

  kill(): void {
    this.alive = false;
  }

  private sleptUs(nowUs: number, sinceUs = this.bornUs): number {
    let sleptUs = 0;
    for (const { fromUs, untilUs } of this.clock.sleeps)
      sleptUs += Math.max(0, Math.min(untilUs, nowUs) - Math.max(fromUs, sinceUs));
    return sleptUs;
  }
}
