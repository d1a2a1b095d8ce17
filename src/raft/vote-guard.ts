/**
 * The vote guard: restricts the vote of a Raft member whose disk may have been rolled back.
 *
 * Raft's election restriction assumes that a voter still has every entry that it acknowledged. A rolled-back
 * voter may not, so it could help elect a candidate that lacks committed entries. Such a member therefore
 * votes, even for itself, only after it has learned where the log of every other voter ends, and only for a
 * candidate that is at least as up to date as all of them. This needs no extra messages, because every voter
 * requests pre-votes when there is no leader.
 *
 * The guard is removed when the member has caught up with a leader or has become the leader.
 */
import { votersOf } from './membership.js';
import type { Configuration, Index, MemberId, Term } from './message.js';

interface LogEnd {
  readonly lastIndex: Index;
  readonly lastTerm: Term;
}

export class VoteGuard {
  private readonly logEnds = new Map<MemberId, LogEnd>();

  constructor(private readonly self: MemberId) {}

  /** Records where another member's log ends, as stated in its vote or pre-vote request. */
  record(member: MemberId, { lastIndex, lastTerm }: LogEnd): void {
    this.logEnds.set(member, { lastIndex, lastTerm });
  }

  /**
   * Returns true if a candidate with this log is known to have every committed entry that any other voter
   * has.
   */
  allows(candidate: LogEnd, configuration: Configuration): boolean {
    return votersOf(configuration).every((voter) => {
      if (voter === this.self) return true;
      const other = this.logEnds.get(voter);
      if (other === undefined) return false;
      if (candidate.lastTerm !== other.lastTerm) return candidate.lastTerm > other.lastTerm;
      return candidate.lastIndex >= other.lastIndex;
    });
  }
}
