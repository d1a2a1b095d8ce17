/**
 * Unsafe recovery (loss-of-quorum recovery), the placement manager's side of `talus slot recover`. For a slot
 * that has permanently lost quorum, one replica, the survivor, is forced to become the only voter.
 * `planUnsafeRecovery` chooses the survivor and estimates the data loss, and the decision is saved in the
 * metadata.
 *
 * Raft cannot distinguish failed nodes from unreachable ones, so an operator must request the recovery. The
 * survivor is the remaining replica with the most up-to-date log, by Raft's election rule. Its node acts when
 * it receives the new topology (`node/replicas/unsafe-recovery.ts`). The failed members are abandoned, and
 * nodes ignore their messages from then on.
 *
 * The slot's other live nodes remain desired, but as new members that are filled from the survivor. Their old
 * replicas are removed later. The slot gains further replicas as machines join
 * (`pm/replicas/up-replicate.ts`).
 */

import { desiredNodeIds, hasMember, isAbandoned } from '../../cluster/group-members.js';
import type { GroupInfo, GroupMember, TableInfo } from '../../cluster/topology.js';
import { type Env, pause } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { maxOf } from '../../util/lists.js';
import { plural } from '../../util/plural.js';
import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import { type Change, findTable, requireSlot, type State } from '../model.js';
import { reportsOtherRange } from '../slots/missed-changes.js';
import type { StaleMetadataGuard } from '../stale-metadata-guard.js';
import { withMembers } from '../tables.js';
import {
  allMembers,
  failedMembers,
  quorumStatus,
  type ReplicasView,
  type ReportedReplica,
  survivingReplicas,
} from './quorum.js';

/**
 * A leader that has lost quorum steps down within this time. If it is still the leader afterward, it has a
 * quorum that PM cannot see.
 */
const LEADER_STEP_DOWN_MS = 10_000;
const POLL_MS = 100;
const OUTDATED_RANGE_WARNING =
  'it has not applied a split or merge, so if SCAN still fails after the recovery, stop writing to the table, and restore an earlier backup of it under another name (talus restore --table --as)';

export class SlotRecovery {
  constructor(
    private readonly env: Env,
    private readonly catalog: Catalog,
    private readonly view: ReplicasView,
    private readonly metadataGuard: Pick<StaleMetadataGuard, 'check'>,
  ) {}

  /** Forces the recovery of a slot. With `dryRun`, only returns the plan and the possible data loss. */
  async recover(table: string, slot: number, dryRun: boolean): Promise<RecoveryPlan> {
    // The best replica cannot be chosen until all nodes have reported.
    await this.metadataGuard.check();
    await this.waitForLeaderStepDown(table, slot);
    let plan = planUnsafeRecovery(this.catalog.requireState(), table, slot, this.view);
    if (dryRun) return plan;
    await this.catalog.commit((state) => {
      plan = planUnsafeRecovery(state, table, slot, this.view);
      return plan.change;
    });
    this.env.log.warn('unsafe recovery: slot forced to a single voter', { table, slot, what: plan.text });
    return plan;
  }

  private async waitForLeaderStepDown(table: string, slot: number): Promise<void> {
    const deadlineMs = this.env.monotonicMs() + LEADER_STEP_DOWN_MS;
    const isInDoubt = (): boolean => {
      const group = requireSlot(this.catalog.requireState(), table, slot);
      return this.view.leaderOf(group.groupId) !== undefined && !quorumStatus(group, this.view).hasMajority;
    };
    while (isInDoubt() && this.env.monotonicMs() < deadlineMs) await pause(this.env, POLL_MS);
  }
}

export interface RecoveryPlan {
  readonly change: Change;
  readonly survivorNodeId: number;
  /** Describes for the operator which replica survives and what may be lost. */
  readonly text: string;
}

/** Plans the recovery. Throws if the slot can still recover on its own, or if no replica survives. */
export function planUnsafeRecovery(
  state: State,
  tableName: string,
  slot: number,
  view: ReplicasView,
): RecoveryPlan {
  const group = requireSlot(state, tableName, slot);
  const slotLabel = `slot ${slot} of table ${tableName}`;
  const reject = (reason: string): never => {
    throw new PmError('FAILED_PRECONDITION', `${slotLabel} ${reason}`);
  };
  const { voters, liveVoters, hasMajority } = quorumStatus(group, view);
  const leader = view.leaderOf(group.groupId);
  if (leader !== undefined && hasMajority) reject('has a leader and does not need recovery');
  if (leader !== undefined)
    reject(
      `does not need recovery: ${nodeLabel(state, leader.nodeId)} is still its leader, which means that a quorum is reachable`,
    );
  if (hasMajority)
    reject(
      `does not need recovery: it has a quorum (${liveVoters.length} of ${plural(voters.length, 'replica')} available) and will elect a leader automatically`,
    );
  const survivor = mostUpToDateReplica(group, voters, view);
  if (survivor === undefined) return reject('cannot be recovered: no live node has a usable replica');
  const { nodeId } = survivor.member;
  const others = desiredNodeIds(group).filter((id) => id !== nodeId && view.isAlive(id));
  const nextIncarnation = group.nextIncarnation ?? 1;
  const spared = survivingReplicas(group, view).map(({ member }) => member);
  const recovery = {
    survivor: survivor.member,
    givenUp: membersToAbandon(group, survivor, spared, voters, view),
    fence: { incarnation: nextIncarnation, groupId: state.cluster.nextGroupId, spared },
  };
  invariant(!isAbandoned(recovery, survivor.member), 'the surviving replica must not be abandoned', {
    groupId: group.groupId,
    recovery,
  });
  const singleMemberGroup = { ...group, members: [survivor.member], nextIncarnation };
  const after = { ...withMembers(singleMemberGroup, [nodeId, ...others]), recovery };
  const table = findTable(state, tableName)!;
  const groups = table.groups.map((existing) => (existing === group ? after : existing));
  const text = [
    `${slotLabel}: ${nodeLabel(state, nodeId)} becomes the only voter`,
    describeDataLoss(survivor, state, group, view),
    ...(reportsOtherRange(table, slot, survivor.report, view) ? [OUTDATED_RANGE_WARNING] : []),
    ...describeSplitConflicts(state, table, group, spared, view),
  ].join('; ');
  return { change: { putTable: { ...table, groups } }, survivorNodeId: nodeId, text };
}

/**
 * Returns the surviving replica with the most up-to-date log, comparing the last term and then the last
 * index. On a tie, a voter is preferred.
 */
function mostUpToDateReplica(
  group: GroupInfo,
  voters: readonly GroupMember[],
  view: ReplicasView,
): ReportedReplica | undefined {
  const isVoter = ({ member }: ReportedReplica): boolean => hasMember(voters, member);
  const compareLogs = (a: ReportedReplica, b: ReportedReplica): number =>
    (b.report.lastTerm ?? 0) - (a.report.lastTerm ?? 0) ||
    b.report.lastIndex - a.report.lastIndex ||
    Number(isVoter(b)) - Number(isVoter(a)) ||
    a.member.nodeId - b.member.nodeId;
  return [...survivingReplicas(group, view)].sort(compareLogs)[0];
}

/**
 * Returns the members to abandon: the failed voters and desired members, and the failed members in the
 * survivor's own configuration. Other live replicas are not abandoned, so that one of them can take over if the
 * survivor fails before it becomes the leader. The group removes them once it has proved that it works without them.
 */
function membersToAbandon(
  group: GroupInfo,
  { report }: ReportedReplica,
  spared: readonly GroupMember[],
  voters: readonly GroupMember[],
  view: ReplicasView,
): readonly GroupMember[] {
  const givenUp = [...(group.recovery?.givenUp ?? [])];
  const reported = report.configuration === undefined ? [] : allMembers(report.configuration);
  for (const member of [...voters, ...failedMembers(group, view), ...reported])
    if (!hasMember([...spared, ...givenUp], member)) givenUp.push(member);
  return givenUp;
}

function describeDataLoss(
  survivor: ReportedReplica,
  state: State,
  group: GroupInfo,
  view: ReplicasView,
): string {
  const { lastIndex } = survivor.report;
  const reports = state.nodes.map(({ nodeId }) => view.replicaOf(nodeId, group.groupId));
  const committed = maxOf(
    reports.map((report) => report?.commitIndex ?? 0),
    0,
  );
  if (committed > lastIndex)
    return `acknowledged writes in at least ${plural(committed - lastIndex, 'log entry', 'log entries')} exist only on the failed replicas and are lost`;
  // A PM that started after the failure does not know how far the survivor was behind.
  if (failedMembers(group, view).every(({ nodeId }) => view.replicaOf(nodeId, group.groupId) === undefined))
    return 'PM has no report from the failed replicas, so any number of acknowledged writes may be lost';
  return 'writes that were acknowledged in the last second before the failure may be lost';
}

/**
 * Warns about each live node that has applied a pending split but has no surviving replica of the original slot. If the
 * survivor never received that split, it creates another version of the new slot, which nodes cannot tell apart.
 */
function describeSplitConflicts(
  state: State,
  table: TableInfo,
  group: GroupInfo,
  surviving: readonly GroupMember[],
  view: ReplicasView,
): readonly string[] {
  const split = table.cuts?.find(({ groupId }) => groupId === group.groupId);
  const holders =
    split === undefined ? [] : view.nodesWithReplica(split.sisterId).filter((id) => view.isAlive(id));
  if (surviving.some(({ nodeId }) => holders.includes(nodeId))) return [];
  return holders.map(
    (nodeId) =>
      `${nodeLabel(state, nodeId)} has applied a split that the survivor may have missed, so stop that node before the recovery, or the replicas of the new slot may diverge`,
  );
}

function nodeLabel(state: State, nodeId: number): string {
  return `node ${nodeId} (${state.nodes.find((node) => node.nodeId === nodeId)?.name ?? 'removed'})`;
}
