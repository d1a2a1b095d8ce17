/**
 * Limits the total rate of operations (`--rate`), so that a long run needs little CPU and memory.
 *
 * At a low rate, few operations are in flight at any moment. The limit is therefore lifted around the start of
 * each fault.
 */
import { setTimeout as sleep } from 'node:timers/promises';

/** Operations are released in groups, so that they run concurrently even at a low rate. */
const TICK_MS = 200;
const BURST_BEFORE_FAULT_MS = 150;
const BURST_AFTER_FAULT_MS = 100;

export class Pacer {
  private nextTurnMs = 0;
  private burstUntilMs = 0;
  private readonly waiting = new Map<NodeJS.Timeout, () => void>();

  constructor(private readonly operationsPerSecond: number) {}

  /** Resolves when the caller may send one operation. */
  async waitForTurn(): Promise<void> {
    const nowMs = performance.now();
    if (nowMs < this.burstUntilMs) return;
    this.nextTurnMs = Math.max(this.nextTurnMs, nowMs) + 1000 / this.operationsPerSecond;
    const delayMs = Math.ceil(this.nextTurnMs / TICK_MS) * TICK_MS - nowMs;
    await new Promise<void>((resolve) => {
      const timer = setTimeout(() => this.release(timer), delayMs);
      this.waiting.set(timer, resolve);
    });
  }

  /** Lifts the limit for a moment, and resolves when the fault should be injected. */
  async startBurst(): Promise<void> {
    this.burstUntilMs = performance.now() + BURST_BEFORE_FAULT_MS + BURST_AFTER_FAULT_MS;
    this.nextTurnMs = 0;
    for (const timer of this.waiting.keys()) this.release(timer);
    await sleep(BURST_BEFORE_FAULT_MS);
  }

  private release(timer: NodeJS.Timeout): void {
    clearTimeout(timer);
    this.waiting.get(timer)!();
    this.waiting.delete(timer);
  }
}
