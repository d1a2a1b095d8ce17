/**
 * Splits slots: which ones are to be split, and what the table looks like afterwards. Pure.
 *
 * PM commits a desired state (Cut). The slot's leader carries it out when it can, and the group's log decides. PM learns that it is done when the
 * new slot's group (`sisterId`) reports a leader. The old slot keeps its number, and the new one gets the next.
 */

import { splittingOrMergingGroups } from '../../cluster/changing-groups.js';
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
import { hashRangeOf, intervalOf, isByRange, tableAfterSplit } from '../../slot/model/table-layout.js';
import { invariant } from '../../util/assert.js';
import { PmError } from '../errors.js';
import { type Change, findTable, requireSlot, type State } from '../model.js';

/** The most splits of one table at a time: during each, clients of the slot wait for a moment. */
export const CONCURRENT_SPLITS_MAX = 4;

/** What slots' leaders report. */
export interface LeadersView {
  leaderOf(
    groupId: number,
  ): { readonly report: { readonly keys: number; readonly cutAt?: string } } | undefined;
}

/** Where to split a slot: at a hash slot or, in a table by range, before a key. Neither: in the middle. */
export interface SplitPoint {
  readonly hashSlot?: number;
  readonly key?: string;
}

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
  const requested = isByRange(table) ? splitPoint.key : splitPoint.hashSlot;
  if (requested === undefined && splitPoint.key !== undefined)
    reject(
      `table ${name} is hash-partitioned, so the split point must be a hash slot number, not ${formatPosition(splitPoint.key)}`,
    );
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

function noSplitKeyMessage(table: TableInfo): string {
  return isByRange(table)
    ? 'has no suggested split key yet; its leader searches for one every 30 seconds, so try again later or specify a key with --at'
    : 'covers a single hash slot and cannot be split';
}

/** The place that halves the slot; undefined when there is none, or it isn't known. */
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

/** The size by which slots are compared: their hash slots or, in a table by range, their keys. */
export function slotSize(table: TableInfo, slot: number, view: LeadersView): number {
  if (isByRange(table)) return view.leaderOf(table.groups[slot]!.groupId)?.report.keys ?? 0;
  const { first, last } = hashRangeOf(table, slot);
  return last - first + 1;
}

/** Makes the table's present number of slots count as chosen by an operator: PM doesn't merge below it by itself (auto-split.ts). */
export function pinSlotCount({ chosenSlots: _previous, ...table }: TableInfo): TableInfo {
  return table;
}

/** A slot takes part in one split or merge at a time: nodes would carry out only the first one that they find. */
export function assertNotSplittingOrMerging(table: TableInfo, groupIds: readonly number[]): void {
  const changing = splittingOrMergingGroups(table);
  const isEachNew = new Set([...changing, ...groupIds]).size === changing.size + groupIds.length;
  invariant(isEachNew, 'a slot must not take part in two splits or merges at once', {
    table: table.name,
    groupIds,
  });
}

export type SplitRequest = Pick<Cut, 'groupId' | 'at'>;

/** Adds the cuts to the table, with group ids for the new slots. */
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

/** Splits of the largest slots that aren't changing: as many as may begin now for the table to get `wanted` slots. */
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

/** The change that records finished splits, in the first table that has any; undefined if there are none. */
export function completeFinishedSplits(
  state: State,
  votersOf: (groupId: number) => readonly GroupMember[] | undefined,
): Change | undefined {
  for (const table of state.tables) {
    const updated = (table.cuts ?? []).reduce((current, split) => {
      const voters = votersOf(split.sisterId);
      return voters === undefined ? current : tableAfterSplit(current, split, voters);
    }, table);
    if (updated !== table) return { putTable: updated };
  }
  return undefined;
}

function reject(reason: string): never {
  throw new PmError('FAILED_PRECONDITION', reason);
}
