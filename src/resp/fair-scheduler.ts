/**
 * Shares the turns of the event loop among the clients of a server: what all of them together have taken up in one turn is bounded, in
 * requests and in time, so that a thousand long pipelines or large replies don't keep timers, peers and the disk waiting.
 *
 * Invariants: a client that got nothing comes before all others in the next turn, in the order of asking; from one turn of this queue to the
 * next no more than `requestsMax` are taken up, by those in it and by what arrives until then.
 */
import { type Env, TURN_BUDGET_MS } from '../runtime/env.js';
import { ReplyBatcher } from './reply-batcher.js';
import { ReplySharing } from './reply-sharing.js';
import { HeldReplies } from './reply-throttle.js';
import { UnreadGrants } from './unread-allowance.js';

/** Most requests of one turn: some milliseconds of work. */
const REQUESTS_MAX = 256;
/** Clients get this much time of each turn, however much other work takes. */
const SHARE_MS = 2;
/** The clock is read after this many callbacks. */
const CLOCKED_RUNS = 16;

export class FairScheduler {
  /** Sends answers that were ready at once. */
  readonly batcher: ReplyBatcher;
  /** Bounds what clients leave unread that write much before they read. */
  readonly unread = new UnreadGrants();
  /** Holds back requests whose replies may be large. */
  readonly held: HeldReplies;
  /** Lets identical reads share a large reply. */
  readonly sharing: ReplySharing | undefined;
  private left: number;
  /** How long the turn had lasted when clients' share of it began. */
  private beganMs = 0;
  private denied: (() => void)[] = [];
  private waiting: (() => void)[] = [];
  private flushing: (() => void)[] = [];
  private inOrder: (() => void)[] = [];
  private ranInOrder = 0;
  private due = false;

  constructor(
    /** Env.defer: runs after what is already queued in this turn of the event loop. */
    private readonly deferOnce: (run: () => void) => void,
    private readonly requestsMax = REQUESTS_MAX,
    /** Runs when the present callback has returned. */
    private readonly atItsEnd: (run: () => void) => void = deferOnce,
    /** Env.turnMs. */
    private readonly turnMs: () => number = () => 0,
    /** Without timers, no request is held back in order to share a reply. */
    after?: Env['after'],
  ) {
    this.held = new HeldReplies(after ?? (() => ({ cancel: () => {} })));
    this.sharing = after && new ReplySharing(after);
    this.left = requestsMax;
    this.batcher = new ReplyBatcher(deferOnce);
  }

  /** True when no more requests may be taken up in this turn. */
  get isSpent(): boolean {
    return this.left <= 0 || this.isTimeUp();
  }

  isTimeUp(): boolean {
    const nowMs = this.turnMs();
    if (nowMs < this.beganMs) this.beganMs = 0;
    return nowMs >= TURN_BUDGET_MS && nowMs - this.beganMs >= SHARE_MS;
  }

  spend(): void {
    this.left--;
  }

  /** Runs `run` in the next turn. All connections together take one place in the event loop's queue. */
  defer(run: () => void): void {
    this.waiting.push(run);
    this.schedule();
  }

  /** The same for a connection that found the turn used up and has taken up nothing in it: it comes first. */
  deferFirst(run: () => void): void {
    this.denied.push(run);
    this.schedule();
  }

  /** For connections that only have answers to send: what was answered in one callback is sent at its end. */
  flush(run: () => void): void {
    this.flushing.push(run);
    if (this.flushing.length === 1) this.atItsEnd(() => this.runFlushes());
  }

  /** Runs `run` now, or in a later turn if this one has no time left. The order is kept. */
  runInOrder(run: () => void): void {
    const isClocked = ++this.ranInOrder % CLOCKED_RUNS === 0;
    if (this.inOrder.length === 0 && !(isClocked && this.isTimeUp())) return run();
    this.inOrder.push(run);
    if (this.inOrder.length === 1) this.defer(() => this.goOnInOrder());
  }

  private goOnInOrder(): void {
    this.inOrder = [...this.runSome(this.inOrder)];
    if (this.inOrder.length > 0) this.defer(() => this.goOnInOrder());
  }

  private runFlushes(): void {
    const { flushing } = this;
    this.flushing = [];
    this.runSomeNow(flushing);
  }

  private schedule(): void {
    if (this.due) return;
    this.due = true;
    this.deferOnce(() => this.run());
  }

  private run(): void {
    const { denied, waiting } = this;
    this.due = false;
    this.denied = [];
    this.waiting = [];
    this.left = this.requestsMax;
    this.beganMs = this.turnMs();
    this.runSomeNow(denied.length === 0 ? waiting : [...denied, ...waiting]);
  }

  /**
   * Runs callbacks until the turn is used up, and returns the rest for the next one: ten thousand clients that leave at once have little to do each,
   * and together more than a turn.
   */
  private runSome(all: readonly (() => void)[]): readonly (() => void)[] {
    for (let at = 0; at < all.length; at++) {
      if (at % CLOCKED_RUNS === CLOCKED_RUNS - 1 && this.isTimeUp()) return all.slice(at);
      all[at]!();
    }
    return [];
  }

  /** The rest comes first in the next turn. */
  private runSomeNow(all: readonly (() => void)[]): void {
    const left = this.runSome(all);
    if (left.length === 0) return;
    this.denied = [...left, ...this.denied];
    this.schedule();
  }
}
