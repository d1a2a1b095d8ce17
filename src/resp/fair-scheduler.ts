/**
 * Fair scheduling of client work on the event loop. All clients of a server share a budget of requests and
 * time in each loop iteration, so that many long pipelines or large replies cannot delay timers, peers and
 * disk I/O.
 *
 * Invariants:
 * - Clients that made no progress run first in the next iteration, in the order in which they asked.
 * - At most `requestsMax` requests are dispatched between two runs of the scheduler or batcher. This includes both
 *   queued clients and requests that arrive in the meantime.
 */
import { type Env, LOOP_BUDGET_MS } from '../runtime/env.js';
import type { Stage } from '../runtime/loop-stages.js';
import { ReplyBatcher } from './reply-batcher.js';
import { ReplySharing } from './reply-sharing.js';

/** Maximum number of requests per iteration, which amounts to a few milliseconds of work. */
const REQUESTS_MAX = 256;
/** Clients get at least this much time in each iteration, no matter how long other work takes. */
const MIN_CLIENT_TIME_MS = 2;
/** The clock is read once per this many callbacks. */
const CLOCK_CHECK_INTERVAL = 16;

export class FairScheduler {
  /** Batches the replies that were ready synchronously. */
  readonly batcher: ReplyBatcher;
  /** Lets identical reads share a large reply. */
  readonly replySharing: ReplySharing | undefined;
  private requestsLeft: number;
  /** Time into the current iteration at which the clients' time slice started. */
  private sliceStartMs = 0;
  /** Callbacks that run first in the next iteration, because they made no progress in this one. */
  private starved: (() => void)[] = [];
  private waiting: (() => void)[] = [];
  private pendingFlushes: (() => void)[] = [];
  /** Callbacks of `runInOrder` that wait for a later iteration. */
  private orderedQueue: (() => void)[] = [];
  private orderedRunCount = 0;
  private isScheduled = false;

  constructor(
    /** `Env.defer`, or `LoopStages.defer` if there is a stage. */
    private readonly deferOnce: (run: () => void, stage?: Stage) => void,
    private readonly requestsMax = REQUESTS_MAX,
    /** Runs a callback once the current callback has returned. */
    private readonly afterCallback: (run: () => void) => void = deferOnce,
    /** Returns the time elapsed in the current event loop iteration. */
    private readonly iterationMs: () => number = () => 0,
    /** If no timers are provided, reply sharing is disabled. */
    after?: Env['after'],
  ) {
    this.replySharing = after && new ReplySharing(after);
    this.requestsLeft = requestsMax;
    this.batcher = new ReplyBatcher((run, stage) =>
      deferOnce(() => {
        // Unless other clients are waiting for it, a batch gets a new budget, so that it is not cut in two.
        if (!this.isScheduled) this.requestsLeft = requestsMax;
        run();
      }, stage),
    );
  }

  /** True if no more requests may be dispatched in this iteration. */
  get isBudgetSpent(): boolean {
    return this.requestsLeft <= 0 || this.isTimeUp();
  }

  isTimeUp(): boolean {
    const nowMs = this.iterationMs();
    if (nowMs < this.sliceStartMs) this.sliceStartMs = 0;
    return nowMs >= LOOP_BUDGET_MS && nowMs - this.sliceStartMs >= MIN_CLIENT_TIME_MS;
  }

  countRequest(): void {
    this.requestsLeft--;
  }

  /** Runs `run` in the next iteration. All connections share a single entry in the event loop's queue. */
  defer(run: () => void): void {
    this.waiting.push(run);
    this.schedule();
  }

  /**
   * Like `defer`, but with priority. Used by a connection that could not dispatch anything because the budget
   * was spent.
   */
  deferFirst(run: () => void): void {
    this.starved.push(run);
    this.schedule();
  }

  /**
   * Runs `run` after the current callback, so that all replies produced by that callback are sent together.
   * Used by connections that only have replies to send.
   */
  flush(run: () => void): void {
    this.pendingFlushes.push(run);
    if (this.pendingFlushes.length === 1) this.afterCallback(() => this.runFlushes());
  }

  /**
   * Runs `run` now, or in a later iteration if this one has no time left. Callbacks run in the order in which
   * they were submitted.
   */
  runInOrder(run: () => void): void {
    const checksClock = ++this.orderedRunCount % CLOCK_CHECK_INTERVAL === 0;
    if (this.orderedQueue.length === 0 && !(checksClock && this.isTimeUp())) return run();
    this.orderedQueue.push(run);
    if (this.orderedQueue.length === 1) this.defer(() => this.drainOrderedQueue());
  }

  private drainOrderedQueue(): void {
    this.orderedQueue = [...this.runUntilTimeUp(this.orderedQueue)];
    if (this.orderedQueue.length > 0) this.defer(() => this.drainOrderedQueue());
  }

  private runFlushes(): void {
    const { pendingFlushes } = this;
    this.pendingFlushes = [];
    // These go behind the starved clients, which a steady stream of flushes would otherwise keep waiting.
    for (const run of this.runUntilTimeUp(pendingFlushes)) this.deferFirst(run);
  }

  private schedule(): void {
    if (this.isScheduled) return;
    this.isScheduled = true;
    this.deferOnce(() => this.run());
  }

  private run(): void {
    const { starved, waiting } = this;
    this.isScheduled = false;
    this.starved = [];
    this.waiting = [];
    this.requestsLeft = this.requestsMax;
    this.sliceStartMs = this.iterationMs();
    this.runOrDefer(starved.length === 0 ? waiting : [...starved, ...waiting]);
  }

  /**
   * Runs callbacks until the iteration's time is up, and returns the remaining ones. This matters even for
   * cheap callbacks, for example when ten thousand clients disconnect at once.
   */
  private runUntilTimeUp(callbacks: readonly (() => void)[]): readonly (() => void)[] {
    for (let at = 0; at < callbacks.length; at++) {
      if (at % CLOCK_CHECK_INTERVAL === CLOCK_CHECK_INTERVAL - 1 && this.isTimeUp())
        return callbacks.slice(at);
      callbacks[at]!();
    }
    return [];
  }

  /** Runs callbacks until the time is up, and gives the remaining ones priority in the next iteration. */
  private runOrDefer(callbacks: readonly (() => void)[]): void {
    const remaining = this.runUntilTimeUp(callbacks);
    if (remaining.length === 0) return;
    // Those that ran without making progress were ahead of the remaining ones, and keep their place.
    this.starved = [...this.starved, ...remaining];
    this.schedule();
  }
}
