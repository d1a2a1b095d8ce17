/**
 * How a member goes on alone when an operator has given up its group's lost majority. All that its log holds counts as committed, since the
 * lost members may have known it to be. Once that is applied, only its own vote counts. The first entries of its new term say so in the log
 * (Raft.goOnAlone), and nothing is committed before them.
 *
 * The log may say already that this has happened: then another leader may decide about what follows in it. So what is known to be
 * committed is applied first, and the caller checks again whether the member still depends on the lost ones.
 */
import { encodeMembershipChange, singleVoterConfiguration } from './membership.js';
import type { MemberId } from './message.js';
import type { RaftState } from './state.js';

/** False when entries have to be applied first. */
export function tryBecomeSoleVoter(state: RaftState): boolean {
  const { log } = state;
  if (state.configurationPending) return false;
  log.commitTo(log.lastIndex);
  if (log.appliedIndex < log.lastIndex) return false;
  state.configuration = singleVoterConfiguration(state.id);
  return true;
}

/** The configuration entry that makes this member the only one. */
export function encodeSingleVoterChange(id: MemberId): Buffer {
  return encodeMembershipChange({ kind: 'alone', id });
}
