/**
 * Raft's soft state (as in etcd): the role, term and leader that were last reported to the driver.
 * `Raft.ready` uses it to include the status in a `Ready` only when one of them has changed.
 */
import { type MemberId, NO_MEMBER, type Term } from './message.js';
import type { RaftStatus } from './ready.js';

export class SoftState {
  private role: RaftStatus['role'] = 'follower';
  private leader: MemberId = NO_MEMBER;

  constructor(private term: Term) {}

  /** Stores the given values, and returns true if they differ from those of the previous call. */
  hasChanged(role: RaftStatus['role'], term: Term, leader: MemberId): boolean {
    if (this.role === role && this.term === term && this.leader === leader) return false;
    this.role = role;
    this.term = term;
    this.leader = leader;
    return true;
  }
}
