/**
 * Unsafe recovery from loss of quorum: forces one surviving member to become the only voter of its Raft group
 * (compare etcd's `--force-new-cluster`). `Raft.forceSingleVoter` uses these functions after an operator has
 * declared the other members permanently lost.
 *
 * The survivor treats its entire log as committed, because the lost members may have committed any entry in
 * it. Once the log is applied, only the survivor's own vote counts. The first entries of its new term record
 * the new configuration, and nothing else is committed before them.
 *
 * The log may already contain an earlier unsafe recovery, in which case another leader may own the entries
 * that follow it. A configuration change that is known to be committed is therefore applied first, and the
 * caller then checks again whether the member still depends on the lost members.
 */
import { encodeMembershipChange, singleVoterConfiguration } from './membership.js';
import type { MemberId } from './message.js';
import type { RaftState } from './state.js';

/**
 * Commits the entire log and makes this member the only voter of the in-memory configuration. Returns false
 * if entries must be applied first; the caller then retries.
 */
export function tryBecomeSoleVoter(state: RaftState): boolean {
  const { log } = state;
  if (state.configurationPending) return false;
  log.commitTo(log.lastIndex);
  if (log.appliedIndex < log.lastIndex) return false;
  state.configuration = singleVoterConfiguration(state.id);
  return true;
}

/** Encodes the configuration entry that makes `id` the only member of the group. */
export function encodeSingleVoterChange(id: MemberId): Buffer {
  return encodeMembershipChange({ kind: 'alone', id });
}
