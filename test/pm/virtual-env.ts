/**
 * An `Env` with a virtual clock that advances only when a test requests it. Promises settle between timers.
 */
import { setImmediate as turn } from 'node:timers/promises';
import { type Env, silentLog, withJobs } from '../../src/runtime/env.js';
import { seededRandom } from '../../src/runtime/random.js';

interface PendingTimer {
  readonly atMs: number;
  readonly order: number;
  readonly run: () => void;
}

export class VirtualClock {
  private nowMs = 0;
  private order = 0;
  private queue: PendingTimer[] = [];

  /** Returns an `Env` for one simulated process. After `crash`, none of its timers run. */
  env(seed: number): { readonly env: Env; crash(): void } {
    let alive = true;
    const after: Env['after'] = (delayMs, run) => {
      const timer: PendingTimer = {
        atMs: this.nowMs + delayMs,
        order: this.order++,
        run: () => alive && run(),
      };
      this.queue.push(timer);
      return { cancel: () => this.remove(timer) };
    };
    const env: Env = withJobs({
      monotonicMs: () => this.nowMs,
      cachedMonotonicMs: () => this.nowMs,
      wallMs: () => 1_700_000_000_000 + this.nowMs,
      after,
      defer: (run) => void after(0, run),
      loopIterationMs: () => 0,
      random: seededRandom(seed),
      log: silentLog,
    });
    const crash = (): void => {
      alive = false;
    };
    return { env, crash };
  }

  /** True if no timer is pending. */
  get isIdle(): boolean {
    return this.queue.length === 0;
  }

  /** Advances the clock by `durationMs` and runs the timers that become due. */
  async pass(durationMs: number): Promise<void> {
    const endMs = this.nowMs + durationMs;
    for (;;) {
      await turn();
      const next = this.earliest();
      if (next === undefined || next.atMs > endMs) break;
      this.remove(next);
      this.nowMs = Math.max(this.nowMs, next.atMs);
      next.run();
    }
    this.nowMs = endMs;
  }

  /** Advances the clock until `promise` has settled. */
  async settle<T>(promise: Promise<T>): Promise<T> {
    let settled = false;
    const mark = (): void => {
      settled = true;
    };
    promise.then(mark, mark);
    for (let round = 0; round < 10_000 && !settled; round++) await this.pass(1);
    return promise;
  }

  private remove(timer: PendingTimer): void {
    this.queue = this.queue.filter((other) => other !== timer);
  }

  private earliest(): PendingTimer | undefined {
    return this.queue.reduce<PendingTimer | undefined>((best, timer) => {
      if (best === undefined) return timer;
      return timer.atMs < best.atMs || (timer.atMs === best.atMs && timer.order < best.order) ? timer : best;
    }, undefined);
  }
}
