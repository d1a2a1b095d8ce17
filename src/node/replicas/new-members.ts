/** Which members of groups may be created on this node, and with which role. */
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

/** Whether a leader sent the message. Only these create members; a candidate's request for a vote does so only in a group that a split creates. */
export function isFromLeader({ kind }: Message): boolean {
  return kind === 'append' || kind === 'heartbeat' || kind === 'snapshot';
}

export function isFromCandidate({ kind }: Message): boolean {
  return kind === 'preVote' || kind === 'vote';
}

/** Whether a leader's message may create the member. `place`: the group's place in the topology. */
export function isDesiredNewMember(
  location: GroupLocation | undefined,
  memberId: MemberId,
  nodeId: number,
): boolean {
  if (location === undefined || nodeIdOf(memberId) !== nodeId) return false;
  // Initial voters are created from the topology, not by a message. A group that a split has created has none.
  const isInitial = incarnationOf(memberId) === 0 && location.group.birthNodeIds.length > 0;
  return !isInitial && desiredMemberIds(location.group).includes(memberId);
}

export function createDescriptor(
  { table, slot, group }: GroupLocation,
  memberId: MemberId,
  voters: readonly MemberId[],
): ReplicaDescriptor {
  const kind = groupFlags(table.mode === 'async', isByRange(table));
  return { groupId: group.groupId, tableId: table.tableId, slot, memberId, voters, ...kind };
}
