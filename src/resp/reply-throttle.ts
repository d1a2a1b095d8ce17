/**
 * Admission control for requests with large replies. It tracks the reply bytes that a server has yet to write
 * to all of its clients, and delays requests that may add much more.
 *
 * Without it, ten clients that read a collection of a million elements at once would use ten times its size
 * in memory. The delay is limited, so that a client that does not read cannot block the others. Requests that
 * reach the time limit are admitted one per event loop iteration, because hundreds of them may have arrived
 * together.
 */

import type { Env } from '../runtime/env.js';
import { invariant } from '../util/assert.js';

/** The limit, in encoded bytes. Small elements take ten times as much memory as objects. */
const UNSENT_BYTES_MAX = 33_554_432;
const WAIT_MS_MAX = 1000;

export class ReplyThrottle {
  private bytes = 0;
  private readonly waiting = new Set<() => void>();
  /** The waiting requests that have reached the time limit, oldest first. */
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

  /** Returns true if the request may run now. Otherwise returns false, and calls `run` once it may. */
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
    // A timer with no delay could still fire in this iteration.
    this.after(1, () => {
      this.isCoolingDown = false;
      this.admitOverdue();
    });
  }

  private admitNext(): void {
    for (const enter of this.waiting) return enter();
  }
}
