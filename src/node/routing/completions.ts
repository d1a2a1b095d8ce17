/** Numbers a connection's operations, which may end in any order, and reports when all up to some point have ended. */
import { Queue } from '../../util/queue.js';

interface Waiter {
  readonly upTo: number;
  /** The number of open operations between the previous waiter and this one. */
  open: number;
  readonly run: () => void;
}

export class Completions {
  lastSequence = 0;
  /** The number of open operations after the last waiter. */
  private open = 0;
  private readonly waiters = new Queue<Waiter>();

  get hasWaiters(): boolean {
    return this.waiters.length > 0;
  }

  start(): number {
    this.open++;
    return ++this.lastSequence;
  }

  end(sequence: number): void {
    const { waiters } = this;
    if (sequence > (waiters.last?.upTo ?? 0)) return void this.open--;
    let at = 0;
    while (waiters.at(at)!.upTo < sequence) at++;
    waiters.at(at)!.open--;
    while (waiters.first?.open === 0) waiters.shift()!.run();
  }

  /** Calls `run` when the operations that have started so far have ended. */
  afterAll(run: () => void): void {
    if (this.open === 0 && this.waiters.length === 0) return run();
    this.waiters.push({ upTo: this.lastSequence, open: this.open, run });
    this.open = 0;
  }
}
