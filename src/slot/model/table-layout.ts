/**
 * Table layout: maps keys to the slots (shards) of a table, for routing. A key's *position* is its Redis
 * Cluster hash slot in a hash-partitioned table, and the key itself in a range-partitioned table. Each slot
 * owns one interval of positions and is replicated by one Raft group.
 *
 * In a hash-partitioned table the intervals are equally sized and derived from the slot number, until the
 * first split. After a split, and always in a range-partitioned table, the table lists the start of each
 * interval.
 *
 * A slot keeps its number when other slots are split, so slot numbers do not reflect key order; use
 * `slotAfter` for that. When a slot is merged into another, every higher slot number decreases by one.
 */

import type { Cut, GroupInfo, GroupMember, Merge, TableInfo } from '../../cluster/topology.js';
import { HASH_SLOTS, hashRangeOfSlot, slotOfHash } from './hash-slot.js';
import {
  ALL_NAMES,
  comparePositions,
  type Interval,
  isBefore,
  minPosition,
  type Position,
  positionOfKey,
} from './position.js';

export type TableSlots = Pick<TableInfo, 'by' | 'slots' | 'starts' | 'groups'>;

/** A range of hash slots. Both `first` and `last` are inclusive. */
export interface HashRange {
  readonly first: number;
  readonly last: number;
}

/** A table's slots sorted by start position. Built on first use and cached. */
class Layout {
  private readonly sortedStarts: readonly { readonly from: Position; readonly slot: number }[];
  private readonly intervals: Interval[] = [];
  private readonly slotByHash: Uint16Array | undefined;

  constructor(starts: readonly Position[], end: Position) {
    this.sortedStarts = starts
      .map((from, slot) => ({ from, slot }))
      .sort((a, b) => comparePositions(a.from, b.from));
    this.sortedStarts.forEach(({ from, slot }, at) => {
      this.intervals[slot] = { from, to: this.sortedStarts[at + 1]?.from ?? end };
    });
    if (end !== HASH_SLOTS) return;
    this.slotByHash = new Uint16Array(HASH_SLOTS);
    for (const { from, slot } of this.sortedStarts)
      this.slotByHash.fill(slot, from as number, this.intervals[slot]!.to as number);
  }

  slotOf(position: Position): number {
    return this.slotByHash?.[position as number] ?? this.search(position);
  }

  intervalOf(slot: number): Interval {
    return this.intervals[slot]!;
  }

  private search(position: Position): number {
    let [low, high] = [0, this.sortedStarts.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (isBefore(position, this.sortedStarts[middle]!.from)) high = middle - 1;
      else low = middle;
    }
    return this.sortedStarts[low]!.slot;
  }
}

const layouts = new WeakMap<readonly Position[], Layout>();
const UNSPLIT: readonly Position[] = [ALL_NAMES.from];

function layoutOf(table: TableSlots, starts: readonly Position[]): Layout {
  let layout = layouts.get(starts);
  if (layout === undefined) {
    layout = new Layout(starts, endPositionOf(table));
    layouts.set(starts, layout);
  }
  return layout;
}

export function isByRange({ by }: Pick<TableInfo, 'by'>): boolean {
  return by === 'range';
}

/** Returns the exclusive upper bound of the table's positions. */
function endPositionOf(table: TableSlots): Position {
  return isByRange(table) ? ALL_NAMES.to : HASH_SLOTS;
}

function explicitStartsOf(table: TableSlots): readonly Position[] | undefined {
  return table.starts ?? (isByRange(table) ? UNSPLIT : undefined);
}

export function positionOf(table: Pick<TableInfo, 'by'>, key: Buffer): Position {
  return positionOfKey(key, isByRange(table));
}

export function slotOf(table: TableSlots, position: Position): number {
  const starts = explicitStartsOf(table);
  return starts === undefined
    ? slotOfHash(position as number, table.slots)
    : layoutOf(table, starts).slotOf(position);
}

export function slotOfKey(table: TableSlots, key: Buffer): number {
  return table.slots === 1 ? 0 : slotOf(table, positionOf(table, key));
}

export function groupIdAt(table: TableSlots, position: Position): number {
  return table.groups[slotOf(table, position)]!.groupId;
}

export function groupIdOfKey(table: TableSlots, key: Buffer): number {
  return table.groups[slotOfKey(table, key)]!.groupId;
}

export function intervalOf(table: TableSlots, slot: number): Interval {
  const starts = explicitStartsOf(table);
  if (starts !== undefined) return layoutOf(table, starts).intervalOf(slot);
  const { first, last } = hashRangeOfSlot(slot, table.slots);
  return { from: first, to: last + 1 };
}

/**
 * Returns the value for `SlotRequest.expectedRange`, which tells a slot which keys the sender believes it
 * owns: the slot's interval in this topology, or undefined if the table was never split or merged.
 */
export function expectedRangeOfSlot(table: TableSlots, slot: number): Interval | undefined {
  return table.starts && intervalOf(table, slot);
}

/** Like `expectedRangeOfSlot`, but looks up the slot by its Raft group id. */
export function expectedRangeOfGroup(table: TableSlots, groupId: number): Interval | undefined {
  return table.starts && intervalOfGroup(table, groupId);
}

/** Returns the interval of a Raft group's slot, or undefined if the table has no such group. */
export function intervalOfGroup(table: TableSlots, groupId: number): Interval | undefined {
  const slot = slotOfGroup(table, groupId);
  return slot === undefined ? undefined : intervalOf(table, slot);
}

/** Returns the slot number of a Raft group, or undefined if the table has no such group. */
export function slotOfGroup({ groups }: Pick<TableInfo, 'groups'>, groupId: number): number | undefined {
  return slotsByGroup(groups).get(groupId);
}

const slotsByGroupCache = new WeakMap<readonly GroupInfo[], ReadonlyMap<number, number>>();

/**
 * Returns a map from group id to slot number. It is cached, because callers often look up thousands of groups
 * in a row.
 */
function slotsByGroup(groups: readonly GroupInfo[]): ReadonlyMap<number, number> {
  let slots = slotsByGroupCache.get(groups);
  if (slots === undefined) {
    slots = new Map(groups.map(({ groupId }, slot) => [groupId, slot]));
    slotsByGroupCache.set(groups, slots);
  }
  return slots;
}

/** Returns the hash slots that a slot of a hash-partitioned table covers. */
export function hashRangeOf(table: TableSlots, slot: number): HashRange {
  const { from, to } = intervalOf(table, slot);
  return { first: from as number, last: (to as number) - 1 };
}

/** Returns the next slot in key order, or undefined for the last slot. */
export function slotAfter(table: TableSlots, slot: number): number | undefined {
  const next = intervalOf(table, slot).to;
  return next === endPositionOf(table) ? undefined : slotOf(table, next);
}

/**
 * Returns the interval of a replica whose log does not record one, or undefined if that is the whole table. Such a
 * replica has applied no split, so it still owns the slots that were split off from its own. Those follow it directly,
 * because a merge never removes one of the table's initial groups in favor of a later one.
 */
export function initialIntervalOf(table: TableSlots, slot: number): Interval | undefined {
  const isInitial = (at: number): boolean => table.groups[at]!.birthNodeIds.length > 0;
  const owned = [slot];
  // A group that a split created always has its interval in the log.
  let next = isInitial(slot) ? slotAfter(table, slot) : undefined;
  for (; next !== undefined && !isInitial(next); next = slotAfter(table, next)) owned.push(next);
  if (owned.length === table.slots) return undefined;
  return { from: intervalOf(table, slot).from, to: intervalOf(table, owned.at(-1)!).to };
}

/**
 * Returns the table as it is after a split. A `Cut` describes a pending split, and the table lists these in
 * `cuts`. The positions from `at` onward move to a new Raft group with the id `sisterId` and the given
 * `members`. That group's `birthNodeIds` (the nodes on which a group is bootstrapped) is empty, because its
 * members take their data from the original group.
 */
export function tableAfterSplit(table: TableInfo, split: Cut, members: readonly GroupMember[]): TableInfo {
  const starts = startsOf(table);
  const newGroup: GroupInfo = { groupId: split.sisterId, birthNodeIds: [], members, nextIncarnation: 1 };
  const { cuts = [], ...rest } = table;
  const remaining = cuts.filter((other) => other !== split);
  return {
    ...rest,
    slots: table.slots + 1,
    starts: [...starts, split.at],
    ...(remaining.length > 0 && { cuts: remaining }),
    groups: [...table.groups, newGroup],
  };
}

/**
 * Returns the table as it is after a merge. The target group `merge.groupId` takes over the interval of the
 * source group `merge.guestId`, whose slot is removed.
 */
export function tableAfterMerge(table: TableInfo, merge: Merge): TableInfo {
  const [target, source] = [slotOfGroup(table, merge.groupId)!, slotOfGroup(table, merge.guestId)!];
  const starts = [...startsOf(table)];
  starts[target] = minPosition(starts[target]!, starts[source]!);
  const { merges = [], ...rest } = table;
  const remaining = merges.filter((other) => other !== merge);
  return {
    ...rest,
    newestGroupId: newestGroupIdOf(table),
    slots: table.slots - 1,
    starts: starts.filter((_, slot) => slot !== source),
    ...(remaining.length > 0 && { merges: remaining }),
    groups: table.groups.filter((_, slot) => slot !== source),
  };
}

function startsOf(table: TableInfo): readonly Position[] {
  return table.starts ?? table.groups.map((_, slot) => intervalOf(table, slot).from);
}

/** Returns the highest Raft group id that the table uses, has used, or has reserved for a planned split. */
export function newestGroupIdOf({ cuts = [], groups, newestGroupId = 0 }: TableInfo): number {
  const ids = [...groups.map(({ groupId }) => groupId), ...cuts.map(({ sisterId: rightId }) => rightId)];
  return ids.reduce((newest, id) => Math.max(newest, id), newestGroupId);
}
