/**
 * A weighted semaphore. Requests are granted in order, so small ones cannot starve a large one. A request that exceeds
 * the capacity is granted when nothing else is held.
 */
import type { Env } from './env.js';

interface Waiter {
  readonly units: number;
  end(isGranted: boolean): void;
}

export class Semaphore {
  heldUnits = 0;
  private readonly waiting = new Set<Waiter>();

  constructor(
    private readonly env: Pick<Env, 'after' | 'monotonicMs'>,
    readonly capacity: () => number,
  ) {}

  tryAcquire(units: number): boolean {
    if (this.waiting.size > 0 || !this.fits(units)) return false;
    this.heldUnits += units;
    return true;
  }

  /** Resolves with false if the units are not granted by the deadline, which is on the monotonic clock. */
  acquire(units: number, deadlineMs: number): Promise<boolean> {
    if (this.tryAcquire(units)) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (isGranted: boolean): void => {
        timer.cancel();
        this.waiting.delete(waiter);
        resolve(isGranted);
      };
      const waiter = { units, end };
      const timer = this.env.after(Math.max(0, deadlineMs - this.env.monotonicMs()), () => {
        end(false);
        this.grantWaiting();
      });
      this.waiting.add(waiter);
    });
  }

  release(units: number): void {
    this.heldUnits -= units;
    this.grantWaiting();
  }

  private grantWaiting(): void {
    for (const { units, end } of this.waiting) {
      if (!this.fits(units)) return;
      this.heldUnits += units;
      end(true);
    }
  }

  private fits(units: number): boolean {
    return this.heldUnits === 0 || this.heldUnits + units <= this.capacity();
  }
}
