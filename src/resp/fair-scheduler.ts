/**
 * Shares the turns of the event loop among the clients of a server: what all of them together have taken up in one turn is bounded, in
 * requests and in time, so that a thousand long pipelines or large replies don't keep timers, peers and the disk waiting.
 *
 * Invariants: a client that got nothing comes before all others in the next turn, in the order of asking; from one turn of this queue to the
 * next no more than `requestsMax` are taken up, by those in it and by what arrives until then.
 */
import { type Env, LOOP_BUDGET_MS } from '../runtime/env.js';
import { ReplyBatcher } from './reply-batcher.js';
import { ReplySharing } from './reply-sharing.js';
import { ReplyThrottle } from './reply-throttle.js';
import { UnreadBudget } from './unread-allowance.js';

/** Most requests of one turn: some milliseconds of work. */
const REQUESTS_MAX = 256;
/** Clients get this much time of each turn, however much other work takes. */
const MIN_CLIENT_TIME_MS = 2;
/** The clock is read after this many callbacks. */
const CLOCK_CHECK_INTERVAL = 16;

export class FairScheduler {
  /** Sends answers that were ready at once. */
  readonly batcher: ReplyBatcher;
  /** Bounds what clients leave unread that write much before they read. */
  readonly unreadBudget = new UnreadBudget();
  /** Holds back requests whose replies may be large. */
  readonly replyThrottle: ReplyThrottle;
  /** Lets identical reads share a large reply. */
  readonly replySharing: ReplySharing | undefined;
  private requestsLeft: number;
  /** How long the turn had lasted when clients' share of it began. */
  private sliceStartMs = 0;
  private starved: (() => void)[] = [];
  private waiting: (() => void)[] = [];
  private pendingFlushes: (() => void)[] = [];
  private orderedQueue: (() => void)[] = [];
  private orderedRunCount = 0;
  private isScheduled = false;

  constructor(
    /** Env.defer: runs after what is already queued in this turn of the event loop. */
    private readonly deferOnce: (run: () => void) => void,
    private readonly requestsMax = REQUESTS_MAX,
    /** Runs when the present callback has returned. */
    private readonly afterCallback: (run: () => void) => void = deferOnce,
    /** Env.turnMs. */
    private readonly iterationMs: () => number = () => 0,
    /** Without timers, no request is held back in order to share a reply. */
    after?: Env['after'],
  ) {
    this.replyThrottle = new ReplyThrottle(after ?? (() => ({ cancel: () => {} })));
    this.replySharing = after && new ReplySharing(after);
    this.requestsLeft = requestsMax;
    this.batcher = new ReplyBatcher(deferOnce);
  }

  /** True when no more requests may be taken up in this turn. */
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

  /** Runs `run` in the next turn. All connections together take one place in the event loop's queue. */
  defer(run: () => void): void {
    this.waiting.push(run);
    this.schedule();
  }

  /** The same for a connection that found the turn used up and has taken up nothing in it: it comes first. */
  deferFirst(run: () => void): void {
    this.starved.push(run);
    this.schedule();
  }

  /** For connections that only have answers to send: what was answered in one callback is sent at its end. */
  flush(run: () => void): void {
    this.pendingFlushes.push(run);
    if (this.pendingFlushes.length === 1) this.afterCallback(() => this.runFlushes());
  }

  /** Runs `run` now, or in a later turn if this one has no time left. The order is kept. */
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
    this.runOrDefer(pendingFlushes);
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
   * Runs callbacks until the turn is used up, and returns the rest for the next one: ten thousand clients that leave at once have little to do each,
   * and together more than a turn.
   */
  private runUntilTimeUp(callbacks: readonly (() => void)[]): readonly (() => void)[] {
    for (let at = 0; at < callbacks.length; at++) {
      if (at % CLOCK_CHECK_INTERVAL === CLOCK_CHECK_INTERVAL - 1 && this.isTimeUp())
        return callbacks.slice(at);
      callbacks[at]!();
    }
    return [];
  }

  /** The rest comes first in the next turn. */
  private runOrDefer(callbacks: readonly (() => void)[]): void {
    const remaining = this.runUntilTimeUp(callbacks);
    if (remaining.length === 0) return;
    this.starved = [...remaining, ...this.starved];
    this.schedule();
  }
}
