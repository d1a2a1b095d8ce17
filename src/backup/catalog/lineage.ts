/** Follows splits and merges backward, to find what is needed to rebuild a group's state at some log index. */
import { ALL_HASH_SLOTS, ALL_NAMES, comparePositions, type Interval } from '../../slot/model/position.js';
import { isByRange } from '../../slot/model/table-layout.js';
import type { Base, GroupHistory, RangeChange, TableHistory } from './history.js';

/** A log index for each group. */
export type Positions = ReadonlyMap<number, number>;

export interface Lineage {
  /** The bases to start from, each with its group and the last entry to replay. */
  readonly replays: Map<Base, { readonly group: GroupHistory; readonly lastIndex: number }>;
  /** The ids of the groups that have no suitable base. */
  readonly missing: Set<number>;
  /** True if some of the entries have not been read yet. */
  isBehind: boolean;
}

export function baseAt(group: GroupHistory, index: number): Base | undefined {
  return group.bases.findLast((base) => base.index <= index && index <= (base.untilIndex ?? index));
}

export function changesBetween(group: GroupHistory, afterIndex: number, lastIndex: number): RangeChange[] {
  return group.changes.filter(({ index }) => afterIndex < index && index <= lastIndex);
}

export function traceLineage(table: TableHistory, positions: Positions): Lineage {
  const lineage: Lineage = { replays: new Map(), missing: new Set(), isBehind: false };
  const needs = [...positions].map(([groupId, index]) => ({
    groupId,
    baseIndexMax: index,
    lastIndex: index,
  }));
  for (const { groupId, baseIndexMax, lastIndex } of needs) {
    const group = table.groups[groupId];
    const base = group && baseAt(group, baseIndexMax);
    if (group === undefined || base === undefined) {
      lineage.missing.add(groupId);
      continue;
    }
    if (lastIndex <= (lineage.replays.get(base)?.lastIndex ?? -1)) continue;
    lineage.replays.set(base, { group, lastIndex });
    lineage.isBehind ||= lastIndex > group.lastIndex;
    // A snapshot at the index of a split has only the left half.
    if (base.parentId !== undefined)
      needs.push({ groupId: base.parentId, baseIndexMax: base.index - 1, lastIndex: base.index });
    for (const { kind, otherId } of changesBetween(group, base.index, lastIndex)) {
      if (kind !== 'merge') continue;
      const source = table.groups[otherId];
      const end = source?.hasLeft ? source.lastIndex : Number.POSITIVE_INFINITY;
      needs.push({ groupId: otherId, baseIndexMax: end, lastIndex: end });
    }
  }
  return lineage;
}

/** The lineage that a restore point would have once the group's log has been read to its end. */
export function currentLineage(table: TableHistory, groupId: number): Lineage {
  return traceLineage(table, new Map([[groupId, Number.POSITIVE_INFINITY]]));
}

/** The group must have a base at this index. */
export function intervalAt(group: GroupHistory, index: number): Interval {
  const base = baseAt(group, index)!;
  return (changesBetween(group, base.index, index).at(-1) ?? base).interval;
}

export function wholeInterval({ settings }: TableHistory): Interval {
  return isByRange(settings) ? ALL_NAMES : ALL_HASH_SLOTS;
}

/** Returns true if the groups can be rebuilt at these positions, and then own every key exactly once. */
export function isRestorable(table: TableHistory, positions: Positions): boolean {
  const { missing, isBehind } = traceLineage(table, positions);
  if (missing.size > 0 || isBehind) return false;
  const intervals = [...positions].map(([groupId, index]) => intervalAt(table.groups[groupId]!, index));
  intervals.sort((one, other) => comparePositions(one.from, other.from));
  const whole = wholeInterval(table);
  const isContiguous = intervals.every(({ from }, at) => from === (intervals[at - 1]?.to ?? whole.from));
  return isContiguous && intervals.at(-1)?.to === whole.to;
}
