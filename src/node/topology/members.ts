/** A group's members as this node knows them: those that the newest topology desires, and those in the local replica's configuration. Pure. */

import { latestAtEachAddress } from '../../cluster/addresses.js';
import { desiredMembers, desiredNodeIds } from '../../cluster/group-members.js';
import type { GroupInfo, GroupMember, NodeInfo, ReportedConfiguration } from '../../cluster/topology.js';
import type { Configuration, MemberId } from '../../raft/message.js';
import type { PeerAddress } from '../../rpc/transport/transport.js';
import { incarnationOf, memberOf, nodeOf } from '../../slot/model/replica-descriptor.js';
import type { NodeSlot } from '../node-slot.js';

export function desiredOf(group: GroupInfo): readonly MemberId[] {
  return desiredMembers(group).map(({ nodeId, incarnation }) => memberOf(nodeId, incarnation));
}

/** Whether the node has a desired replica of the group, or is to have one as an initial voter. A member added later counts only once it exists. */
export function isHeld(group: GroupInfo, nodeId: number, slot: NodeSlot | undefined): boolean {
  return desiredOf(group).includes(slot?.descriptor.memberId ?? memberOf(nodeId, 0));
}

/** The nodes that have a replica of the group or are about to, and so may know its leader. Sorted. */
export function nodesOf(
  group: GroupInfo | undefined,
  configuration: Configuration | undefined,
): readonly number[] {
  const nodes = new Set(group === undefined ? [] : desiredNodeIds(group));
  for (const member of configuration === undefined ? [] : everyMember(configuration))
    nodes.add(nodeOf(member));
  return [...nodes].sort((a, b) => a - b);
}

/** The peers that a node connects to, with their addresses. */
export function peersOf(nodes: readonly NodeInfo[], self: number): readonly PeerAddress[] {
  return latestAtEachAddress(nodes)
    .filter(({ nodeId }) => nodeId !== self)
    .map(({ nodeId, host, peerPort, boot }) => ({ nodeId, host, port: peerPort, ...(boot && { boot }) }));
}

export function reportedConfiguration(configuration: Configuration): ReportedConfiguration {
  const { voters, votersOutgoing, learners } = configuration;
  return {
    voters: voters.map(groupMember),
    learners: learners.map(groupMember),
    joint: votersOutgoing.length > 0,
    ...(votersOutgoing.length > 0 && { votersOutgoing: votersOutgoing.map(groupMember) }),
  };
}

/** Starts a transfer of the slot's leadership, unless one is under way or no other voter can be reached. */
export function handOver(
  slot: NodeSlot,
  desired: readonly MemberId[] | undefined,
  isReachable: (nodeId: number) => boolean,
): void {
  if (slot.status.transferringTo !== 0) return;
  const nodeId = successorOf(slot, desired, isReachable);
  if (nodeId !== undefined) slot.transferTo(nodeId);
}

/** The next leader's node, if one can be reached. Desired voters are preferred; the slot's number picks among them, to spread the load. */
function successorOf(
  { descriptor, status }: NodeSlot,
  desired: readonly MemberId[] | undefined,
  isReachable: (nodeId: number) => boolean,
): number | undefined {
  const others = status.configuration.voters.filter(
    (member) => member !== descriptor.memberId && isReachable(nodeOf(member)),
  );
  const desiredOthers = others.filter((member) => desired?.includes(member) !== false);
  const choice = desiredOthers.length > 0 ? desiredOthers : others;
  const member = choice[descriptor.slot % Math.max(1, choice.length)];
  return member === undefined ? undefined : nodeOf(member);
}

export function everyMember(configuration: Configuration): readonly MemberId[] {
  const { voters, votersOutgoing, learners } = configuration;
  return [...voters, ...votersOutgoing, ...learners];
}

function groupMember(member: MemberId): GroupMember {
  return { nodeId: nodeOf(member), incarnation: incarnationOf(member) };
}
