/** Waits for the steps of a split or merge: for a limited time, and only while this node leads the slots in the same terms. */
import { type Env, pause } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';

/** Interval between two checks of the condition. */
const CHECK_MS = 5;

export class WhileLeading {
  private readonly terms: readonly number[];

  constructor(
    private readonly env: Env,
    private readonly slots: readonly NodeSlot[],
    private readonly isClosed: () => boolean,
  ) {
    this.terms = slots.map(({ raft }) => raft.term);
  }

  get holds(): boolean {
    return (
      !this.isClosed() && this.slots.every((slot, at) => slot.isLeader && slot.raft.term === this.terms[at])
    );
  }

  /** Waits until `isSo` holds. False: the time ran out, the leadership was lost, or the node stops. */
  async until(isSo: () => boolean, mostMs: number): Promise<boolean> {
    const untilMs = this.env.monotonicMs() + mostMs;
    while (this.holds && !isSo()) {
      if (this.env.monotonicMs() >= untilMs) return false;
      await pause(this.env, CHECK_MS);
    }
    return this.holds;
  }
}
