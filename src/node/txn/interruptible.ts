/** Lets a suspended script be ended from outside. The script cannot catch the error, and its changes are discarded. */
import type { Suspension } from '../../slot/model/state-machine.js';
import type { PageFault } from '../../slot/model/txn.js';

export class Interruptible implements Suspension {
  /** Other code runs only while a script waits, so to that code this means that a script is in progress. */
  isWaiting = false;
  private interruption: Error | undefined;

  constructor(private readonly suspension: Suspension) {}

  /** Makes the current wait reject. A `CommandError` becomes the script's reply. The first interruption prevails. */
  interrupt(error: Error): void {
    if (this.isWaiting) this.interruption ??= error;
  }

  shouldYield(): boolean {
    return this.suspension.shouldYield();
  }

  yield(): Promise<void> {
    return this.wait(this.suspension.yield());
  }

  load(fault: PageFault): Promise<void> {
    return this.wait(this.suspension.load(fault));
  }

  private async wait(pending: Promise<void>): Promise<void> {
    this.isWaiting = true;
    try {
      await pending;
      if (this.interruption !== undefined) throw this.interruption;
    } finally {
      this.isWaiting = false;
      this.interruption = undefined;
    }
  }
}
