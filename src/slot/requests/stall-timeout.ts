/**
 * A progress-based timeout for queued requests: it runs only while the queue is stalled.
 *
 * A timeout should mean that no reply can be expected. A client that pipelines ten thousand commands can
 * expect all of the replies, so the timer restarts whenever the queue makes progress.
 */

/**
 * Maximum time by which progress extends a request's deadline. There is a limit because one reply may be lost
 * while others keep arriving.
 */
export const EXTENSION_MS_MAX = 60_000;

export class StallTimeout {
  private lastProgressMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly nowMs: () => number,
    /** How long the queue may be stalled. */
    private readonly timeoutMs: number,
  ) {}

  recordProgress(): void {
    this.lastProgressMs = this.nowMs();
  }

  /**
   * Returns the time at which a request with this deadline times out, unless the queue makes further
   * progress.
   */
  effectiveDeadlineMs(deadlineMs: number): number {
    return Math.min(
      Math.max(deadlineMs, this.lastProgressMs + this.timeoutMs),
      deadlineMs + EXTENSION_MS_MAX,
    );
  }
}
