/**
 * The follower's side of the leader lease (Raft thesis, section 6.4.1): a promise not to help elect another
 * leader until the lease expires.
 *
 * By acknowledging a heartbeat, a follower promises not to grant a vote or pre-vote to any other member,
 * including itself, for `leaseMs`. The promise starts when the heartbeat is received, which is later than
 * when it was sent, so the promise outlasts the lease as the leader measures it. A restarted voter has
 * forgotten its promises, so it abstains as if it had just made one.
 *
 * A higher term does not end a promise. Only a leadership transfer overrides it, because the leader has then
 * given up its lease.
 */
import { type MemberId, NO_MEMBER } from './message.js';

export class LeasePromise {
  private readonly leaseMs: number;
  private holder: MemberId = NO_MEMBER;
  untilMs = Number.NEGATIVE_INFINITY;

  constructor(leaseMs: number) {
    this.leaseMs = leaseMs;
  }

  grant(leader: MemberId, nowMs: number): void {
    this.holder = leader;
    this.untilMs = nowMs + this.leaseMs;
  }

  abstain(nowMs: number): void {
    this.grant(NO_MEMBER, nowMs);
  }

  forbids(candidate: MemberId, nowMs: number): boolean {
    return nowMs < this.untilMs && candidate !== this.holder;
  }
}
