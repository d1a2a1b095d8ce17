/**
 * `Env`, the injected interface to clocks, timers, randomness and logging. It makes deterministic simulation
 * possible.
 *
 * Apart from `runtime/system-env.ts`, code in `src/` must not read the system clock, draw random numbers or
 * set timers directly. It uses the `Env` that it was given, so that the simulator can substitute virtual time
 * and a seeded random generator.
 */

import { JobScheduler } from './jobs/scheduler.js';
import { LoopStages } from './loop-stages.js';
import { MemoryTree } from './memory/tree.js';
import type { Random } from './random.js';

export interface Timer {
  /** Cancels the timer, after which the callback never runs. This is idempotent. */
  cancel(): void;
}

export interface Env {
  /**
   * Returns monotonic time in fractional milliseconds from an arbitrary origin, including time during which
   * the machine was suspended. Leases and timeouts must use only this clock.
   */
  monotonicMs(): number;
  /**
   * Returns the last value of `monotonicMs` that was read in this event loop iteration, or else the current
   * value. Reading the clock can cost as much as the rest of a small read request. Use this to record when
   * something started, never to check that something such as a lease is still valid.
   */
  cachedMonotonicMs(): number;
  /**
   * Returns Unix time in fractional milliseconds, which may jump. Use it for absolute times: log entry
   * timestamps, key and certificate expiry, and gRPC deadlines.
   */
  wallMs(): number;
  /** Runs the callback once, no earlier than `delayMs` from now. */
  after(delayMs: number, run: () => void): Timer;
  /** Returns the delay until the next multiple of the interval, so that periodic timers wake the process together. */
  alignedDelayMs?(intervalMs: number): number;
  /**
   * Runs the callback after the work that is already queued in this event loop iteration. Use it to batch
   * requests that arrived together. After `pollAgain`, timers and I/O callbacks may run first.
   */
  defer(run: () => void): void;
  /**
   * Makes the event loop poll for I/O once more before it runs deferred callbacks, within a time budget. A deferred
   * callback must not call this.
   */
  pollAgain?(): void;
  /**
   * Returns the time spent in the current event loop iteration, measured from the first call of this method
   * in the iteration.
   */
  loopIterationMs(): number;
  /** Returns a counter that grows whenever the process reads from a disk, and not from the page cache. */
  diskReads?(): number;
  /** Divides the event loop's time between clients and background work. */
  readonly jobs: JobScheduler;
  readonly stages: LoopStages;
  readonly memory: MemoryTree;
  readonly random: Random;
  readonly log: Log;
}

export type BareEnv = Omit<Env, 'jobs' | 'stages' | 'memory'>;

/** Completes an `Env` with schedulers that run on its clock, and with empty memory accounts. */
export function withJobs(env: BareEnv, loopBusyMs?: () => number): Env {
  return Object.assign(env, {
    jobs: new JobScheduler(env, loopBusyMs),
    stages: new LoopStages(env),
    memory: new MemoryTree(),
  });
}

/** A structured logger. `fields` must be plain data, and must never contain secrets or stored values. */
export interface Log {
  debug(message: string, fields?: object): void;
  info(message: string, fields?: object): void;
  warn(message: string, fields?: object): void;
  error(message: string, fields?: object): void;
}

export const silentLog: Log = {
  debug: () => {},
  info: () => {},
  warn: () => {},
  error: () => {},
};

/**
 * The time budget of one event loop iteration, shared by all components. A component that finds the budget
 * spent continues in the next iteration, so that heartbeats, votes and other clients' requests can run in
 * between.
 */
export const LOOP_BUDGET_MS = 5;

export function isLoopBudgetSpent(env: Pick<Env, 'loopIterationMs'>): boolean {
  return env.loopIterationMs() >= LOOP_BUDGET_MS;
}

/** Yields to the event loop, and resolves after the work that is already queued has run. */
export function yieldToEventLoop(env: Pick<Env, 'defer'>): Promise<void> {
  return new Promise((resolve) => env.defer(resolve));
}

/** Resolves after `delayMs`. */
export function pause(env: Pick<Env, 'after'>, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    env.after(delayMs, resolve);
  });
}

/** Calls `run` at about the given interval until the timer is canceled. The first call may come sooner. */
export function every(
  env: Pick<Env, 'after' | 'alignedDelayMs'>,
  intervalMs: number,
  run: () => void,
): Timer {
  const schedule = (): Timer => env.after(env.alignedDelayMs?.(intervalMs) ?? intervalMs, tick);
  const tick = (): void => {
    timer = schedule();
    run();
  };
  let timer = schedule();
  return { cancel: () => timer.cancel() };
}
