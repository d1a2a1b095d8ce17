/**
 * Checks that no leader holds a valid lease once another leader is elected in a later term.
 *
 * A lease rests on a quorum's promise not to vote for anyone else, and must expire before that promise does,
 * despite clock drift. Checking the lease directly is more reliable than waiting for a client to hit a stale
 * read.
 */
import type { NodeSlot } from '../../../src/node/node-slot.js';
import { clockMs } from './peek.js';
import type { Reporter } from './reporter.js';

export class Leases {
  /** Highest term in which a leader was elected, by group. */
  private readonly newestTerms = new Map<number, number>();

  constructor(private readonly reporter: Reporter) {}

  elected(groupId: number, term: number): void {
    this.newestTerms.set(groupId, Math.max(term, this.newestTerms.get(groupId) ?? 0));
  }

  observe(slot: NodeSlot): void {
    if (!slot.isLeader) return;
    const { groupId } = slot.descriptor;
    const { term } = slot.status;
    const newest = this.newestTerms.get(groupId) ?? 0;
    if (newest > term && slot.raft.hasValidLease(clockMs(slot)))
      this.reporter.fail(
        `group ${groupId}: a lease of term ${term} is still valid, but term ${newest} has a leader`,
      );
  }
}
