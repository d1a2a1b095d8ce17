/**
 * `talus slot recover`, for a slot that has lost its majority for good: one copy (the survivor) becomes its only voter. `recoveryOf` decides which,
 * and says what is lost with the others; the decision is saved in the metadata.
 *
 * Raft can't tell nodes that are lost from nodes that can't be reached, so an operator has to decide. The remaining copy with the most up-to-date
 * log, by Raft's rule, is the survivor; its node acts when it gets the topology (node/replicas/unsafe-recovery.ts). The lost members are *given up*: nodes
 * ignore their messages from then on. The slot's other living nodes stay desired, but as new members, which the survivor fills; their old copies are
 * removed later. The slot gets further copies as machines join (up-replicate.ts).
 */

import { FIRST_LEVEL, RECOVERY_LEVEL } from '../../cluster/features.js';
import { desiredNodeIds, hasMember } from '../../cluster/group-members.js';
import type { GroupInfo, GroupMember } from '../../cluster/topology.js';
import { type Env, pause } from '../../runtime/env.js';
import { invariant } from '../../util/assert.js';
import { maxOf } from '../../util/lists.js';
import type { Catalog } from '../catalog.js';
import { PmError } from '../errors.js';
import { type Change, type State, slotNamed, tableNamed } from '../model.js';
import type { NewestMetadata } from '../stale-metadata-guard.js';
import { withMembers } from '../tables.js';
import { type CopiesView, type Copy, copiesLeft, everyMember, quorumOf } from './quorum.js';

/** A leader that has lost its majority steps down within this time. One that still leads then has a majority that PM can't see. */
const GIVES_UP_MS = 10_000;
const POLL_MS = 100;

export class SlotRecovery {
  constructor(
    private readonly env: Env,
    private readonly catalog: Catalog,
    private readonly view: CopiesView,
    private readonly metadata: Pick<NewestMetadata, 'check'>,
  ) {}

  /** With `dryRun` it only returns what would be done, and what may be lost. */
  async recover(table: string, slot: number, dryRun: boolean): Promise<Recovered> {
    // Until all nodes have reported, the best copy isn't known.
    await this.metadata.check();
    await this.untilLeaderGivesUp(table, slot);
    let recovered = recoveryOf(this.catalog.reached(), table, slot, this.view);
    if (dryRun) return recovered;
    await this.catalog.commit((state) => {
      recovered = recoveryOf(state, table, slot, this.view);
      return recovered.change;
    });
    this.env.log.warn('a slot goes on without its majority, as asked', { table, slot, what: recovered.text });
    return recovered;
  }

  private async untilLeaderGivesUp(table: string, slot: number): Promise<void> {
    const deadlineMs = this.env.monotonicMs() + GIVES_UP_MS;
    const isInDoubt = (): boolean => {
      const group = slotNamed(this.catalog.reached(), table, slot);
      return this.view.leaderOf(group.groupId) !== undefined && !quorumOf(group, this.view).hasMajority;
    };
    while (isInDoubt() && this.env.monotonicMs() < deadlineMs) await pause(this.env, POLL_MS);
  }
}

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

/** The remaining copy with the newest last log entry, by term and then by index. Among equals a voter's copy wins. */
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
