/**
 * When each voter campaigns after a leader's node has failed: the remaining voters take turns, so that they don't split the vote. Every
 * voter computes the same order on its own.
 *
 * The voter that follows the leader in the ring of nodes comes first: it was sent every entry at once (raft/deferred-followers.ts),
 * and would refuse its vote to others that lack the last ones. Async groups delay entries for all followers alike; there a different voter
 * comes first in each group, so that a dead node's leaderships are spread.
 */
import { votersOf } from '../raft/membership.js';
import type { Configuration, MemberId } from '../raft/message.js';
import { nodeIdOf, type ReplicaDescriptor, ringDistance } from './model/replica-descriptor.js';

/** The first voter waits a little, too: the other voters' promises to the old leader may end some milliseconds after its own. */
const BASE_DELAY_FRACTION = 0.2;

/** How many turns this member waits. */
export function campaignRank(
  configuration: Configuration,
  { memberId, groupId, isAsync }: Pick<ReplicaDescriptor, 'memberId' | 'groupId' | 'isAsync'>,
  leader: MemberId,
): number {
  const distance = (member: MemberId): number => ringDistance(nodeIdOf(leader), nodeIdOf(member));
  const candidates = votersOf(configuration).filter((member) => member !== leader);
  if (candidates.length === 0) return 0;
  candidates.sort((a, b) => distance(a) - distance(b));
  const shift = isAsync ? groupId : 0;
  return ((candidates.indexOf(memberId) + shift) % candidates.length) + BASE_DELAY_FRACTION;
}
