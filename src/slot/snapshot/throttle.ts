/** A rate limit in bytes a second, shared by all callers: each gets the time that it must wait. */
import type { Env } from '../../runtime/env.js';

export class Throttle {
  /** The time at which all bytes asked for so far are paid for. */
  private freeAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly env: Pick<Env, 'monotonicMs'>,
    /** Read each time, as it may change. */
    private readonly settings: { readonly bytesPerSecond: number },
  ) {}

  /** Milliseconds to wait before sending this many bytes. */
  reserve(bytes: number): number {
    const nowMs = this.env.monotonicMs();
    const startMs = Math.max(nowMs, this.freeAtMs);
    this.freeAtMs = startMs + (bytes / this.settings.bytesPerSecond) * 1000;
    return startMs - nowMs;
  }
}
