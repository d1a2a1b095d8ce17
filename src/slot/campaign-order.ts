/**
 * Staggers Raft elections after the leader's node fails. The remaining voters campaign one after another to
 * avoid split votes, and each voter computes the same order independently.
 *
 * The voter that follows the leader on the ring of node ids goes first. It received every entry without delay
 * (`raft/deferred-followers.ts`), so it would deny its vote to voters that lack the latest entries. Async
 * groups delay entries equally for all followers. There the first voter varies by group, which spreads the
 * failed node's leaderships.
 *
 * The ring is the node ids in ascending order, wrapping around at the end. An async group is a Raft group
 * whose leader acknowledges writes before a quorum has them.
 */
import { votersOf } from '../raft/membership.js';
import type { Configuration, MemberId } from '../raft/message.js';
import { nodeIdOf, type ReplicaDescriptor, ringDistance } from './model/replica-descriptor.js';

/**
 * Even the first voter waits briefly, because the other voters' lease promises to the old leader may expire a
 * few milliseconds after its own.
 */
const BASE_DELAY_FRACTION = 0.2;

/** Returns how long this member waits before campaigning, as a multiple of the stagger interval. */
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
