/** Which members of groups may be created on this node, and with which role. */
import type { MemberId, Message } from '../../raft/message.js';
import {
  incarnationOf,
  kindOf,
  nodeOf,
  type ReplicaDescriptor,
} from '../../slot/model/replica-descriptor.js';
import { isByRange } from '../../slot/model/table-layout.js';
import { desiredOf } from '../topology/members.js';
import type { GroupPlace } from '../topology/topology-view.js';

/** Whether a leader sent the message. Only these create members; a candidate's request for a vote does so only in a group that a split creates. */
export function isFromLeader({ kind }: Message): boolean {
  return kind === 'append' || kind === 'heartbeat' || kind === 'snapshot';
}

export function isFromCandidate({ kind }: Message): boolean {
  return kind === 'preVote' || kind === 'vote';
}

/** Whether a leader's message may create the member. `place`: the group's place in the topology. */
export function isDesiredNewMember(
  place: GroupPlace | undefined,
  memberId: MemberId,
  nodeId: number,
): boolean {
  if (place === undefined || nodeOf(memberId) !== nodeId) return false;
  // Initial voters are created from the topology, not by a message. A group that a split has created has none.
  const isInitial = incarnationOf(memberId) === 0 && place.group.birthNodeIds.length > 0;
  return !isInitial && desiredOf(place.group).includes(memberId);
}

export function descriptorOf(
  { table, slot, group }: GroupPlace,
  memberId: MemberId,
  voters: readonly MemberId[],
): ReplicaDescriptor {
  const kind = kindOf(table.mode === 'async', isByRange(table));
  return { groupId: group.groupId, tableId: table.tableId, slot, memberId, voters, ...kind };
}
