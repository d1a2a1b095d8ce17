/**
 * Finds the log positions of a restore point.
 *
 * The leaders confirm the ends of their logs twice. The first answers are the point. They are not simultaneous, so
 * an entry in them may depend on a later entry of another group, through a cross-slot transaction. But that entry
 * was committed before the second survey started, so the point can be restored once the second answers are stored.
 */
import { maxOf, minOf } from '../../util/lists.js';
import { Cut, positionsOf } from '../catalog/cut.js';
import { groupsOf, type TableHistory } from '../catalog/history.js';
import { currentLineage, isRestorable, type Positions } from '../catalog/lineage.js';
import type { ClusterSource, NodeCopy, Survey } from './cluster-source.js';
import { isFollowed } from './table-events.js';

export interface RestorePoint {
  readonly table: TableHistory;
  readonly positions: Positions;
  readonly timeMs: number;
}

const SPREAD_MS_MAX = 250;
const SURVEYS_MAX = 4;

/** Repeats the survey if a node was late, because the point would include writes from well after its time. */
export async function surveyAtOnce(source: ClusterSource, tableIds: readonly number[]): Promise<Survey> {
  for (let count = 1; ; count++) {
    const survey = await source.survey(tableIds);
    const times = [...survey.copies.values()].flat().flatMap(({ confirmedMs }) => confirmedMs || []);
    if (maxOf(times) - minOf(times) <= SPREAD_MS_MAX || count === SURVEYS_MAX) return survey;
  }
}

export function copiesOf({ settings }: TableHistory, { copies }: Survey): NodeCopy[] {
  return [...copies.values()].flat().filter(({ tableId }) => tableId === settings.tableId);
}

export function confirmedCopies(table: TableHistory, survey: Survey): NodeCopy[] {
  return copiesOf(table, survey).filter(({ confirmedMs }) => confirmedMs > 0);
}

export function findRestorePoint(
  table: TableHistory,
  first: Survey,
  second: Survey,
): RestorePoint | undefined {
  const heads = confirmedCopies(table, first);
  const positions = new Map(heads.map(({ groupId, lastIndex }) => [groupId, lastIndex]));
  const later = new Map(
    confirmedCopies(table, second).map(({ groupId, committedIndex }) => [groupId, committedIndex]),
  );
  if (!isRestorable(table, positions) || !isRestorable(table, later)) return undefined;
  return { table, positions, timeMs: minOf(heads.map(({ confirmedMs }) => confirmedMs)) };
}

/** Returns the number of a slot whose leader has not confirmed its log, or -1. */
export function unconfirmedSlot({ settings }: TableHistory, { view, copies }: Survey): number {
  const groups = view.tableById(settings.tableId)?.groups ?? [];
  return groups.findIndex(({ groupId }) => !copies.get(groupId)?.some(({ confirmedMs }) => confirmedMs > 0));
}

/** Returns true if a slot descends from a group of which no trace is left. The table's logs must have been read. */
export function hasUnknownAncestor(table: TableHistory, survey: Survey): boolean {
  const groups = survey.view.tableById(table.settings.tableId)?.groups ?? [];
  const lacksBase = ({ groupId }: { readonly groupId: number }): boolean =>
    currentLineage(table, groupId).missing.size > 0;
  return unconfirmedSlot(table, survey) < 0 && groups.some(lacksBase);
}

/** Returns true if a leader lacks one of the entries in `stored`, which were read before the survey started. */
export function hasLostEntries(
  table: TableHistory,
  stored: ReadonlyMap<number, number>,
  survey: Survey,
): boolean {
  return confirmedCopies(table, survey).some(({ groupId, lastIndex, lastTerm }) => {
    const group = table.groups[groupId];
    const hasOtherTerm = lastIndex === group?.lastIndex && lastTerm !== 0 && lastTerm !== group.lastTerm;
    return hasOtherTerm || lastIndex < (stored.get(groupId) ?? 0);
  });
}

/**
 * A dropped table has no leaders that know what was committed. As in an election, the most up-to-date copy of each
 * log counts: it has every committed entry, and perhaps some whose outcome no client has learned.
 */
export function withFinalLogs(table: TableHistory, survey: Survey): Survey {
  const copies = new Map(survey.copies);
  for (const [groupId, all] of copies) {
    const [best, ...others] = all.toSorted((a, b) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex);
    if (best?.tableId === table.settings.tableId)
      copies.set(groupId, [{ ...best, committedIndex: best.lastIndex }, ...others]);
  }
  return { ...survey, copies };
}

/** Returns the point just before a table was dropped, if its logs were read to their ends. */
export function findFinalPoint(table: TableHistory, survey: Survey, nowMs: number): RestorePoint | undefined {
  // The table may have been dropped before any node had created the replica for a split.
  const lacksLog = groupsOf(table).some(
    (group) => isFollowed(group) && !survey.copies.has(group.groupId) && group.pointIndex !== undefined,
  );
  if (!table.isContinuous || lacksLog) return undefined;
  const cut = new Cut(table, positionsOf(table, 'pointIndex'));
  for (const { groupId, lastIndex } of cut.groups) cut.extend(groupId, lastIndex);
  const { positions } = cut;
  const dropTimes = copiesOf(table, survey).flatMap(({ droppedMs }) => droppedMs || []);
  const timeMs = Math.max(minOf(dropTimes, nowMs), (table.periods.at(-1)?.toMs ?? 0) + 1);
  return isRestorable(table, positions) ? { table, positions, timeMs } : undefined;
}
