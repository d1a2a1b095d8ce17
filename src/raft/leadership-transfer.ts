/**
 * Hands leadership over: the leader stops taking proposals, lets the successor catch up, and asks it to campaign at once.
 *
 * Invariants: at most one transfer at a time; it ends with this leadership, or after one election time-out.
 * A successor that was asked to campaign may do so late, and others may answer it in spite of their promises. So from then on this leader has no lease
 * for the rest of its term, even if the transfer seems to have failed.
 */
import { type MemberId, NOBODY } from './message.js';

export class Transfer {
  to: MemberId = NOBODY;
  /** The successor was asked to campaign. */
  isAsked = false;
  /** Some successor was asked to campaign in this term. */
  leaseGivenUp = false;
  private dueMs = Number.POSITIVE_INFINITY;

  get underWay(): boolean {
    return this.to !== NOBODY;
  }

  get nextTickMs(): number {
    return this.dueMs;
  }

  begin(to: MemberId, dueMs: number): void {
    this.to = to;
    this.isAsked = false;
    this.dueMs = dueMs;
  }

  tell(): void {
    this.isAsked = true;
    this.leaseGivenUp = true;
  }

  abort(): void {
    this.to = NOBODY;
    this.isAsked = false;
    this.dueMs = Number.POSITIVE_INFINITY;
  }

  tick(nowMs: number): void {
    if (nowMs >= this.dueMs) this.abort();
  }
}
