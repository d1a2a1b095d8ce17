/**
 * The difference between two versions of a table: some bytes for each copy that moved and each slot that was split or merged, however many slots
 * the table has. Nodes receive and save it, and PM stores it. Pure: `withTableChange(before, tableChangeBetween(before, after))` is `after`.
 */
import type { GroupInfo, Position, TableInfo } from './topology.js';

export interface TableChange {
  /** The table afterwards, without its groups and starts. */
  readonly settings: TableInfo;
  /** Slots that were merged into others, by their numbers before the change, ascending. Higher numbers go down. */
  readonly goneSlots: readonly number[];
  /** Groups and starts that are new or have changed, by their slots' numbers after the change, ascending. */
  readonly groups: readonly { readonly slot: number; readonly group: GroupInfo }[];
  readonly starts: readonly { readonly slot: number; readonly at: Position }[];
}

/** Undefined if a change can't say it, because the table has lost its list of starts. */
export function diffTable(before: TableInfo, after: TableInfo): TableChange | undefined {
  if (before.starts !== undefined && after.starts === undefined) return undefined;
  const { goneSlots, differingSlots } = compareSlots(before.groups, after.groups);
  const remaining = withoutSlots(before.groups, goneSlots);
  return {
    settings: tableSettings(after),
    goneSlots,
    groups: differingSlots
      .map((slot) => ({ slot, group: after.groups[slot]! }))
      .filter(({ slot, group }) => !isSameData(group, remaining[slot])),
    starts: changedStarts(withoutSlots(before.starts ?? [], goneSlots), after.starts ?? []),
  };
}

/** Lists that the change leaves alone stay the same objects: what is derived from them is cached by identity. */
export function applyTableChange(before: TableInfo, change: TableChange): TableInfo {
  const { settings, goneSlots } = change;
  const groups = withEntries(
    withoutSlots(before.groups, goneSlots),
    change.groups.map(({ slot, group }) => [slot, group]),
  );
  const starts = withEntries(
    withoutSlots(before.starts ?? [], goneSlots),
    change.starts.map(({ slot, at }) => [slot, at]),
  );
  return { ...settings, ...(starts.length > 0 && { starts }), groups };
}

export function isEmptyTableChange(before: TableInfo, change: TableChange): boolean {
  const { settings, goneSlots, groups, starts } = change;
  return (
    goneSlots.length + groups.length + starts.length === 0 && isSameData(tableSettings(before), settings)
  );
}

export interface SlotDifference {
  /** Numbers in `before` of the groups that `after` lacks. */
  readonly goneSlots: readonly number[];
  /** Numbers in `after` of the groups that are new, or other objects than before. A group that has not changed is the same object, mostly. */
  readonly differingSlots: readonly number[];
}

/** Groups keep their order, and new ones come last. One that is out of order counts as gone and new. */
export function compareSlots(before: readonly GroupInfo[], after: readonly GroupInfo[]): SlotDifference {
  const goneSlots: number[] = [];
  const differingSlots: number[] = [];
  if (before === after) return { goneSlots, differingSlots };
  let slot = 0;
  for (let old = 0; old < before.length; old++) {
    if (before[old] === after[slot]) slot++;
    else if (before[old]!.groupId === after[slot]?.groupId) differingSlots.push(slot++);
    else goneSlots.push(old);
  }
  while (slot < after.length) differingSlots.push(slot++);
  return { goneSlots, differingSlots };
}

/** Compares plain data by its JSON. Mostly both are the same object, which saves that work. */
export function isSameData(value: object, other: object | undefined): boolean {
  return value === other || (other !== undefined && JSON.stringify(value) === JSON.stringify(other));
}

function tableSettings({ starts: _starts, groups: _groups, ...table }: TableInfo): TableInfo {
  return { ...table, groups: [] };
}

function changedStarts(before: readonly Position[], after: readonly Position[]): TableChange['starts'] {
  const changed: { slot: number; at: Position }[] = [];
  if (before === after) return changed;
  for (let slot = 0; slot < after.length; slot++)
    if (after[slot] !== before[slot]) changed.push({ slot, at: after[slot]! });
  return changed;
}

function withoutSlots<T>(list: readonly T[], slots: readonly number[]): readonly T[] {
  if (slots.length === 0) return list;
  const removed = new Set(slots);
  return list.filter((_, slot) => !removed.has(slot));
}

function withEntries<T>(list: readonly T[], entries: readonly (readonly [slot: number, T])[]): readonly T[] {
  if (entries.length === 0) return list;
  const changed = list.slice();
  for (const [slot, value] of entries) changed[slot] = value;
  return changed;
}
