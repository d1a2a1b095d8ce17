/**
 * Counts what a server still has to write to all of its clients, and holds back requests that may add much to it.
 *
 * Ten clients that ask for a collection of a million elements at once would take ten times its size in memory. So while much is held,
 * further requests of that kind wait, but not for long: a client that doesn't read must not hold up the others. Requests that have
 * waited too long enter one in each turn of the event loop, because hundreds of them may have arrived together.
 */

import type { Env } from '../runtime/env.js';
import { invariant } from '../util/assert.js';

/** Encoded bytes. As objects small elements take ten times as much. */
const UNSENT_BYTES_MAX = 33_554_432;
const WAIT_MS_MAX = 1000;

export class ReplyThrottle {
  private bytes = 0;
  private readonly waiting = new Set<() => void>();
  /** The waiting requests whose time is up, oldest first. */
  private readonly overdue = new Set<() => void>();
  private isCoolingDown = false;

  constructor(
    private readonly after: Env['after'],
    private readonly bytesMax = UNSENT_BYTES_MAX,
  ) {}

  addBytes(deltaBytes: number): void {
    this.bytes += deltaBytes;
    invariant(this.bytes >= 0, 'count of unsent reply bytes is negative', {
      bytes: this.bytes,
      byBytes: deltaBytes,
    });
    if (deltaBytes < 0 && this.waiting.size > 0 && this.bytes < this.bytesMax) this.admitNext();
  }

  /** True when the request may run now. False: `run` is called when it may. */
  admit(run: () => void): boolean {
    if (this.waiting.size === 0 && this.bytes < this.bytesMax) return true;
    const enter = (): void => {
      if (!this.waiting.delete(enter)) return;
      this.overdue.delete(enter);
      timer.cancel();
      run();
    };
    const timer = this.after(WAIT_MS_MAX, () => {
      this.overdue.add(enter);
      this.admitOverdue();
    });
    this.waiting.add(enter);
    return false;
  }

  private admitOverdue(): void {
    const [enter] = this.overdue;
    if (this.isCoolingDown || enter === undefined) return;
    this.isCoolingDown = true;
    enter();
    // A timer without a delay could still run in this turn.
    this.after(1, () => {
      this.isCoolingDown = false;
      this.admitOverdue();
    });
  }

  private admitNext(): void {
    for (const enter of this.waiting) return enter();
  }
}
