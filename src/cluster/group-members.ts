/**
 * A group's desired members, and whether what its leader has applied is what is desired. Pure.
 */
import type { GroupInfo, GroupMember, ReportedConfiguration } from './topology.js';

/** A member's id is `incarnation * 2^32 + nodeId` and must stay a safe integer. */
export const INCARNATION_MAX = 2 ** 21 - 1;

export function desiredMembers(group: GroupInfo): readonly GroupMember[] {
  return group.members ?? group.birthNodeIds.map((nodeId) => ({ nodeId, incarnation: 0 }));
}

export function desiredNodeIds(group: GroupInfo): readonly number[] {
  return group.members?.map(({ nodeId }) => nodeId) ?? group.birthNodeIds;
}

/** Whether the group has exactly the desired members, all of them voters, and no change of members under way. */
export function matchesDesiredMembers(group: GroupInfo, configuration: ReportedConfiguration): boolean {
  const { voters, learners, joint } = configuration;
  if (joint || learners.length > 0) return false;
  const desired = desiredMembers(group);
  return desired.length === voters.length && desired.every((member) => hasMember(voters, member));
}

export function hasMember(members: readonly GroupMember[], { nodeId, incarnation }: GroupMember): boolean {
  return members.some((member) => member.nodeId === nodeId && member.incarnation === incarnation);
}
