/**
 * Helpers for the members of a Raft group. A node has two views of them: the *desired* members, which the
 * placement manager publishes in the topology as the goal, and the members in the local replica's Raft
 * configuration. They differ while a membership change is pending.
 *
 * A member id combines a node id with an incarnation, which is 0 for a group's initial voters and
 * distinguishes later members on the same node.
 */

import { latestAtEachAddress } from '../../cluster/addresses.js';
import { desiredMembers, desiredNodeIds } from '../../cluster/group-members.js';
import type { GroupInfo, GroupMember, NodeInfo, ReportedConfiguration } from '../../cluster/topology.js';
import type { Configuration, MemberId } from '../../raft/message.js';
import type { PeerAddress } from '../../rpc/transport/transport.js';
import { incarnationOf, nodeIdOf, toMemberId } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';

export function desiredMemberIds(group: GroupInfo): readonly MemberId[] {
  return desiredMembers(group).map(({ nodeId, incarnation }) => toMemberId(nodeId, incarnation));
}

/**
 * Returns whether the node has a desired replica of the group, or is due to create one as an initial voter. A
 * member that was added later counts only once it exists.
 */
export function hasDesiredReplica(group: GroupInfo, nodeId: number, slot: NodeSlot | undefined): boolean {
  return desiredMemberIds(group).includes(slot?.descriptor.memberId ?? toMemberId(nodeId, 0));
}

/**
 * Returns the sorted ids of the nodes that have a replica of the group or are about to get one, and may
 * therefore know its leader.
 */
export function memberNodeIds(
  group: GroupInfo | undefined,
  configuration: Configuration | undefined,
): readonly number[] {
  const nodes = new Set(group === undefined ? [] : desiredNodeIds(group));
  for (const member of configuration === undefined ? [] : allMembers(configuration))
    nodes.add(nodeIdOf(member));
  return [...nodes].sort((a, b) => a - b);
}

/** Returns the addresses of the peers that a node connects to. */
export function peerAddresses(nodes: readonly NodeInfo[], self: number): readonly PeerAddress[] {
  return latestAtEachAddress(nodes)
    .filter(({ nodeId }) => nodeId !== self)
    .map(({ nodeId, host, peerPort, boot }) => ({ nodeId, host, port: peerPort, ...(boot && { boot }) }));
}

export function toReportedConfiguration(configuration: Configuration): ReportedConfiguration {
  const { voters, votersOutgoing, learners } = configuration;
  return {
    voters: voters.map(toGroupMember),
    learners: learners.map(toGroupMember),
    joint: votersOutgoing.length > 0,
    ...(votersOutgoing.length > 0 && { votersOutgoing: votersOutgoing.map(toGroupMember) }),
  };
}

/**
 * Starts a transfer of the slot's leadership, unless one is already in progress or no other voter is
 * reachable.
 */
export function startLeadershipTransfer(
  slot: NodeSlot,
  desired: readonly MemberId[] | undefined,
  isReachable: (nodeId: number) => boolean,
): void {
  if (slot.status.transferringTo !== 0) return;
  const nodeId = chooseSuccessor(slot, desired, isReachable);
  if (nodeId !== undefined) slot.transferLeadershipTo(nodeId);
}

/**
 * Returns a reachable node to transfer the leadership to, if there is one. Desired voters are preferred. The
 * slot number selects among them, to spread the load.
 */
function chooseSuccessor(
  { descriptor, status }: NodeSlot,
  desired: readonly MemberId[] | undefined,
  isReachable: (nodeId: number) => boolean,
): number | undefined {
  const others = status.configuration.voters.filter(
    (member) => member !== descriptor.memberId && isReachable(nodeIdOf(member)),
  );
  const desiredOthers = others.filter((member) => desired?.includes(member) !== false);
  const candidates = desiredOthers.length > 0 ? desiredOthers : others;
  const member = candidates[descriptor.slot % Math.max(1, candidates.length)];
  return member === undefined ? undefined : nodeIdOf(member);
}

export function allMembers(configuration: Configuration): readonly MemberId[] {
  const { voters, votersOutgoing, learners } = configuration;
  return [...voters, ...votersOutgoing, ...learners];
}

export function toGroupMember(member: MemberId): GroupMember {
  return { nodeId: nodeIdOf(member), incarnation: incarnationOf(member) };
}
