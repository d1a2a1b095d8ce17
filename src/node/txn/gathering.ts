/**
 * Delays a batch that follows a large commit. A batch costs a round, and an entry in each of its slots, whatever its size.
 * Clients that get a reply tend to send their next request at once, and would otherwise just miss the next batch.
 */
import type { Env, Timer } from '../../runtime/env.js';

/** After a commit with fewer parts and fewer units, the wait costs more than it saves. */
const SIZE_MIN = 4;
/** The share of the known clients to wait for. */
const CLIENT_SHARE = 0.9;
/** Neither the wait for the commit nor that for its clients takes longer. */
const WAIT_MS_MAX = 100;
/** The limit on the wait for the clients, as a multiple of the time that the commit has taken. */
const WAIT_PER_COMMIT = 3;
/** Requests that do not depend on replies make every wait time out. After this many in a row, most are skipped. */
const TIMEOUTS_MAX = 2;
const SKIPPED_WAITS = 16;

export class Gathering {
  /** Resolves when the next batch should start. */
  ended: Promise<void> | undefined;
  private resolve: (() => void) | undefined;
  private wantedCount = Number.POSITIVE_INFINITY;
  private timer: Timer | undefined;
  private timeouts = 0;
  private skipsLeft = 0;

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly waitingCount: () => number,
  ) {}

  /** Returns a function to call when the commit is about to reply to that many requests. */
  onCommitStarted(partCount: number, unitCount: number): (requestCount: number) => void {
    if (Math.max(partCount, unitCount) < SIZE_MIN || this.skipsLeft-- > 0) return () => {};
    const { env } = this;
    const startMs = env.monotonicMs();
    const { promise, resolve } = Promise.withResolvers<void>();
    [this.ended, this.resolve] = [promise, resolve];
    this.timer = env.after(WAIT_MS_MAX, this.onTimeout);
    return (requestCount) => {
      if (this.ended !== promise) return;
      this.timer!.cancel();
      const waitMs = Math.min(WAIT_MS_MAX, WAIT_PER_COMMIT * (env.monotonicMs() - startMs));
      this.timer = env.after(waitMs, this.onTimeout);
      this.wantedCount = CLIENT_SHARE * (this.waitingCount() + requestCount);
      this.onRequest();
    };
  }

  onRequest(): void {
    if (this.waitingCount() < this.wantedCount) return;
    this.timeouts = 0;
    this.end();
  }

  private readonly onTimeout = (): void => {
    if (++this.timeouts >= TIMEOUTS_MAX) this.skipsLeft = SKIPPED_WAITS;
    this.end();
  };

  private end(): void {
    this.timer?.cancel();
    this.resolve?.();
    [this.ended, this.resolve] = [undefined, undefined];
    this.wantedCount = Number.POSITIVE_INFINITY;
  }
}
