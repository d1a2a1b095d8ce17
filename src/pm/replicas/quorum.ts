/**
 * Determines from the nodes' reports whether a slot still has a quorum. The placement manager (PM) uses this
 * to report risks, to reject unsafe membership changes, and to plan unsafe recovery.
 *
 * PM's metadata contains only the desired members. The actual voters are recorded in the Raft group's log,
 * and a group without a quorum cannot change them. PM therefore uses the configuration that the leader
 * reports. Without a leader, it uses the configuration of the replica with the highest applied index, and as
 * a last resort the desired members.
 */

import { isDegraded } from '../../cluster/degraded.js';
import { desiredMembers, hasMember, isAbandoned } from '../../cluster/group-members.js';
import type {
  CorruptMember,
  GroupInfo,
  GroupMember,
  NodeInfo,
  ReplicaReport,
  ReportedConfiguration,
} from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { plural } from '../../util/plural.js';
import { PmError } from '../errors.js';
import type { State } from '../model.js';
import type { LeaderView } from '../nodes/registry.js';
import { recoveryAdvice } from './recovery-advice.js';

const NO_MEMBERS: ReportedConfiguration = { voters: [], learners: [], joint: false };

/** The last reported state of nodes and replicas, including the nodes that are now down. */
export interface ReplicasView {
  isAlive(nodeId: number): boolean;
  hasReportedInSession?(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
  replicaOf(nodeId: number, groupId: number): ReplicaReport | undefined;
  getCorruption(nodeId: number, groupId: number): CorruptMember | undefined;
  /** Returns the nodes whose last report included a replica of the group. */
  nodesWithReplica(groupId: number): readonly number[];
}

export interface ReportedReplica {
  readonly member: GroupMember;
  readonly report: ReplicaReport;
}

export interface QuorumStatus {
  /**
   * The group's voters. During a membership change, this includes both the outgoing and the incoming voters.
   */
  readonly voters: readonly GroupMember[];
  /** The voters that are currently able to vote. */
  readonly liveVoters: readonly GroupMember[];
  readonly hasMajority: boolean;
}

/**
 * Returns the group's voters and whether enough of them can vote. A majority is required both in the newest
 * reported configuration and in the newest one that a usable replica has applied. A joint configuration needs
 * a majority of its incoming and of its outgoing voters.
 */
export function quorumStatus(group: GroupInfo, view: ReplicasView): QuorumStatus {
  const { recovery } = group;
  // Unsafe recovery forces one member (the survivor) to become the only voter, and abandons the failed
  // members (`givenUp`). Only the survivor excludes the abandoned members from its quorum. All other replicas
  // still see them as voters that are down.
  const isForcedSingleVoter =
    recovery !== undefined && hasUsableReplica(group, recovery.survivor.nodeId, view);
  const canVote = (member: GroupMember): boolean =>
    !isAbandoned(group.recovery, member) &&
    hasUsableReplica(group, member.nodeId, view) &&
    !isLostBeforeRemoval(group, member, view);
  const voterSets = ({ voters, votersOutgoing = [] }: ReportedConfiguration): readonly GroupMember[][] =>
    [voters, votersOutgoing].map((set) =>
      set.filter((member) => !isForcedSingleVoter || !isAbandoned(group.recovery, member)),
    );
  const hasMajorityIn = (configuration: ReportedConfiguration): boolean =>
    voterSets(configuration).every((set) => set.length === 0 || set.filter(canVote).length * 2 > set.length);
  const newest = latestConfiguration(group, view);
  // Each replica votes according to the configuration that it has applied, and a failed leader may have been
  // the only one to apply the latest.
  const liveConfiguration = latestConfiguration(group, view, (nodeId) =>
    hasUsableReplica(group, nodeId, view),
  );
  const all = voterSets(newest)
    .flat()
    .filter((member, at, list) => list.findIndex((candidate) => isSameMember(candidate, member)) === at);
  const hasMajority = hasMajorityIn(newest) && hasMajorityIn(liveConfiguration);
  return { voters: all, liveVoters: all.filter(canVote), hasMajority };
}

/** Returns all replicas of the group that nodes have reported, except abandoned ones. */
export function reportedReplicas(group: GroupInfo, view: ReplicasView): readonly ReportedReplica[] {
  // If a report has no configuration, the member's identity is looked up in the latest one.
  const newest = allMembers(latestConfiguration(group, view));
  return replicaReports(group, view).flatMap(([nodeId, report]): readonly ReportedReplica[] => {
    const members = report.configuration === undefined ? newest : allMembers(report.configuration);
    const member = members.find((candidate) => candidate.nodeId === nodeId);
    return member === undefined || isAbandoned(group.recovery, member) ? [] : [{ member, report }];
  });
}

/**
 * Returns the live, uncorrupted replicas from which the slot could be recovered. Any write that none of them
 * has is lost.
 */
export function survivingReplicas(group: GroupInfo, view: ReplicasView): readonly ReportedReplica[] {
  const { voters } = quorumStatus(group, view);
  // A learner with an empty log has not caught up, and is excluded. A voter with an empty log is included,
  // because the group may never have had an entry.
  return reportedReplicas(group, view).filter(
    ({ member, report }) =>
      hasUsableReplica(group, member.nodeId, view) && (report.lastIndex > 0 || hasMember(voters, member)),
  );
}

/** Returns whether the group has lost quorum but still has a surviving replica. */
export function isRecoverable(group: GroupInfo, view: ReplicasView): boolean {
  return !quorumStatus(group, view).hasMajority && survivingReplicas(group, view).length > 0;
}

/**
 * Returns the voters that cannot vote, and the desired members that are down. The latter may have
 * become voters in a configuration that no live replica has seen.
 */
export function failedMembers(group: GroupInfo, view: ReplicasView): readonly GroupMember[] {
  const { voters, liveVoters } = quorumStatus(group, view);
  const down = desiredMembers(group).filter(
    (member) => !view.isAlive(member.nodeId) && !hasMember(voters, member),
  );
  return [...voters.filter((voter) => !liveVoters.includes(voter)), ...down];
}

export function allMembers(configuration: ReportedConfiguration): readonly GroupMember[] {
  const { voters, votersOutgoing = [], learners } = configuration;
  return [...voters, ...votersOutgoing, ...learners];
}

function hasUsableReplica({ groupId }: GroupInfo, nodeId: number, view: ReplicasView): boolean {
  const corruption = view.getCorruption(nodeId, groupId);
  return view.isAlive(nodeId) && (corruption === undefined || isDegraded(corruption.why));
}

/**
 * Returns whether a member that is being replaced or moved no longer runs. Nodes report corruption only for desired
 * members, but a quarantined member remains a voter until the group has committed its removal.
 */
export function isLostBeforeRemoval(group: GroupInfo, member: GroupMember, view: ReplicasView): boolean {
  return (
    view.replicaOf(member.nodeId, group.groupId) === undefined &&
    view.hasReportedInSession?.(member.nodeId) !== false &&
    !hasMember(desiredMembers(group), member)
  );
}

/**
 * Throws if any slot selected by `isAffected` has lost quorum but still has a surviving replica. Replicas
 * must not be moved, replaced or removed in that state, because the slot cannot change its membership and its
 * last replica may be on the node concerned. A slot without any surviving replica has nothing left to lose.
 */
export function rejectIfQuorumLost(
  { tables, nodes }: State,
  view: ReplicasView,
  isAffected: (group: GroupInfo) => boolean = () => true,
): void {
  for (const { name, groups } of tables) {
    const slot = groups.findIndex((group) => isAffected(group) && isRecoverable(group, view));
    if (slot < 0) continue;
    const { voters, liveVoters } = quorumStatus(groups[slot]!, view);
    const failed = failedMembers(groups[slot]!, view);
    const reason = `slot ${slot} of table ${name} has lost quorum (${liveVoters.length} of ${plural(voters.length, 'replica')} available)`;
    const help = `restart ${formatNodeNames(failed, nodes)}; if that is impossible, ${recoveryAdvice(name, nodes, view)}`;
    throw new PmError('FAILED_PRECONDITION', `${reason}: ${help}`);
  }
}

export function formatNodeNames(members: readonly GroupMember[], nodes: readonly NodeInfo[]): string {
  const names = [...new Set(members.map(({ nodeId }) => nodeId))].map(
    (nodeId) => nodes.find((node) => node.nodeId === nodeId)?.name ?? 'an unknown node',
  );
  return [...names.slice(0, -2), names.slice(-2).join(' or ')].join(', ');
}

function latestConfiguration(
  group: GroupInfo,
  view: ReplicasView,
  includeNode: (nodeId: number) => boolean = () => true,
): ReportedConfiguration {
  const leaderConfiguration = view.leaderOf(group.groupId)?.report.configuration;
  if (leaderConfiguration !== undefined) return leaderConfiguration;
  let newest: ReplicaReport | undefined;
  for (const [nodeId, report] of replicaReports(group, view)) {
    if (!includeNode(nodeId)) continue;
    const self = allMembers(report.configuration ?? NO_MEMBERS).find(
      (candidate) => candidate.nodeId === nodeId,
    );
    if (self === undefined || isAbandoned(group.recovery, self)) continue;
    if (report.appliedIndex >= (newest?.appliedIndex ?? 0)) newest = report;
  }
  const reported = newest?.configuration;
  if (reported !== undefined && reported.voters.length > 0) return reported;
  return { ...NO_MEMBERS, voters: desiredMembers(group) };
}

function replicaReports(
  { groupId }: GroupInfo,
  view: ReplicasView,
): readonly (readonly [number, ReplicaReport])[] {
  return view.nodesWithReplica(groupId).map((nodeId) => {
    const report = view.replicaOf(nodeId, groupId);
    invariant(report !== undefined, 'node is indexed as holding a replica that it has not reported', {
      nodeId,
      groupId,
    });
    return [nodeId, report] as const;
  });
}

function isSameMember(a: GroupMember, b: GroupMember): boolean {
  return a.nodeId === b.nodeId && a.incarnation === b.incarnation;
}
