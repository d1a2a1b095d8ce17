/**
 * Wakes blocked clients for elements that become available as time passes, without a write: the pending entries that
 * XREADGROUP with CLAIM takes over once they have been idle for long enough.
 *
 * Finding the longest idle element reads all of them. It is therefore done once for a wait queue, on a timer, and not
 * after each write.
 */
import type { Env, Timer } from '../../runtime/env.js';
import type { BlockingTarget } from '../model/state-machine.js';
import { PageFault } from '../model/txn.js';
import type { QueuedClient, WaitQueue } from './wait-queue.js';

/** The time from a change to the next check. */
const CHECK_DELAY_MS = 50;
/** The same if the elements were not in memory, in which case a check costs a log entry. */
const COLD_CHECK_DELAY_MS = 1000;
/** Limits the error after a clock adjustment, and the time for which a timer outlives its clients. */
const CHECK_DELAY_MS_MAX = 10_000;

interface Claimer extends QueuedClient {
  readonly target: BlockingTarget;
  readonly state: string;
}

export interface IdleWakeupsDeps<Client extends Claimer> {
  readonly env: Pick<Env, 'after' | 'monotonicMs'>;
  /** Returns negative infinity if the key has no element that can be claimed. May throw `PageFault`. */
  longestIdleMs(client: Client, key: Buffer): number;
  wake(client: Client, queue: WaitQueue<Client>): void;
}

export class IdleWakeups<Client extends Claimer> {
  /** The queues that have claiming clients. */
  private readonly checks = new Map<WaitQueue<Client>, { readonly atMs: number; readonly timer: Timer }>();
  private readonly coldQueues = new WeakSet<WaitQueue<Client>>();

  constructor(private readonly deps: IdleWakeupsDeps<Client>) {}

  /** Must be called when a claiming client starts to wait. */
  checkSoon(queue: WaitQueue<Client>): void {
    this.schedule(queue, this.coldQueues.has(queue) ? COLD_CHECK_DELAY_MS : CHECK_DELAY_MS);
  }

  onKeyChanged(queue: WaitQueue<Client>): void {
    if (this.checks.has(queue)) this.checkSoon(queue);
  }

  clear(): void {
    for (const { timer } of this.checks.values()) timer.cancel();
    this.checks.clear();
  }

  private schedule(queue: WaitQueue<Client>, delayMs: number): void {
    const { env } = this.deps;
    const atMs = env.monotonicMs() + delayMs;
    const scheduled = this.checks.get(queue);
    if (scheduled !== undefined && scheduled.atMs <= atMs) return;
    scheduled?.timer.cancel();
    this.checks.set(queue, { atMs, timer: env.after(delayMs, () => this.check(queue)) });
  }

  private check(queue: WaitQueue<Client>): void {
    this.checks.delete(queue);
    const claimers = Array.from({ length: queue.length }, (_, at) => queue.at(at)).filter(
      ({ target, state }) => target.minIdleMs !== undefined && state === 'waiting',
    );
    if (claimers.length === 0) return;
    const client = claimers.reduce((a, b) => (b.target.minIdleMs! < a.target.minIdleMs! ? b : a));
    const remainingMs = this.remainingMs(client, queue);
    if (remainingMs > 0) return this.schedule(queue, Math.min(remainingMs, CHECK_DELAY_MS_MAX));
    this.checkSoon(queue);
    this.deps.wake(client, queue);
  }

  /** If the elements are not in memory, the client is woken, and its command finds out. */
  private remainingMs(client: Client, queue: WaitQueue<Client>): number {
    this.coldQueues.delete(queue);
    try {
      return client.target.minIdleMs! - this.deps.longestIdleMs(client, queue.key);
    } catch (error) {
      if (!(error instanceof PageFault)) throw error;
      this.coldQueues.add(queue);
      return 0;
    }
  }
}
