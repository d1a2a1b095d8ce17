/**
 * Helpers for Raft group membership. They return the members that the placement manager (PM) wants a group to
 * have, and compare them with the configuration that the group reports.
 *
 * A member is identified by a node id and an incarnation. A node that leaves a group and later rejoins gets a
 * new incarnation, so that Raft treats its new replica as a different member.
 */
import type { GroupInfo, GroupMember, Recovery, ReportedConfiguration } from './topology.js';

/**
 * The largest incarnation. A member's Raft id is `incarnation * 2^32 + nodeId`, which must remain a safe
 * integer.
 */
export const INCARNATION_MAX = 2 ** 21 - 1;

/**
 * Returns the members that PM wants the group to have. These are the initial voters (`birthNodeIds`) until
 * the membership is first changed.
 */
export function desiredMembers(group: GroupInfo): readonly GroupMember[] {
  return group.members ?? group.birthNodeIds.map((nodeId) => ({ nodeId, incarnation: 0 }));
}

export function desiredNodeIds(group: GroupInfo): readonly number[] {
  return group.members?.map(({ nodeId }) => nodeId) ?? group.birthNodeIds;
}

/**
 * Returns whether the group has exactly the desired members, all of them are voters, and no membership change
 * is in progress.
 */
export function matchesDesiredMembers(group: GroupInfo, configuration: ReportedConfiguration): boolean {
  const { voters, learners, joint } = configuration;
  if (joint || learners.length > 0) return false;
  const desired = desiredMembers(group);
  return desired.length === voters.length && desired.every((member) => hasMember(voters, member));
}

/** Returns whether an unsafe recovery has declared the member permanently lost. */
export function isAbandoned(recovery: Recovery | undefined, member: GroupMember): boolean {
  if (recovery === undefined) return false;
  const { givenUp, fence } = recovery;
  if (hasMember(givenUp, member)) return true;
  return fence !== undefined && member.incarnation < fence.incarnation && !hasMember(fence.spared, member);
}

export function hasMember(members: readonly GroupMember[], { nodeId, incarnation }: GroupMember): boolean {
  return members.some((member) => member.nodeId === nodeId && member.incarnation === incarnation);
}
