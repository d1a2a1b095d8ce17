/**
 * The compact encoding of a Raft group inside its table's metadata record. A table may have thousands of
 * groups, so each is stored as a JSON array of numbers, called a row, instead of as an object.
 *
 * A member is a node id and an incarnation, a number that distinguishes successive replicas of the group on
 * the same node. The initial voters (`birthNodeIds`) all have incarnation 0. A row has one of three forms:
 *
 * - Membership unchanged since creation: `[groupId, node, node, ...]`, which lists the initial voters.
 * - Membership changed: `[[groupId, node, node, ...], nextIncarnation, node, incarnation, ...]`, which adds
 *   the next incarnation to assign and the desired members.
 * - After unsafe recovery from a loss of quorum: the second form with one more element, `[node, incarnation,
 *   ...]`, which lists the survivor and then the abandoned members (`givenUp`). If the recovery has a fence, that
 *   list ends with a nested one, `[incarnation, groupId, node, incarnation, ...]`: the fence and the members that
 *   it spares.
 *
 * Older versions wrote only the first form.
 */

import type { GroupInfo, GroupMember, Recovery } from '../cluster/topology.js';
import { invariant } from '../util/assert.js';

type ChangedRow = readonly [initial: readonly number[], ...desired: number[]];
type RecoveryRow = readonly number[] | readonly [...members: number[], fence: readonly number[]];
type RecoveredRow = readonly [initial: readonly number[], ...desired: number[], recovery: RecoveryRow];
export type GroupRow = readonly number[] | ChangedRow | RecoveredRow;

export function encodeGroupRow(group: GroupInfo): GroupRow {
  const { groupId, birthNodeIds, members, nextIncarnation, recovery } = group;
  const initial = [groupId, ...birthNodeIds];
  if (members === undefined) return initial;
  const changed: ChangedRow = [initial, nextIncarnation ?? 1, ...encodeMembers(members)];
  return recovery === undefined ? changed : [...changed, encodeRecovery(recovery)];
}

export function decodeGroupRow(row: GroupRow): GroupInfo {
  if (!isChanged(row)) return decodeInitialGroup(row);
  const last = row.at(-1)!;
  const recovery = typeof last === 'object' ? decodeRecovery(last) : undefined;
  const [initial, nextIncarnation, ...desired] = (recovery ? row.slice(0, -1) : row) as ChangedRow;
  const members = decodeMembers(desired);
  return {
    ...decodeInitialGroup(initial),
    members,
    nextIncarnation: nextIncarnation!,
    ...(recovery && { recovery }),
  };
}

function isChanged(row: GroupRow): row is ChangedRow | RecoveredRow {
  return typeof row[0] === 'object';
}

function encodeRecovery({ survivor, givenUp, fence }: Recovery): RecoveryRow {
  const members = encodeMembers([survivor, ...givenUp]);
  return fence === undefined
    ? members
    : [...members, [fence.incarnation, fence.groupId, ...encodeMembers(fence.spared)]];
}

function decodeRecovery(row: RecoveryRow): Recovery {
  const last = row.at(-1);
  if (typeof last === 'object') {
    const fence = { incarnation: last[0]!, groupId: last[1]!, spared: decodeMembers(last.slice(2)) };
    return { ...decodeRecovery(row.slice(0, -1) as number[]), fence };
  }
  const [survivor, ...givenUp] = decodeMembers(row as readonly number[]);
  return { survivor: survivor!, givenUp };
}

function encodeMembers(members: readonly GroupMember[]): readonly number[] {
  return members.flatMap(({ nodeId, incarnation }) => [nodeId, incarnation]);
}

function decodeMembers(numbers: readonly number[]): readonly GroupMember[] {
  invariant(
    numbers.length > 0 && numbers.length % 2 === 0,
    'members must be encoded as pairs of node id and incarnation',
    { numbers },
  );
  return Array.from({ length: numbers.length / 2 }, (_, at) => ({
    nodeId: numbers[2 * at]!,
    incarnation: numbers[2 * at + 1]!,
  }));
}

function decodeInitialGroup([groupId, ...birthNodeIds]: readonly number[]): GroupInfo {
  return { groupId: groupId!, birthNodeIds };
}
