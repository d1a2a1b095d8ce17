/**
 * Whether a slot has a majority of its voters. Pure reads of what nodes report.
 *
 * PM only knows the desired members. The voters are in the group's log, and a group without a majority can't change them. So PM uses the
 * configuration that the leader reports, or else that of the copy with the highest applied index, or else the desired members.
 */

import { desiredMembers, hasMember } from '../../cluster/group-members.js';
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

/** What nodes have reported, those that are down included. */
export interface ReplicasView {
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
  replicaOf(nodeId: number, groupId: number): ReplicaReport | undefined;
  getCorruption(nodeId: number, groupId: number): CorruptMember | undefined;
  /** Nodes that last reported a replica of the group. */
  nodesWithReplica(groupId: number): readonly number[];
}

export interface ReportedReplica {
  readonly member: GroupMember;
  readonly report: ReplicaReport;
}

export interface QuorumStatus {
  /** The group's voters; while they are being changed, the old and the new ones. */
  readonly voters: readonly GroupMember[];
  /** The voters that can vote now. */
  readonly liveVoters: readonly GroupMember[];
  readonly hasMajority: boolean;
}

export function quorumStatus(group: GroupInfo, view: ReplicasView): QuorumStatus {
  const { recovery } = group;
  // Only the survivor leaves given-up members out of its quorum: for all other copies they are voters that are down.
  const isForcedSingleVoter =
    recovery !== undefined && hasUsableReplica(group, recovery.survivor.nodeId, view);
  const canVote = (member: GroupMember): boolean =>
    !isAbandoned(group, member) && hasUsableReplica(group, member.nodeId, view);
  const voterSets = ({ voters, votersOutgoing = [] }: ReportedConfiguration): readonly GroupMember[][] =>
    [voters, votersOutgoing].map((set) =>
      set.filter((member) => !isForcedSingleVoter || !isAbandoned(group, member)),
    );
  const hasMajorityIn = (configuration: ReportedConfiguration): boolean =>
    voterSets(configuration).every((set) => set.length === 0 || set.filter(canVote).length * 2 > set.length);
  const newest = latestConfiguration(group, view);
  // Copies vote by the configuration that they have applied. A lost leader may have been the only one that had applied the newest.
  const liveConfiguration = latestConfiguration(group, view, (nodeId) =>
    hasUsableReplica(group, nodeId, view),
  );
  const all = voterSets(newest)
    .flat()
    .filter((member, at, list) => list.findIndex((candidate) => isSameMember(candidate, member)) === at);
  const hasMajority = hasMajorityIn(newest) && hasMajorityIn(liveConfiguration);
  return { voters: all, liveVoters: all.filter(canVote), hasMajority };
}

/** All copies of the group that nodes have reported, except those that were given up. */
export function reportedReplicas(group: GroupInfo, view: ReplicasView): readonly ReportedReplica[] {
  // Followers of earlier versions don't report which members they are.
  const newest = allMembers(latestConfiguration(group, view));
  return replicaReports(group, view).flatMap(([nodeId, report]): readonly ReportedReplica[] => {
    const members = report.configuration === undefined ? newest : allMembers(report.configuration);
    const member = members.find((candidate) => candidate.nodeId === nodeId);
    return member === undefined || isAbandoned(group, member) ? [] : [{ member, report }];
  });
}

/** The living, undamaged copies that the slot could be recovered from. A write that none of them has is lost. */
export function survivingReplicas(group: GroupInfo, view: ReplicasView): readonly ReportedReplica[] {
  const { voters } = quorumStatus(group, view);
  // An empty learner had not caught up yet, and is left out. An empty voter counts: the group may never have had an entry.
  return reportedReplicas(group, view).filter(
    ({ member, report }) =>
      hasUsableReplica(group, member.nodeId, view) && (report.lastIndex > 0 || hasMember(voters, member)),
  );
}

/** Whether the group has lost its majority, but not all of its copies. */
export function isRecoverable(group: GroupInfo, view: ReplicasView): boolean {
  return !quorumStatus(group, view).hasMajority && survivingReplicas(group, view).length > 0;
}

export function allMembers(configuration: ReportedConfiguration): readonly GroupMember[] {
  const { voters, votersOutgoing = [], learners } = configuration;
  return [...voters, ...votersOutgoing, ...learners];
}

function hasUsableReplica({ groupId }: GroupInfo, nodeId: number, view: ReplicasView): boolean {
  return view.isAlive(nodeId) && view.getCorruption(nodeId, groupId) === undefined;
}

/**
 * Refuses to move, replace or remove copies while a slot has lost its majority: it could not change its members, and its last copy may be on the node
 * in question. A slot without any copy has nothing left to lose. `isAffected` picks the slots that matter.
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
    const unavailable = voters.filter((voter) => !liveVoters.includes(voter));
    const reason = `slot ${slot} of table ${name} has lost quorum (${liveVoters.length} of ${plural(voters.length, 'replica')} available)`;
    const help = `restart ${formatNodeNames(unavailable, nodes)}; if that is impossible, ${recoveryAdvice(name, nodes, view)}`;
    throw new PmError('FAILED_PRECONDITION', `${reason}: ${help}`);
  }
}

export function formatNodeNames(members: readonly GroupMember[], nodes: readonly NodeInfo[]): string {
  const names = members.map(
    ({ nodeId }) => nodes.find((node) => node.nodeId === nodeId)?.name ?? 'an unknown node',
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
    if (self === undefined || isAbandoned(group, self)) continue;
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

function isAbandoned({ recovery }: GroupInfo, member: GroupMember): boolean {
  return recovery !== undefined && hasMember(recovery.givenUp, member);
}

function isSameMember(a: GroupMember, b: GroupMember): boolean {
  return a.nodeId === b.nodeId && a.incarnation === b.incarnation;
}
