/**
 * Waits for the steps of a split or merge, with a timeout, and only as long as this node leads the slots in
 * the terms in which the attempt began.
 */
import { type Env, pause } from '../../runtime/env.js';
import type { NodeSlot } from '../node-slot.js';

/** Interval between two checks of the condition. */
const POLL_INTERVAL_MS = 5;

export class LeadershipGuard {
  private readonly terms: readonly number[];

  constructor(
    private readonly env: Env,
    private readonly slots: readonly NodeSlot[],
    private readonly isClosed: () => boolean,
  ) {
    this.terms = slots.map(({ raft }) => raft.term);
  }

  get isValid(): boolean {
    // A closed replica, such as a quarantined one, keeps its last Raft role.
    const stillLeads = (slot: NodeSlot, at: number): boolean =>
      !slot.isClosed && slot.isLeader && slot.raft.term === this.terms[at];
    return !this.isClosed() && this.slots.every(stillLeads);
  }

  /**
   * Waits until `condition` returns true. Resolves to false on a timeout, on loss of leadership, or when the
   * node shuts down.
   */
  async waitUntil(condition: () => boolean, timeoutMs: number): Promise<boolean> {
    const deadlineMs = this.env.monotonicMs() + timeoutMs;
    while (this.isValid && !condition()) {
      if (this.env.monotonicMs() >= deadlineMs) return false;
      await pause(this.env, POLL_INTERVAL_MS);
    }
    return this.isValid;
  }
}
