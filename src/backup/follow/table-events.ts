/** Records in a table's history what happens to it: splits, merges, missed entries and restore points. */
import type { InternalCommand } from '../../slot/model/internal-commands.js';
import { type Interval, joinIntervals } from '../../slot/model/position.js';
import { Cut, positionsOf } from '../catalog/cut.js';
import {
  type Base,
  emptyGroup,
  type GroupHistory,
  groupsOf,
  limitOf,
  type TableHistory,
} from '../catalog/history.js';
import { baseAt, changesBetween, type Positions, traceLineage } from '../catalog/lineage.js';

export function ensureGroup(table: TableHistory, groupId: number): GroupHistory {
  table.groups[groupId] ??= emptyGroup(groupId);
  return table.groups[groupId];
}

export function startFollowing(group: GroupHistory, index: number, term: number): void {
  group.followedFrom = index;
  group.lastIndex = index;
  group.lastTerm = term;
}

export function isFollowed({ followedFrom, hasLeft }: GroupHistory): boolean {
  return followedFrom !== undefined && !hasLeft;
}

/** Follows a group from its creation, unless something is already known about it. */
export function addNewborn(
  table: TableHistory,
  groupId: number,
  base: Base,
  term: number,
): GroupHistory | undefined {
  const group = ensureGroup(table, groupId);
  if (group.followedFrom !== undefined || group.lastIndex > 0 || group.bases.length > 0) return undefined;
  group.bases.push(base);
  startFollowing(group, base.index, term);
  return group;
}

/** `command` is part of the group's last entry. */
export function trackRangeChange(table: TableHistory, group: GroupHistory, command: InternalCommand): void {
  const { groupId: parentId, lastIndex: index, changes } = group;
  if (command.kind === 'initialRange') setInitialInterval(group, command.interval);
  else if (command.kind === 'leave') group.hasLeft = true;
  else if (command.kind === 'split') {
    const { groupId, interval } = command.newSlot;
    setInitialInterval(group, joinIntervals(command.interval, interval));
    changes.push({ kind: 'split', index, otherId: groupId, interval: command.interval });
    const child = addNewborn(table, groupId, { index, interval, parentId }, group.lastTerm);
    for (const cost of ['snapshotCost', 'logCost'] as const) {
      group[cost] = Math.ceil(group[cost] / 2);
      if (child !== undefined) child[cost] = group[cost];
    }
  } else if (command.kind === 'merge') {
    changes.push({ kind: 'merge', index, otherId: command.groupId, interval: command.interval });
    for (const cost of ['snapshotCost', 'logCost'] as const)
      group[cost] += table.groups[command.groupId]?.[cost] ?? 0;
  }
}

/** Accounts for a new snapshot at `index`, which also serves the groups that split off while it was being copied. */
export function shareSnapshotCost(
  table: TableHistory,
  group: GroupHistory,
  index: number,
  bytes: number,
): void {
  group.snapshotCost = bytes;
  for (const { kind, otherId, index: at } of changesBetween(group, index, group.lastIndex)) {
    const other = table.groups[otherId];
    if (kind === 'merge') group.snapshotCost += other?.snapshotCost ?? 0;
    else {
      group.snapshotCost = Math.ceil(group.snapshotCost / 2);
      if (other?.bases.at(-1)?.parentId !== undefined)
        shareSnapshotCost(table, other, at, group.snapshotCost);
    }
  }
}

/** The interval of an empty base was taken from a topology that may already have included later changes. */
function setInitialInterval({ bases: [base], changes }: GroupHistory, interval: Interval): void {
  if (base?.index === 0 && changes.length === 0) base.interval = interval;
}

export function stopFollowing(group: GroupHistory): void {
  for (const base of group.bases) base.untilIndex ??= group.lastIndex;
  group.followedFrom = undefined;
}

export function openGap(table: TableHistory, reason: string): void {
  if (!table.isContinuous) return;
  const fromMs = table.periods.at(-1)?.toMs ?? table.floorMs;
  // A new table may have been created at any time since the previous backup.
  table.existedMs = Math.min(table.existedMs, fromMs + 1);
  if (fromMs > 0) table.gaps.push({ fromMs, toMs: 0, reason });
  table.isContinuous = false;
}

export function endTable(table: TableHistory, timeMs: number): void {
  table.endedMs = timeMs;
  closeGap(table, timeMs);
}

function closeGap({ gaps }: TableHistory, timeMs: number): void {
  if (gaps.at(-1)?.toMs === 0) gaps.at(-1)!.toMs = timeMs;
}

/** `record` is the number of the catalog record that will contain the point. */
export function addRestorePoint(
  table: TableHistory,
  positions: Positions,
  timeMs: number,
  record: number,
): void {
  const period = table.periods.at(-1);
  // If the clocks were set back, the times of a new period overlap with those of the old one.
  const continues = table.isContinuous && timeMs >= (period?.toMs ?? table.existedMs);
  for (const group of groupsOf(table)) {
    group.floorIndex = continues ? group.pointIndex : positions.get(group.groupId);
    group.pointIndex = positions.get(group.groupId);
  }
  table.floorMs = continues ? (period?.toMs ?? table.existedMs) : timeMs;
  if (continues && period !== undefined) Object.assign(period, { toMs: timeMs, lastRecord: record });
  else table.periods.push({ fromMs: table.floorMs, toMs: timeMs, firstRecord: record, lastRecord: record });
  table.limits = [table.limits.at(-1) ?? '', limitOf(table)];
  table.isContinuous = true;
  closeGap(table, timeMs);
}

/** Forgets what only restore points before the newest one need. Returns true if that includes a snapshot. */
export function trimHistory(table: TableHistory): boolean {
  const point = table.endedMs === undefined ? positionsOf(table, 'pointIndex') : new Map<number, number>();
  const needed = new Set(traceLineage(table, point).replays.keys());
  const cut = new Cut(table, point);
  for (const group of cut.groups) {
    const oldest = point.has(group.groupId) ? baseAt(group, cut.startOf(group.groupId)) : group.bases[0];
    for (const base of group.bases.slice(group.bases.indexOf(oldest!))) needed.add(base);
  }
  let hasReleased = false;
  for (const group of groupsOf(table)) {
    group.logOffset = undefined;
    hasReleased ||= group.bases.some((base) => base.snapshot !== undefined && !needed.has(base));
    group.bases = group.bases.filter((base) => needed.has(base));
    if (group.bases.length === 0) delete table.groups[group.groupId];
    else group.changes = group.changes.filter(({ index }) => index > group.bases[0]!.index);
  }
  return hasReleased;
}
