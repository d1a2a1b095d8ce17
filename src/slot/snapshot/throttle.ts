/**
 * A rate limiter in bytes per second, used for snapshot transfers. All callers share the rate, and each is
 * told how long to wait.
 */
import type { Env } from '../../runtime/env.js';

export class Throttle {
  /** The time at which all bytes reserved so far will have been sent at the configured rate. */
  private freeAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    /** Read on each call, because the rate can change at run time. */
    private readonly settings: { readonly bytesPerSecond: number },
  ) {}

  /** Reserves bandwidth for this many bytes, and returns the milliseconds to wait before sending them. */
  reserve(bytes: number): number {
    const nowMs = this.env.monotonicMs();
    const startMs = Math.max(nowMs, this.freeAtMs);
    this.freeAtMs = startMs + (bytes / this.settings.bytesPerSecond) * 1000;
    return startMs - nowMs;
  }
}
