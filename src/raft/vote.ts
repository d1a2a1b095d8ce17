/**
 * Answers requests for votes and pre-votes: alike in every role, learners included, since a candidate may know a
 * newer configuration in which the one it asks is a voter.
 *
 * A vote is recorded and made durable, with its term, before the answer leaves. A pre-vote changes nothing here.
 */
import { type Message, NO_MEMBER } from './message.js';
import type { RaftState } from './state.js';

export type VoteRequest = Extract<Message, { kind: 'vote' | 'preVote' }>;

/** `message.term` is not below the own term; for a vote they are equal. True when a vote, not a pre-vote, was granted. */
export function handleVoteRequest(state: RaftState, message: VoteRequest): boolean {
  const { from, kind } = message;
  const canVote =
    state.votedFor === from ||
    (state.votedFor === NO_MEMBER && state.leader === NO_MEMBER) ||
    (kind === 'preVote' && message.term > state.term);
  const granted = canVote && state.log.isUpToDate(message.lastIndex, message.lastTerm);
  if (kind === 'preVote') {
    // A granted pre-vote names the term to come, a refusal the present one. It binds this member to nothing: no need to save.
    state.send(from, { kind: 'preVoteReply', granted }, granted ? message.term : state.term);
    if (granted) state.yieldToCandidate();
    return false;
  }
  if (granted) state.votedFor = from;
  state.sendAfterSave(from, { kind: 'voteReply', granted });
  return granted;
}

/** Refuses without looking at the logs: the sender's term is over, or a promise stands. The answer has the present term. */
export function rejectVote(state: RaftState, message: VoteRequest): void {
  const kind = message.kind === 'vote' ? 'voteReply' : 'preVoteReply';
  state.send(message.from, { kind, granted: false });
}
