/**
 * The voter's side of a Raft election: grants or rejects vote and pre-vote requests. The rules are the same
 * in every role. Learners vote too, because the candidate may know a newer configuration in which the learner
 * is a voter.
 *
 * A vote and its term are made durable before the reply is sent. A pre-vote changes no persistent state.
 */
import { type Message, NO_MEMBER } from './message.js';
import type { RaftState } from './state.js';

export type VoteRequest = Extract<Message, { kind: 'vote' | 'preVote' }>;

/**
 * Replies to a vote or pre-vote request, and returns true only if a real vote was granted. `message.term`
 * must equal the current term for a vote, and must not be below it for a pre-vote.
 */
export function handleVoteRequest(state: RaftState, message: VoteRequest): boolean {
  const { from, kind } = message;
  const canVote =
    state.votedFor === from ||
    (state.votedFor === NO_MEMBER && state.leader === NO_MEMBER) ||
    (kind === 'preVote' && message.term > state.term);
  const granted = canVote && state.log.isUpToDate(message.lastIndex, message.lastTerm);
  if (kind === 'preVote') {
    // A granted pre-vote carries the proposed term, and a rejection carries the current term. Neither binds
    // this member, so nothing needs to be persisted.
    state.send(from, { kind: 'preVoteReply', granted }, granted ? message.term : state.term);
    if (granted) state.yieldToCandidate();
    return false;
  }
  if (granted) state.votedFor = from;
  state.sendAfterSave(from, { kind: 'voteReply', granted });
  return granted;
}

/**
 * Rejects a request without comparing logs, for example because its term is stale or a lease promise forbids
 * the vote. The reply carries the current term.
 */
export function rejectVote(state: RaftState, message: VoteRequest): void {
  const kind = message.kind === 'vote' ? 'voteReply' : 'preVoteReply';
  state.send(message.from, { kind, granted: false });
}
