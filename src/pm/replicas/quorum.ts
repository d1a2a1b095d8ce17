/**
 * Whether a slot has a majority of its voters. Pure reads of what nodes report.
 *
 * PM only knows the desired members. The voters are in the group's log, and a group without a majority can't change them. So PM uses the
 * configuration that the leader reports, or else that of the copy with the highest applied index, or else the desired members.
 */

import { desiredMembers, hasMember } from '../../cluster/group-members.js';
import type {
  DamagedMember,
  GroupInfo,
  GroupMember,
  NodeInfo,
  ReplicaReport,
  ReportedConfiguration,
} from '../../cluster/topology.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import type { State } from '../model.js';
import type { LeaderView } from '../nodes/registry.js';
import { recoveryCommand } from './recovery-advice.js';

const NO_MEMBERS: ReportedConfiguration = { voters: [], learners: [], joint: false };

/** What nodes have reported, those that are down included. */
export interface CopiesView {
  isAlive(nodeId: number): boolean;
  leaderOf(groupId: number): LeaderView | undefined;
  replicaOf(nodeId: number, groupId: number): ReplicaReport | undefined;
  damageOf(nodeId: number, groupId: number): DamagedMember | undefined;
  /** Nodes that last reported a replica of the group. */
  holdersOf(groupId: number): readonly number[];
}

export interface Copy {
  readonly member: GroupMember;
  readonly report: ReplicaReport;
}

export interface Quorum {
  /** The group's voters; while they are being changed, the old and the new ones. */
  readonly voters: readonly GroupMember[];
  /** The voters that can vote now. */
  readonly living: readonly GroupMember[];
  readonly hasMajority: boolean;
}

export function quorumOf(group: GroupInfo, view: CopiesView): Quorum {
  const { recovery } = group;
  // Only the survivor leaves given-up members out of its quorum: for all other copies they are voters that are down.
  const goesOnAlone = recovery !== undefined && canBeCountedOn(group, recovery.survivor.nodeId, view);
  const isThere = (member: GroupMember): boolean =>
    !isGivenUp(group, member) && canBeCountedOn(group, member.nodeId, view);
  const setsOf = ({ voters, votersOutgoing = [] }: ReportedConfiguration): readonly GroupMember[][] =>
    [voters, votersOutgoing].map((set) => set.filter((member) => !goesOnAlone || !isGivenUp(group, member)));
  const hasMajorityIn = (configuration: ReportedConfiguration): boolean =>
    setsOf(configuration).every((set) => set.length === 0 || set.filter(isThere).length * 2 > set.length);
  const newest = configurationOf(group, view);
  // Copies vote by the configuration that they have applied. A lost leader may have been the only one that had applied the newest.
  const living = configurationOf(group, view, (nodeId) => canBeCountedOn(group, nodeId, view));
  const all = setsOf(newest)
    .flat()
    .filter((member, at, some) => some.findIndex((one) => isSame(one, member)) === at);
  const hasMajority = hasMajorityIn(newest) && hasMajorityIn(living);
  return { voters: all, living: all.filter(isThere), hasMajority };
}

/** All copies of the group that nodes have reported, except those that were given up. */
export function copiesOf(group: GroupInfo, view: CopiesView): readonly Copy[] {
  // Followers of earlier versions don't report which members they are.
  const newest = everyMember(configurationOf(group, view));
  return reportsOf(group, view).flatMap(([nodeId, report]): readonly Copy[] => {
    const members = report.configuration === undefined ? newest : everyMember(report.configuration);
    const member = members.find((one) => one.nodeId === nodeId);
    return member === undefined || isGivenUp(group, member) ? [] : [{ member, report }];
  });
}

/** The living, undamaged copies that the slot could be recovered from. A write that none of them has is lost. */
export function copiesLeft(group: GroupInfo, view: CopiesView): readonly Copy[] {
  const { voters } = quorumOf(group, view);
  // An empty learner had not caught up yet, and is left out. An empty voter counts: the group may never have had an entry.
  return copiesOf(group, view).filter(
    ({ member, report }) =>
      canBeCountedOn(group, member.nodeId, view) && (report.lastIndex > 0 || hasMember(voters, member)),
  );
}

/** Whether the group has lost its majority, but not all of its copies. */
export function isRecoverable(group: GroupInfo, view: CopiesView): boolean {
  return !quorumOf(group, view).hasMajority && copiesLeft(group, view).length > 0;
}

export function everyMember(configuration: ReportedConfiguration): readonly GroupMember[] {
  const { voters, votersOutgoing = [], learners } = configuration;
  return [...voters, ...votersOutgoing, ...learners];
}

function canBeCountedOn({ groupId }: GroupInfo, nodeId: number, view: CopiesView): boolean {
  return view.isAlive(nodeId) && view.damageOf(nodeId, groupId) === undefined;
}

/**
 * Refuses to move, replace or remove copies while a slot has lost its majority: it could not change its members, and its last copy may be on the node
 * in question. A slot without any copy has nothing left to lose. `isMeant` picks the slots that matter.
 */
export function refuseWithoutMajority(
  { tables, nodes }: State,
  view: CopiesView,
  isMeant: (group: GroupInfo) => boolean = () => true,
): void {
  for (const { name, groups } of tables) {
    const slot = groups.findIndex((group) => isMeant(group) && isRecoverable(group, view));
    if (slot < 0) continue;
    const { voters, living } = quorumOf(groups[slot]!, view);
    const away = voters.filter((voter) => !living.includes(voter));
    const why = `slot ${slot} of ${name} has no majority, ${living.length} of ${voters.length} copies`;
    const help = `start ${namesOf(away, nodes)} again, or if that is lost for good: ${recoveryCommand(name, nodes, view)}`;
    throw new PmError('FAILED_PRECONDITION', `${why}: ${help}`);
  }
}

export function namesOf(members: readonly GroupMember[], nodes: readonly NodeInfo[]): string {
  const named = members.map(({ nodeId }) => nodes.find((node) => node.nodeId === nodeId)?.name ?? 'a node');
  return [...named.slice(0, -2), named.slice(-2).join(' or ')].join(', ');
}

function configurationOf(
  group: GroupInfo,
  view: CopiesView,
  counts: (nodeId: number) => boolean = () => true,
): ReportedConfiguration {
  const led = view.leaderOf(group.groupId)?.report.configuration;
  if (led !== undefined) return led;
  let newest: ReplicaReport | undefined;
  for (const [nodeId, report] of reportsOf(group, view)) {
    if (!counts(nodeId)) continue;
    const self = everyMember(report.configuration ?? NO_MEMBERS).find((one) => one.nodeId === nodeId);
    if (self === undefined || isGivenUp(group, self)) continue;
    if (report.appliedIndex >= (newest?.appliedIndex ?? 0)) newest = report;
  }
  const reported = newest?.configuration;
  if (reported !== undefined && reported.voters.length > 0) return reported;
  return { ...NO_MEMBERS, voters: desiredMembers(group) };
}

function reportsOf({ groupId }: GroupInfo, view: CopiesView): readonly (readonly [number, ReplicaReport])[] {
  return view.holdersOf(groupId).map((nodeId) => {
    const report = view.replicaOf(nodeId, groupId);
    invariant(report !== undefined, 'a holder of a group has reported no replica', { nodeId, groupId });
    return [nodeId, report] as const;
  });
}

function isGivenUp({ recovery }: GroupInfo, member: GroupMember): boolean {
  return recovery !== undefined && hasMember(recovery.givenUp, member);
}

function isSame(one: GroupMember, other: GroupMember): boolean {
  return one.nodeId === other.nodeId && one.incarnation === other.incarnation;
}
