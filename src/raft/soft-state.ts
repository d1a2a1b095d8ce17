/**
 * The role, term and leader that the driver last got.
 */
import { type MemberId, NO_MEMBER, type Term } from './message.js';
import type { RaftStatus } from './ready.js';

export class SoftState {
  private role: RaftStatus['role'] = 'follower';
  private leader: MemberId = NO_MEMBER;

  constructor(private term: Term) {}

  /** True when they have changed since the last call. */
  hasChanged(role: RaftStatus['role'], term: Term, leader: MemberId): boolean {
    if (this.role === role && this.term === term && this.leader === leader) return false;
    this.role = role;
    this.term = term;
    this.leader = leader;
    return true;
  }
}
