/**
 * The clock, the dice and the timers: the first of the five seams.
 *
 * Nothing below `src/` outside `system-env.ts` may ask the world for the time, for randomness or for a
 * wake-up; it asks the Env it was handed. The simulator hands in virtual time and seeded dice.
 */
import type { Random } from './random.js';

export interface Timer {
  /** Idempotent. After it, the callback never runs. */
  cancel(): void;
}

export interface Env {
  /** Milliseconds, fractional, never backwards, origin arbitrary; counts the machine's sleep. Leases and time-outs use this only. */
  monotonicMs(): number;
  /**
   * `monotonicMs` as it was last read in this turn of the event loop, or as it is now: a clock may cost as much as a small read does else.
   * For when something began; never for what must still hold, like a lease.
   */
  cachedMonotonicMs(): number;
  /** Milliseconds since the epoch, fractional; may jump. For dates: stamps, expiries of keys and certificates, deadlines of gRPC calls. */
  wallMs(): number;
  /** Runs once, not before `delayMs` from now. */
  after(delayMs: number, run: () => void): Timer;
  /** Runs after what is already queued in this turn of the event loop: the place to batch what came together. */
  defer(run: () => void): void;
  /** How long the event loop has been in its present turn, from when this was first asked in it. */
  loopIterationMs(): number;
  readonly random: Random;
  readonly log: Log;
}

/** Structured log. `fields` are plain data; never secrets or values of keys. */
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
 * What one turn of the event loop may take, all its users together. Who finds it used up goes on in the next turn, so that
 * heartbeats, votes and other clients' requests have theirs in between.
 */
export const LOOP_BUDGET_MS = 5;

export function isLoopBudgetSpent(env: Pick<Env, 'loopIterationMs'>): boolean {
  return env.loopIterationMs() >= LOOP_BUDGET_MS;
}

/** Resolves when the event loop has had its turn. */
export function yieldToEventLoop(env: Pick<Env, 'defer'>): Promise<void> {
  return new Promise((resolve) => env.defer(resolve));
}

/** Resolves after so long. */
export function pause(env: Pick<Env, 'after'>, delayMs: number): Promise<void> {
  return new Promise((resolve) => {
    env.after(delayMs, resolve);
  });
}

/** Runs `run` every so often until it is cancelled, the first time after one interval. */
export function every(env: Pick<Env, 'after'>, intervalMs: number, run: () => void): Timer {
  const tick = (): void => {
    timer = env.after(intervalMs, tick);
    run();
  };
  let timer = env.after(intervalMs, tick);
  return { cancel: () => timer.cancel() };
}
