/**
 * Delta encoding for table definitions. A table is divided into slots (shards), and its definition has two
 * lists that are indexed by slot number: `groups` holds each slot's Raft group, and `starts` the position (a
 * hash slot or a key) at which its key range begins.
 *
 * A delta takes a few bytes for each replica that moved and each slot that was split or merged, regardless of
 * how many slots the table has. The placement manager (PM) stores these deltas and sends them to the nodes,
 * which save them too.
 *
 * Invariant: `applyTableChange(before, diffTable(before, after))` equals `after`.
 */
import type { GroupInfo, Position, TableInfo } from './topology.js';

export interface TableChange {
  /** The table after the change, without its `groups` and `starts`. */
  readonly settings: TableInfo;
  /**
   * The slots that were merged into other slots, by their numbers before the change, in ascending order.
   * Higher-numbered slots shift down.
   */
  readonly goneSlots: readonly number[];
  /**
   * New or changed groups and start positions, by their slot numbers after the change, in ascending order.
   */
  readonly groups: readonly { readonly slot: number; readonly group: GroupInfo }[];
  readonly starts: readonly { readonly slot: number; readonly at: Position }[];
}

/**
 * Computes the delta between two versions of a table. Returns undefined if `after` no longer has a `starts`
 * list, which a delta cannot express.
 */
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

/**
 * Applies a delta to a table. Unchanged lists keep their object identity, because values derived from them
 * are cached by identity.
 */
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
  /** Slot numbers in `before` of the groups that are missing from `after`. */
  readonly goneSlots: readonly number[];
  /**
   * Slot numbers in `after` of the groups that are new or are not the same object as before. An unchanged
   * group is usually the same object.
   */
  readonly differingSlots: readonly number[];
}

/**
 * Compares two lists of groups. Groups are expected to keep their order, with new groups at the end. A group
 * that is out of order is treated as removed and added again.
 */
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

/**
 * Compares plain data by its JSON encoding. Both arguments are usually the same object, in which case nothing
 * is encoded.
 */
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
