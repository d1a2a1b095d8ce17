/**
 * The candidate and pre-candidate roles of Raft leader election (Raft paper, section 5.2).
 *
 * A member first runs a pre-vote (Raft thesis, section 9.6) to learn whether it could win an election without
 * disrupting the group. If it could, it increments its term, persists its own vote and requests real votes. A
 * leadership transfer skips the pre-vote, because the leader itself requested the election.
 *
 * Invariants:
 * - A pre-candidate changes neither its term nor its vote.
 * - Each voter is counted once, and only for the current term and stage (pre-vote or vote).
 *
 * A candidate may count its own vote before the vote is durable. Vote requests are sent only after it is
 * durable, so no other vote can arrive earlier. The leader of a single-voter group sends nothing until its
 * log, and with it the vote, is on disk (see `Leader.isTermDurable`).
 */
import { votersOf } from './membership.js';
import { type MemberId, type Message, NO_MEMBER } from './message.js';
import { quorumVote } from './quorum.js';
import type { RaftState, RoleTransition } from './state.js';

export class Candidate {
  readonly kind: 'preCandidate' | 'candidate';
  readonly quiesced = false;
  private readonly state: RaftState;
  private readonly stage: 'preVote' | 'vote';
  /**
   * True if the leader requested this election to transfer leadership. Voters then disregard the leader's
   * lease.
   */
  private readonly transfer: boolean;
  private readonly votes = new Map<MemberId, boolean>();

  constructor(state: RaftState, stage: 'preVote' | 'vote', transfer: boolean) {
    this.state = state;
    this.stage = stage;
    this.transfer = transfer;
    this.kind = stage === 'preVote' ? 'preCandidate' : 'candidate';
  }

  get nextTickMs(): number {
    return this.state.electionDueMs;
  }

  wake(): void {}

  /**
   * Votes for this member and sends the vote requests. Returns the next role immediately if the member's own
   * vote decides the election. A member whose disk may have been rolled back has a `voteGuard`, and withholds
   * its own vote until its log is known to be as up to date as those of all other voters.
   */
  start(): RoleTransition | undefined {
    const { id, log, configuration, voteGuard } = this.state;
    if (voteGuard?.allows(log, configuration) !== false) this.votes.set(id, true);
    const transition = this.tally();
    if (transition === undefined) this.requestVotes();
    return transition;
  }

  tick(): RoleTransition | undefined {
    if (this.state.nowMs < this.state.electionDueMs) return undefined;
    if (!this.state.isVoter) return { kind: 'becomeFollower', leader: NO_MEMBER };
    return { kind: 'campaign', stage: 'preVote', transfer: false };
  }

  step(message: Message): RoleTransition | undefined {
    switch (message.kind) {
      case 'preVoteReply':
      case 'voteReply':
        return this.countVote(message);
      case 'timeoutNow':
        return this.state.isVoter ? { kind: 'campaign', stage: 'vote', transfer: true } : undefined;
      case 'readIndex':
        this.state.send(message.from, {
          kind: 'readIndexReply',
          context: message.context,
          index: 0,
          rejected: true,
        });
        return undefined;
      default:
        return undefined;
    }
  }

  readIndex(context: number): void {
    this.state.outbox.reads.push({ kind: 'rejected', context });
  }

  flush(): void {}

  leave(): void {}

  private requestVotes(): void {
    const { state, stage, transfer } = this;
    const { lastIndex, lastTerm } = state.log;
    for (const id of votersOf(state.configuration)) {
      if (id === state.id) continue;
      const body = { kind: stage, lastIndex, lastTerm, transfer };
      // A pre-vote changes no persistent state. For a real vote, the new term and this member's own vote must
      // be durable before any other member learns of them.
      if (stage === 'preVote') state.send(id, body, state.term + 1);
      else state.sendAfterSave(id, body);
    }
  }

  private countVote(
    message: Extract<Message, { kind: 'preVoteReply' | 'voteReply' }>,
  ): RoleTransition | undefined {
    const { state, stage } = this;
    if (message.kind !== (stage === 'preVote' ? 'preVoteReply' : 'voteReply')) return undefined;
    const expectedTerm = stage === 'preVote' && message.granted ? state.term + 1 : state.term;
    if (message.term !== expectedTerm) return undefined;
    if (!this.votes.has(message.from)) this.votes.set(message.from, message.granted);
    return this.tally();
  }

  private tally(): RoleTransition | undefined {
    switch (quorumVote(this.state.configuration, (id) => this.votes.get(id))) {
      case 'won':
        return this.stage === 'vote'
          ? { kind: 'becomeLeader', transfer: this.transfer }
          : { kind: 'campaign', stage: 'vote', transfer: false };
      case 'lost':
        return { kind: 'becomeFollower', leader: NO_MEMBER };
      case 'pending':
        return undefined;
    }
  }
}
