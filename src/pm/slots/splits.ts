/**
 * Slot splits in the placement manager (PM): computes the metadata changes that start and complete the split
 * of a slot (shard).
 *
 * Each slot owns an interval of positions. In a hash-partitioned table, a key's position is its Redis hash
 * slot. In a range-partitioned table, it is the key itself, so that slots hold keys in sorted order. A split
 * moves the positions from `at` onward to a new slot.
 *
 * PM commits only the desired split (a `Cut` in `table.cuts`). The slot's leader performs the split when it
 * can, and the Raft group's log is the source of truth. PM learns that the split is complete when the new
 * slot's group (`sisterId`) reports a leader. The original slot keeps its number, and the new slot gets the
 * next unused number.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
import { desiredNodeIds } from '../../cluster/group-members.js';
import type { Cut, GroupMember, Position, TableInfo } from '../../cluster/topology.js';
import { HASH_SLOTS } from '../../slot/model/hash-slot.js';
import {
  comparePositions,
  formatInterval,
  formatPosition,
  isBefore,
  isWithin,
  SPLIT_KEY_BYTES_MAX,
} from '../../slot/model/position.js';
import {
  hashRangeOf,
  intervalOf,
  isByRange,
  slotOfGroup,
  tableAfterSplit,
} from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { type Change, findTable, requireSlot, type State } from '../model.js';
import { allMembers, isRecoverable, quorumStatus, type ReplicasView } from '../replicas/quorum.js';
import { withInheritedFence } from './inherited-fence.js';

/** The maximum number of concurrent splits per table. Each split briefly blocks the clients of its slot. */
export const CONCURRENT_SPLITS_MAX = 4;

/**
 * The reports of the slots' leaders. `cutAt` is the split key that a leader suggests in a range-partitioned
 * table.
 */
export interface LeadersView {
  leaderOf(
    groupId: number,
  ): { readonly report: { readonly keys: number; readonly cutAt?: string } } | undefined;
}

/**
 * Where to split a slot: at a hash slot, or before a key in a range-partitioned table. If neither is given,
 * the slot is split in the middle.
 */
export interface SplitPoint {
  readonly hashSlot?: number;
  readonly key?: string;
}

/**
 * Returns the change that starts a split that an operator requested. Throws if the slot cannot be split at
 * the given point.
 */
export function planSplit(
  state: State,
  name: string,
  slot: number,
  view: LeadersView,
  splitPoint: SplitPoint = {},
): Change {
  const { groupId } = requireSlot(state, name, slot);
  const table = findTable(state, name)!;
  if (splittingOrMergingGroups(table).has(groupId))
    reject(`slot ${slot} of table ${name} is already being split or merged`);
  const requested = requestedPosition(table, splitPoint);
  if (isByRange(table) && (splitPoint.key?.length ?? 0) > SPLIT_KEY_BYTES_MAX)
    reject(`a split key must not be longer than ${SPLIT_KEY_BYTES_MAX} bytes`);
  const splitKey = requested ?? findMidpoint(table, slot, view);
  if (splitKey === undefined) reject(`slot ${slot} of table ${name} ${noSplitKeyMessage(table)}`);
  const { from, to } = intervalOf(table, slot);
  if (!isBefore(from, splitKey) || !isBefore(splitKey, to))
    reject(
      `cannot split slot ${slot} of table ${name} at ${formatPosition(splitKey)}: the split point must be strictly inside the slot's range (${formatInterval({ from, to })})`,
    );
  if (table.slots + (table.cuts?.length ?? 0) >= HASH_SLOTS)
    reject(`table ${name} already has the maximum number of slots`);
  return addSplits(state, pinSlotCount(table), [{ groupId, at: splitKey }]);
}

/** Throws if the slot is being split at another point, so that the request is not mistaken for a repeated one. */
export function rejectOtherSplit(state: State, name: string, slot: number, splitPoint: SplitPoint): void {
  const table = findTable(state, name);
  const pending = table?.cuts?.find(({ groupId }) => groupId === table.groups[slot]?.groupId);
  if (pending !== undefined && (requestedPosition(table!, splitPoint) ?? pending.at) !== pending.at)
    reject(`slot ${slot} of table ${name} is already being split at ${formatPosition(pending.at)}`);
}

/** A caller that does not know how the table is partitioned may give the same number in both forms. */
function requestedPosition(table: TableInfo, { hashSlot, key }: SplitPoint): Position | undefined {
  if (hashSlot !== undefined && key !== undefined && Number(key) !== hashSlot)
    throw new PmError('INVALID_ARGUMENT', 'at and at_key name different split points; set only one');
  if (isByRange(table) && key === undefined && hashSlot !== undefined)
    reject(`table ${table.name} is range-partitioned, so the split point must be a key, not a hash slot`);
  if (!isByRange(table) && hashSlot === undefined && key !== undefined)
    reject(
      `table ${table.name} is hash-partitioned, so the split point must be a hash slot number, not ${formatPosition(key)}`,
    );
  return isByRange(table) ? key : hashSlot;
}

function noSplitKeyMessage(table: TableInfo): string {
  return isByRange(table)
    ? 'has no suggested split key yet (one is computed every 30 seconds); try again later, or specify a key with --at'
    : 'covers a single hash slot and cannot be split';
}

/**
 * Returns the position that divides the slot in half, or undefined if there is none or it is not known yet.
 */
export function findMidpoint(table: TableInfo, slot: number, view: LeadersView): Position | undefined {
  if (!isByRange(table)) {
    const { first, last } = hashRangeOf(table, slot);
    return first < last ? Math.floor((first + last + 1) / 2) : undefined;
  }
  const { from, to } = intervalOf(table, slot);
  const splitKey = view.leaderOf(table.groups[slot]!.groupId)?.report.cutAt;
  return splitKey !== undefined && splitKey !== from && isWithin(splitKey, { from, to })
    ? splitKey
    : undefined;
}

/**
 * Returns the size by which slots are compared: the number of hash slots, or the number of keys in a
 * range-partitioned table.
 */
export function slotSize(table: TableInfo, slot: number, view: LeadersView): number {
  if (isByRange(table)) return view.leaderOf(table.groups[slot]!.groupId)?.report.keys ?? 0;
  const { first, last } = hashRangeOf(table, slot);
  return last - first + 1;
}

/**
 * Treats the table's current slot count as chosen by an operator, so that PM does not automatically merge
 * below it (`pm/slots/auto-split.ts`). This removes `chosenSlots`, the lower bound for merging, which
 * defaults to the current count.
 */
export function pinSlotCount({ chosenSlots: _previous, ...table }: TableInfo): TableInfo {
  return table;
}

/**
 * Asserts that each slot takes part in only one split or merge at a time. Nodes would perform only the first
 * one that they find.
 */
export function assertNotSplittingOrMerging(table: TableInfo, groupIds: readonly number[]): void {
  const changing = splittingOrMergingGroups(table);
  const isEachNew = new Set([...changing, ...groupIds]).size === changing.size + groupIds.length;
  invariant(isEachNew, 'a slot must not take part in two splits or merges at once', {
    table: table.name,
    groupIds,
  });
}

export type SplitRequest = Pick<Cut, 'groupId' | 'at'>;

/**
 * Returns the change that adds these pending splits to the table and allocates group ids for the new slots.
 */
export function addSplits({ cluster }: State, table: TableInfo, wanted: readonly SplitRequest[]): Change {
  assertNotSplittingOrMerging(
    table,
    wanted.map(({ groupId }) => groupId),
  );
  const splits = wanted.map((split, i) => ({ ...split, sisterId: cluster.nextGroupId + i }));
  return {
    putTable: { ...table, cuts: [...(table.cuts ?? []), ...splits] },
    cluster: { nextGroupId: cluster.nextGroupId + splits.length },
  };
}

/**
 * Chooses as many splits as may start now to bring the table to `wanted` slots. Picks the largest slots that
 * are not already being split or merged.
 */
export function chooseSplits(table: TableInfo, wanted: number, view: LeadersView): readonly SplitRequest[] {
  const { cuts: splits = [], groups, slots } = table;
  const available = Math.min(CONCURRENT_SPLITS_MAX, wanted - slots) - splits.length;
  if (available <= 0) return [];
  const changing = splittingOrMergingGroups(table);
  return groups
    .flatMap(({ groupId }, slot) => {
      const at = changing.has(groupId) ? undefined : findMidpoint(table, slot, view);
      return at === undefined ? [] : [{ groupId, at, size: slotSize(table, slot, view) }];
    })
    .sort((a, b) => b.size - a.size || comparePositions(a.at, b.at))
    .slice(0, available)
    .map(({ groupId, at }) => ({ groupId, at }));
}

/**
 * Returns the change that records the completed splits of the first table that has any, or undefined if there
 * are none.
 */
export function completeFinishedSplits(state: State, view: ReplicasView): Change | undefined {
  for (const table of state.tables) {
    const updated = (table.cuts ?? []).reduce((current, split) => {
      const voters = votersOfNewSlot(table, split, view);
      return voters === undefined ? current : withNewSlot(current, split, voters, view);
    }, table);
    if (updated !== table) return { putTable: updated };
  }
  return undefined;
}

function withNewSlot(
  table: TableInfo,
  split: Cut,
  voters: readonly GroupMember[],
  view: ReplicasView,
): TableInfo {
  const after = tableAfterSplit(table, split, voters);
  const configuration = view.leaderOf(split.sisterId)?.report.configuration;
  if (configuration === undefined) return after;
  const newGroup = withInheritedFence(table, after.groups.at(-1)!, allMembers(configuration));
  return { ...after, groups: [...table.groups, newGroup] };
}

/**
 * Returns the voters of the slot that a split has created, or undefined if the split must stay pending. It stays
 * pending until that slot has a leader, because nodes create missing voters only for a pending split. The
 * exception is a slot that can never elect one, because corruption has cost it its quorum or unsafe recovery of the
 * original slot has abandoned its voters. The operator can recover it only once the table lists it.
 */
function votersOfNewSlot(
  table: TableInfo,
  { groupId, sisterId: rightId }: Cut,
  view: ReplicasView,
): readonly GroupMember[] | undefined {
  const leader = view.leaderOf(rightId);
  if (leader !== undefined) return leader.report.configuration?.voters;
  const original = table.groups[slotOfGroup(table, groupId)!]!;
  const isAbandoned = ({ nodeId }: GroupMember): boolean =>
    original.recovery?.givenUp.some((member) => member.nodeId === nodeId) === true &&
    !desiredNodeIds(original).includes(nodeId);
  const newGroup = { groupId: rightId, birthNodeIds: [] };
  const { voters } = quorumStatus(newGroup, view);
  const isCorrupt = ({ nodeId }: GroupMember): boolean => view.getCorruption(nodeId, rightId) !== undefined;
  const isReplaced = ({ nodeId }: GroupMember): boolean =>
    !view.isAlive(nodeId) && !desiredNodeIds(original).includes(nodeId);
  const lost = voters.filter((voter) => isCorrupt(voter) || isReplaced(voter));
  const hasLostVoters =
    voters.some(isAbandoned) || (lost.some(isCorrupt) && lost.length * 2 >= voters.length);
  // As a desired member, a live voter counts even if it has yet to create its replica.
  return hasLostVoters && isRecoverable({ ...newGroup, members: voters }, view) ? voters : undefined;
}

function reject(reason: string): never {
  throw new PmError('FAILED_PRECONDITION', reason);
}
