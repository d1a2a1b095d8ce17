/**
 * Restricts the vote of a member whose disk may have been rolled back.
 *
 * Raft's election rule assumes that a voter still has every entry that it acknowledged. A rolled-back voter does not, so it could help to elect a
 * candidate that lacks committed entries. Such a member therefore votes, also for itself, only after every other voter has shown where its log ends,
 * and only for a candidate that is as up to date as all of them. No extra message is needed: without a leader, every voter requests pre-votes.
 *
 * The guard is dropped when the member has caught up with a leader, or has become the leader.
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

  /** Records the end of another member's log, from its request for a vote or a pre-vote. */
  record(member: MemberId, { lastIndex, lastTerm }: LogEnd): void {
    this.logEnds.set(member, { lastIndex, lastTerm });
  }

  /** Whether a candidate with this log is known to have every committed entry that another voter has. */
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
