/**
 * Recovery of a slot that has lost its majority for good: which copy (the survivor) becomes its only voter, and what is lost with the others. Pure.
 *
 * Raft can't tell nodes that are lost from nodes that can't be reached, so an operator has to decide. The remaining copy with the most up-to-date
 * log, by Raft's rule, is the survivor; its node acts when it gets the topology (node/replicas/survivors.ts). The lost copies no longer count. Those
 * that are alive stay desired, under new incarnations, and the slot gets further copies as machines join (copy-growth.ts).
 */

import { invariant } from '../assert.js';
import { FIRST_LEVEL, RECOVERY_LEVEL } from '../cluster/features.js';
import { desiredNodeIds, hasMember } from '../cluster/group-members.js';
import type { GroupInfo, GroupMember } from '../cluster/topology.js';
import { maxOf } from '../lists.js';
import { PmError } from './errors.js';
import { type Change, type State, tableNamed } from './model.js';
import { type CopiesView, type Copy, copiesLeft, everyMember, quorumOf } from './quorum.js';
import { slotNamed } from './slot-named.js';
import { withMembers } from './tables.js';

export interface Recovered {
  readonly change: Change;
  readonly survivorNodeId: number;
  /** Says to the operator which copy survives and what may be lost. */
  readonly text: string;
}

/** Plans the recovery. Throws if the slot can still recover by itself, or if no copy is left. */
export function recoveryOf(state: State, tableName: string, slot: number, view: CopiesView): Recovered {
  const group = slotNamed(state, tableName, slot);
  const where = `slot ${slot} of ${tableName}`;
  const refuse = (why: string): never => {
    throw new PmError('FAILED_PRECONDITION', `${where} ${why}`);
  };
  const { voters, living, hasMajority } = quorumOf(group, view);
  const leader = view.leaderOf(group.groupId);
  if (leader !== undefined && hasMajority) refuse('has a leader: nothing is to be recovered');
  if (leader !== undefined) refuse(`is still led by ${named(state, leader.nodeId)}: it reaches a majority`);
  if (hasMajority)
    refuse(`has a majority, ${living.length} of ${voters.length} copies: they elect a leader by themselves`);
  refuseOlderNodes(state, view);
  const survivor = freshest(group, voters, view);
  if (survivor === undefined) return refuse('has no copy left on a node that lives');
  const { nodeId } = survivor.member;
  const others = desiredNodeIds(group).filter((id) => id !== nodeId && view.isAlive(id));
  const givenUp = givenUpWith(group, survivor, voters, view);
  invariant(!hasMember(givenUp, survivor.member), 'the last good copy of a slot is to be given up', {
    groupId: group.groupId,
    survivor: survivor.member,
    givenUp,
  });
  const alone = { ...group, members: [survivor.member], nextIncarnation: group.nextIncarnation ?? 1 };
  const after = {
    ...withMembers(alone, [nodeId, ...others]),
    recovery: { survivor: survivor.member, givenUp },
  };
  const table = tableNamed(state, tableName)!;
  const groups = table.groups.map((one) => (one === group ? after : one));
  const text = `${where}: ${named(state, nodeId)} goes on alone; ${lossText(survivor, state, group, view)}`;
  return { change: { putTable: { ...table, groups } }, survivorNodeId: nodeId, text };
}

/** The remaining copy whose last log entry is the newest: it has the highest term and, within that, the highest index. Among equals a voter's copy wins. */
function freshest(group: GroupInfo, voters: readonly GroupMember[], view: CopiesView): Copy | undefined {
  const isVoter = ({ member }: Copy): boolean => hasMember(voters, member);
  const order = (one: Copy, other: Copy): number =>
    (other.report.lastTerm ?? 0) - (one.report.lastTerm ?? 0) ||
    other.report.lastIndex - one.report.lastIndex ||
    Number(isVoter(other)) - Number(isVoter(one)) ||
    one.member.nodeId - other.member.nodeId;
  return [...copiesLeft(group, view)].sort(order)[0];
}

/**
 * The members to give up: the lost voters, and the lost members in the survivor's own configuration. Other living copies are not given up, so that
 * one of them can take over if the survivor is lost before it leads. The group removes them once it has proved that it works without them.
 */
function givenUpWith(
  group: GroupInfo,
  { report }: Copy,
  voters: readonly GroupMember[],
  view: CopiesView,
): readonly GroupMember[] {
  const givenUp = [...(group.recovery?.givenUp ?? [])];
  const left = copiesLeft(group, view).map(({ member }) => member);
  const reported = report.configuration === undefined ? [] : everyMember(report.configuration);
  for (const member of [...voters, ...reported])
    if (!hasMember([...left, ...givenUp], member)) givenUp.push(member);
  return givenUp;
}

/** Nodes of earlier versions can't read the log entry that makes the survivor the only voter. */
function refuseOlderNodes(state: State, view: CopiesView): void {
  const older = state.nodes.find(
    ({ nodeId, featureLevel = FIRST_LEVEL }) => featureLevel < RECOVERY_LEVEL && view.isAlive(nodeId),
  );
  if (older === undefined) return;
  throw new PmError('FAILED_PRECONDITION', `${named(state, older.nodeId)} needs to be upgraded first`);
}

function lossText(survivor: Copy, state: State, group: GroupInfo, view: CopiesView): string {
  const { lastIndex } = survivor.report;
  const reports = state.nodes.map(({ nodeId }) => view.replicaOf(nodeId, group.groupId));
  const committed = maxOf(
    reports.map((report) => report?.commitIndex ?? 0),
    0,
  );
  if (committed > lastIndex)
    return `at least ${committed - lastIndex} log entries of acknowledged writes are lost with the others`;
  return 'writes that were acknowledged in the last second before the loss may be lost with the others';
}

function named(state: State, nodeId: number): string {
  return `node ${nodeId} (${state.nodes.find((node) => node.nodeId === nodeId)?.name ?? 'removed'})`;
}
