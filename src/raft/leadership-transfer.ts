/**
 * The state of a leadership transfer (Raft thesis, section 3.10). The leader stops accepting proposals, waits
 * for the target to catch up, and then sends it a TimeoutNow message so that it campaigns immediately.
 *
 * At most one transfer is in progress at a time. It ends when the leader steps down, or after one election
 * timeout.
 *
 * The leader's lease rests on its followers' promises not to vote for another member. The target may act on
 * TimeoutNow arbitrarily late, and other members vote for it despite those promises. Once TimeoutNow has been
 * sent, the leader therefore has no lease for the rest of its term, even if the transfer appears to have
 * failed.
 */
import { type MemberId, NO_MEMBER } from './message.js';

export class LeadershipTransfer {
  to: MemberId = NO_MEMBER;
  /** True if TimeoutNow has been sent to the current target. */
  sentTimeoutNow = false;
  /** True if TimeoutNow has been sent to any target in this term. */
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
