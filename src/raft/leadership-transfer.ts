/**
 * Hands leadership over: the leader stops taking proposals, lets the successor catch up, and asks it to campaign at once.
 *
 * Invariants: at most one transfer at a time; it ends with this leadership, or after one election time-out.
 * A successor that was asked to campaign may do so late, and others may answer it in spite of their promises. So from then on this leader has no lease
 * for the rest of its term, even if the transfer seems to have failed.
 */
import { type MemberId, NO_MEMBER } from './message.js';

export class LeadershipTransfer {
  to: MemberId = NO_MEMBER;
  /** The successor was asked to campaign. */
  sentTimeoutNow = false;
  /** Some successor was asked to campaign in this term. */
  leaseRevoked = false;
  private dueMs = Number.POSITIVE_INFINITY;

  get inProgress(): boolean {
    return this.to !== NO_MEMBER;
  }

  get nextTickMs(): number {
    return this.dueMs;
  }

  start(to: MemberId, dueMs: number): void {
    this.to = to;
    this.sentTimeoutNow = false;
    this.dueMs = dueMs;
  }

  markTimeoutNowSent(): void {
    this.sentTimeoutNow = true;
    this.leaseRevoked = true;
  }

  abort(): void {
    this.to = NO_MEMBER;
    this.sentTimeoutNow = false;
    this.dueMs = Number.POSITIVE_INFINITY;
  }

  tick(nowMs: number): void {
    if (nowMs >= this.dueMs) this.abort();
  }
}
