/**
 * The rules for creating a replica on this node in response to a Raft message. When a group gains a member,
 * the member's node creates an empty replica as soon as the leader contacts it. A delayed message must not
 * create a member that the topology no longer wants, so `node/replicas/replicas.ts` checks these rules first.
 */
import type { MemberId, Message } from '../../raft/message.js';
import {
  groupFlags,
  incarnationOf,
  nodeIdOf,
  type ReplicaDescriptor,
} from '../../slot/model/replica-descriptor.js';
import { isByRange } from '../../slot/model/table-layout.js';
import { desiredMemberIds } from '../topology/members.js';
import type { GroupLocation } from '../topology/topology-view.js';

/**
 * Returns whether a leader sent the message. Only such messages create replicas, except that a vote request
 * can create a replica of a group that results from a split.
 */
export function isFromLeader({ kind }: Message): boolean {
  return kind === 'append' || kind === 'heartbeat' || kind === 'snapshot';
}

export function isFromCandidate({ kind }: Message): boolean {
  return kind === 'preVote' || kind === 'vote';
}

/**
 * Returns whether a leader's message may create this member. `location` is the group's entry in the topology.
 */
export function isDesiredNewMember(
  location: GroupLocation | undefined,
  memberId: MemberId,
  nodeId: number,
): boolean {
  if (location === undefined || nodeIdOf(memberId) !== nodeId) return false;
  // Initial voters (incarnation 0 on one of the `birthNodeIds`, the nodes on which the group was created) are
  // created from the topology, never by a message. A group that results from a split has no initial voters.
  const isInitial = incarnationOf(memberId) === 0 && location.group.birthNodeIds.length > 0;
  return !isInitial && desiredMemberIds(location.group).includes(memberId);
}

/**
 * Returns the identity record of a new replica. `voters` lists the group's initial voters, and is empty for a
 * member that is added later.
 */
export function createDescriptor(
  { table, slot, group }: GroupLocation,
  memberId: MemberId,
  voters: readonly MemberId[],
): ReplicaDescriptor {
  const kind = groupFlags(table.mode === 'async', isByRange(table));
  return { groupId: group.groupId, tableId: table.tableId, slot, memberId, voters, ...kind };
}
