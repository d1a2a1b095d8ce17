/**
 * Implements `Env.defer` and `Env.pollAgain`.
 *
 * libuv accepts only one connection per listener in each event loop iteration. Deferred callbacks make up most of a
 * busy node's iteration, so postponing them lets the loop work through the accept queue. Connected clients keep about
 * half of the time.
 */
import { LOOP_BUDGET_MS } from './env.js';

export class DeferredWork {
  private wantsPoll = false;
  /** True while all callbacks of this iteration move to the next one, which preserves their order. */
  private isPostponing = false;
  /** The time from which callbacks have been postponed, or undefined if the last one ran. */
  private postponedSinceMs: number | undefined;
  private mayPostponeAtMs = 0;

  constructor(private readonly nowMs: () => number) {}

  readonly defer = (callback: () => void): void => void setImmediate(this.run, callback);

  readonly pollAgain = (): void => {
    this.wantsPoll = true;
  };

  private readonly run = (callback: () => void): void => {
    if (this.wantsPoll) this.postponeWithinBudget();
    if (this.isPostponing) return this.defer(callback);
    if (this.postponedSinceMs !== undefined) {
      const nowMs = this.nowMs();
      this.mayPostponeAtMs = nowMs + Math.min(nowMs - this.postponedSinceMs, LOOP_BUDGET_MS);
      this.postponedSinceMs = undefined;
    }
    callback();
  };

  private postponeWithinBudget(): void {
    const nowMs = this.nowMs();
    this.wantsPoll = false;
    if (nowMs < this.mayPostponeAtMs) return;
    this.postponedSinceMs ??= nowMs;
    if (nowMs - this.postponedSinceMs >= LOOP_BUDGET_MS) return;
    this.isPostponing = true;
    setImmediate(() => {
      this.isPostponing = false;
    });
  }
}
