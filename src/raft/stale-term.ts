/**
 * Handling of Raft messages from an older term. The reply carries the current term, so that a deposed leader
 * learns of the new term and steps down.
 *
 * The sender may have become the leader of the current term by the time the rejection arrives. The nonzero
 * `hintTerm` keeps it from mistaking the rejection for an empty member's snapshot request (see
 * `requestSnapshot` in `raft/follower.ts`).
 */
import type { Message } from './message.js';
import type { RaftState } from './state.js';

export function rejectStaleMessage(state: RaftState, message: Message): void {
  const { from } = message;
  const hint = { hintIndex: 0, hintTerm: state.term };
  switch (message.kind) {
    case 'append':
    case 'heartbeat':
    case 'snapshot':
      state.send(from, { kind: 'appendReply', index: 0, rejected: true, ...hint });
      return;
    case 'readIndex':
      state.send(from, { kind: 'readIndexReply', context: message.context, index: 0, rejected: true });
      return;
    default:
      return;
  }
}
