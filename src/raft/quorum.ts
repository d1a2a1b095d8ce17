/**
 * Quorum arithmetic (etcd's `quorum` package): computes what a majority agrees on, or what both majorities
 * agree on in a joint configuration. The same computation serves commit indexes, ReadIndex rounds, and the
 * timestamps behind leases and CheckQuorum.
 *
 * An empty set of voters agrees with everything. A simple configuration can therefore be treated as a joint
 * configuration without outgoing voters.
 */
import type { Configuration, MemberId } from './message.js';

export type VoteResult = 'won' | 'lost' | 'pending';

type Voters = Pick<Configuration, 'voters' | 'votersOutgoing'>;

/**
 * Returns the largest value that a majority of the voters has reached, or Infinity if there are no voters.
 * The values change between calls, so they are sorted every time.
 */
export function majorityValue(voters: readonly MemberId[], valueFor: (id: MemberId) => number): number {
  if (voters.length === 0) return Number.POSITIVE_INFINITY;
  if (voters.length === 1) return valueFor(voters[0]!);
  if (voters.length === 3)
    return medianOfThree(valueFor(voters[0]!), valueFor(voters[1]!), valueFor(voters[2]!));
  const values = voters.map(valueFor).sort((a, b) => a - b);
  return values[voters.length - (Math.floor(voters.length / 2) + 1)]!;
}

/**
 * Returns the median of three numbers without allocating an array. This runs for every acknowledgment in
 * every group.
 */
function medianOfThree(a: number, b: number, c: number): number {
  return Math.max(Math.min(a, b), Math.min(Math.max(a, b), c));
}

export function quorumValue(configuration: Voters, valueFor: (id: MemberId) => number): number {
  const incoming = majorityValue(configuration.voters, valueFor);
  if (configuration.votersOutgoing.length === 0) return incoming;
  return Math.min(incoming, majorityValue(configuration.votersOutgoing, valueFor));
}

function majorityVote(
  voters: readonly MemberId[],
  voteOf: (id: MemberId) => boolean | undefined,
): VoteResult {
  if (voters.length === 0) return 'won';
  let granted = 0;
  let missing = 0;
  for (const id of voters) {
    const vote = voteOf(id);
    if (vote === undefined) missing++;
    else if (vote) granted++;
  }
  const needed = Math.floor(voters.length / 2) + 1;
  if (granted >= needed) return 'won';
  return granted + missing >= needed ? 'pending' : 'lost';
}

export function quorumVote(configuration: Voters, voteOf: (id: MemberId) => boolean | undefined): VoteResult {
  const incoming = majorityVote(configuration.voters, voteOf);
  const outgoing = majorityVote(configuration.votersOutgoing, voteOf);
  if (incoming === 'lost' || outgoing === 'lost') return 'lost';
  return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending';
}
