/**
 * A FIFO queue of requests that found too little memory. Only a few of them run at a time, because their sizes are
 * not known exactly. Waiting cannot deadlock: a permit expires, and so does a request that never becomes ready.
 */
import type { Env, Timer } from '../env.js';

const PERMITS_MAX = 2;
const PERMIT_MS_MAX = 5000;
const WAIT_MS_MAX = 10_000;
/** Polling keeps callbacks out of the code that frees memory. */
const POLL_MS = 5;

export interface Waiter {
  isReady?(): boolean;
  /** Called once. `hasPermit` is false if the waiter has timed out. */
  run(hasPermit: boolean): void;
}

export class WaitQueue {
  /** True while the first waiter is not ready. New requests should then not overtake it. */
  isBlocked = false;
  /** The waiting and the running requests, with their deadlines. */
  private readonly waiting = new Map<Waiter, number>();
  private readonly running = new Map<Waiter, number>();
  private timer: Timer | undefined;

  /** `reclaim` is called regularly while requests are waiting. */
  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    private readonly reclaim?: () => void,
  ) {}

  /** Returns a function that leaves the queue, or returns the permit. */
  add(waiter: Waiter): () => void {
    this.waiting.set(waiter, this.env.monotonicMs() + WAIT_MS_MAX);
    this.schedule();
    return () => void (this.waiting.delete(waiter) || this.running.delete(waiter));
  }

  private schedule(): void {
    this.timer ??= this.env.after(POLL_MS, () => this.poll());
  }

  private poll(): void {
    const nowMs = this.env.monotonicMs();
    this.timer = undefined;
    this.reclaim?.();
    for (const [waiter, deadlineMs] of this.running) if (deadlineMs <= nowMs) this.running.delete(waiter);
    let permits = PERMITS_MAX - this.running.size;
    for (const [waiter, deadlineMs] of this.waiting) {
      this.isBlocked = waiter.isReady?.() === false;
      if (this.isBlocked ? nowMs < deadlineMs : permits-- === 0) return this.schedule();
      this.waiting.delete(waiter);
      if (!this.isBlocked) this.running.set(waiter, nowMs + PERMIT_MS_MAX);
      waiter.run(!this.isBlocked);
    }
    this.isBlocked = false;
  }
}
