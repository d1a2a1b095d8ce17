/**
 * The time-out of requests in a queue: it counts while the queue stands still.
 *
 * A time-out means that no answer can be expected any more. A client that has sent ten thousand commands at once can expect all answers, so the time
 * begins anew whenever the queue makes progress.
 */

/** Progress postpones a request's deadline by this much at most: its own answer may be lost while others arrive. */
const EXTENSION_MS_MAX = 60_000;

export class StallTimeout {
  private lastProgressMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly nowMs: () => number,
    /** How long a queue may stand still. */
    private readonly timeoutMs: number,
  ) {}

  recordProgress(): void {
    this.lastProgressMs = this.nowMs();
  }

  /** The time at which a request with this deadline times out, unless the queue makes further progress. */
  effectiveDeadlineMs(deadlineMs: number): number {
    return Math.min(
      Math.max(deadlineMs, this.lastProgressMs + this.timeoutMs),
      deadlineMs + EXTENSION_MS_MAX,
    );
  }
}
