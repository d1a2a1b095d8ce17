/**
 * Delays a batch that follows a commit in many slots. A batch costs an entry in each of its slots, whatever its size.
 * Clients that get a reply tend to send their next request at once, and would otherwise just miss the next batch.
 */
import type { Env, Timer } from '../../runtime/env.js';

/** A commit with fewer parts costs less than the wait. */
const PARTS_MIN = 4;
/** The share of the known clients to wait for. */
const CLIENT_SHARE = 0.9;
/** The limit on the wait for the commit. The wait for its clients is no longer than the commit has taken. */
const COMMIT_MS_MAX = 100;

export class Gathering {
  /** Resolves when the next batch should start. */
  ended: Promise<void> | undefined;
  private resolve: (() => void) | undefined;
  private wantedCount = Number.POSITIVE_INFINITY;
  private timer: Timer | undefined;

  constructor(
    private readonly env: Env,
    private readonly waitingCount: () => number,
  ) {}

  /** Returns a function to call when the commit is about to reply to that many requests. */
  onCommitStarted(partCount: number): (requestCount: number) => void {
    if (partCount < PARTS_MIN) return () => {};
    const { env } = this;
    const startMs = env.monotonicMs();
    const { promise, resolve } = Promise.withResolvers<void>();
    [this.ended, this.resolve] = [promise, resolve];
    this.timer = env.after(COMMIT_MS_MAX, this.end);
    return (requestCount) => {
      if (this.ended !== promise) return;
      this.timer!.cancel();
      this.timer = env.after(env.monotonicMs() - startMs, this.end);
      this.wantedCount = CLIENT_SHARE * (this.waitingCount() + requestCount);
      this.onRequest();
    };
  }

  onRequest(): void {
    if (this.waitingCount() >= this.wantedCount) this.end();
  }

  private readonly end = (): void => {
    this.timer?.cancel();
    this.resolve?.();
    [this.ended, this.resolve] = [undefined, undefined];
    this.wantedCount = Number.POSITIVE_INFINITY;
  };
}
