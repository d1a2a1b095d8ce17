/**
 * The simulated `Env` of one process lifetime: its view of virtual time, its random source and its timers.
 * - The monotonic clock has its own origin and rate. The wall clock has an offset that faults can change.
 * - No callback fires after `kill`. If the crash happens within an event, the dead process's code may run
 *   until its next await, but cannot affect the simulation.
 * - Deferred calls run in FIFO order.
 */

import { type Env, LOOP_BUDGET_MS, type Log, type Timer } from '../../src/runtime/env.js';
import { JobScheduler } from '../../src/runtime/jobs/scheduler.js';
import { LoopStages } from '../../src/runtime/loop-stages.js';
import { MemoryTree } from '../../src/runtime/memory/tree.js';
import type { Random } from '../../src/runtime/random.js';
import type { Owner, Scheduler } from './scheduler.js';

/** The state of a machine's clocks. */
export interface MachineClock {
  readonly rate: number;
  wallOffsetMs: number;
  /** Intervals of virtual time in which the machine was suspended and its monotonic clock stopped. */
  readonly suspensions: { readonly fromUs: number; untilUs: number }[];
}

/** True time at the start of the simulation. */
export const EPOCH_MS = 1_700_000_000_000;
/** Returns the total length of all suspensions that have started. */
export function totalSuspendedMs({ suspensions }: MachineClock): number {
  return suspensions.reduce((sum, { fromUs, untilUs }) => sum + untilUs - fromUs, 0) / 1000;
}

/** Duration of one iteration of a busy event loop. */
const DEFER_US_MAX = 30;
/** Timers occasionally fire late, by up to this much. */
const LATE_US_MAX = 3000;
/** One in this many calls of `loopIterationMs` reports that the time budget is exhausted. */
const BUDGET_EXHAUSTED_EVERY = 16;

export class SimProcess implements Env, Owner {
  alive = true;
  pausedUntilUs = 0;
  pendingEvents = 0;
  /** Code takes no virtual time, so every other process pretends that its event loop is saturated. */
  readonly jobs: JobScheduler = new JobScheduler(this, () => (this.originMs % 2) * this.monotonicMs());
  readonly stages: LoopStages = new LoopStages(this);
  readonly memory = new MemoryTree();
  private readonly startUs: number;
  private readonly originMs: number;
  private readonly deferred: (() => void)[] = [];

  constructor(
    private readonly scheduler: Scheduler,
    /** Identifies the machine and the process lifetime: `machine * 1000 + boot count`. */
    readonly ownerId: number,
    private readonly clock: MachineClock,
    readonly random: Random,
    readonly log: Log,
  ) {
    this.startUs = scheduler.nowUs;
    this.originMs = random.below(1_000_000);
  }

  monotonicMs(): number {
    const { nowUs } = this.scheduler;
    return this.originMs + ((nowUs - this.startUs - this.suspendedUs(nowUs)) * this.clock.rate) / 1000;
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
      // Timers follow the monotonic clock, so a suspension delays them.
      const suspendedUs = this.suspendedUs(this.scheduler.nowUs, nowUs);
      if (suspendedUs > 0) event = this.scheduler.after(suspendedUs, 'timer', this, run);
      else run();
    });
    return { cancel: () => event.cancel() };
  }

  defer(run: () => void): void {
    this.deferred.push(run);
    this.scheduler.after(this.random.below(DEFER_US_MAX), 'defer', this, () => this.deferred.shift()!());
  }

  /** No virtual time passes within an event, so this randomly tells the caller to yield. */
  loopIterationMs(): number {
    return this.random.below(BUDGET_EXHAUSTED_EVERY) === 0 ? LOOP_BUDGET_MS : 0;
  }

  pause(forUs: number): void {
    this.pausedUntilUs = Math.max(this.pausedUntilUs, this.scheduler.nowUs + forUs);
  }

  /** Like `pause`, but also stops the monotonic clock. */
  suspend(forUs: number): void {
    const { nowUs } = this.scheduler;
    if (this.pausedUntilUs > nowUs) return;
    this.pause(forUs);
    this.clock.suspensions.push({ fromUs: nowUs, untilUs: nowUs + forUs });
  }

  wakeUp(): void {
    this.pausedUntilUs = 0;
    const last = this.clock.suspensions.at(-1);
    if (last !== undefined)
      last.untilUs = Math.min(last.untilUs, Math.max(last.fromUs, this.scheduler.nowUs));
  }

  kill(): void {
    this.alive = false;
  }

  private suspendedUs(nowUs: number, sinceUs = this.startUs): number {
    let suspendedUs = 0;
    for (const { fromUs, untilUs } of this.clock.suspensions)
      suspendedUs += Math.max(0, Math.min(untilUs, nowUs) - Math.max(fromUs, sinceUs));
    return suspendedUs;
  }
}
