/** Plans a restore: finds the slots that each table had at the selected time, and the last entry to replay in each. */
import type { TableInfo } from '../../cluster/topology.js';
import { decodeEntryTimestamp } from '../../slot/model/log-entry.js';
import { comparePositions, type Interval } from '../../slot/model/position.js';
import { pushAll } from '../../util/lists.js';
import { Cut, positionsOf } from '../catalog/cut.js';
import { type GroupHistory, type LogRange, limitOf } from '../catalog/history.js';
import { baseAt, intervalAt, isRestorable } from '../catalog/lineage.js';
import { ignoreCorrupt, type PackReader } from '../catalog/packs.js';
import { StoredLog } from '../catalog/stored-log.js';
import { extendToConsistentCut, type TxnLogRecord, txnRecordsOf } from './consistent-cut.js';
import type { SelectedTable } from './selection.js';
import { TxnOutcomes } from './txn-outcomes.js';

export interface TablePlan extends SelectedTable {
  /** The table as of the restore point. Its groups have no members. */
  readonly info: TableInfo;
  /** In key order. */
  readonly slots: readonly SlotPlan[];
  readonly outcomes: TxnOutcomes;
}

export interface SlotPlan {
  readonly group: GroupHistory;
  readonly index: number;
  readonly interval: Interval;
}

/**
 * How far from the cut the records of a straddling transaction are sought. Slot clocks are stepped when they are
 * off by two seconds, and the answers that make up a restore point are at most ten seconds apart.
 */
const STRADDLE_MS_MAX = 60_000;

/** Returns a plan for each wanted table. */
export async function planRestore(
  packs: PackReader,
  selected: readonly SelectedTable[],
): Promise<TablePlan[]> {
  const plans: TablePlan[] = [];
  for (const tables of Map.groupBy(selected, ({ timeMs }) => timeMs).values()) {
    // Corruption in another table must not prevent the restore. That table then counts as not backed up.
    const wanted = tables.filter(({ isWanted }) => isWanted);
    pushAll(
      plans,
      (await planTogether(packs, tables).catch(ignoreCorrupt)) ?? (await planTogether(packs, wanted)),
    );
  }
  return plans;
}

async function planTogether(packs: PackReader, tables: readonly SelectedTable[]): Promise<TablePlan[]> {
  const cuts = new Map<SelectedTable, Cut>();
  for (const selected of tables) cuts.set(selected, await cutAtTime(packs, selected));
  const groups = [...cuts].flatMap(([selected, cut]) =>
    cut.groups.map((group) => ({ selected, cut, group })),
  );
  const records: TxnLogRecord[] = [];
  for (const { group, cut } of groups)
    pushAll(records, await recordsAfter(packs, group, cut.indexOf(group.groupId)));
  const unfinished = new Set(records.map(({ txnId }) => txnId));
  for (const { selected, group, cut } of unfinished.size > 0 ? groups : []) {
    // Whatever a snapshot depends on is part of the first restore point that uses it.
    const base = isAtPoint(selected) ? baseAt(group, cut.startOf(group.groupId)) : group.bases[0];
    for await (const record of recordsBefore(
      packs,
      group,
      base?.index ?? group.lastIndex,
      cut.indexOf(group.groupId),
    ))
      if (unfinished.has(record.txnId)) records.push(record);
  }
  const cutsByGroup = new Map(groups.map(({ group, cut }) => [group.groupId, cut]));
  const indexOf = (groupId: number): number => cutsByGroup.get(groupId)!.indexOf(groupId);
  extendToConsistentCut(
    { indexOf, extend: (groupId, index) => cutsByGroup.get(groupId)!.extend(groupId, index) },
    records,
  );
  const ends = new Map(groups.map(({ group }) => [group.groupId, { group, index: indexOf(group.groupId) }]));
  const outcomes = new TxnOutcomes(packs, ends, records);
  return tables
    .filter(({ isWanted }) => isWanted)
    .map((selected) => toPlan(selected, cuts.get(selected)!, outcomes));
}

function isAtPoint({ table, timeMs }: SelectedTable): boolean {
  return timeMs === table.periods.at(-1)!.toMs;
}

async function cutAtTime(packs: PackReader, selected: SelectedTable): Promise<Cut> {
  const { table, timeMs } = selected;
  const point = positionsOf(table, 'pointIndex');
  if (isAtPoint(selected)) return new Cut(table, point);
  const floor = positionsOf(table, 'floorIndex');
  const [cut, limit] = [new Cut(table, floor), new Cut(table, floor)];
  for (const [groupId, index] of point) limit.extend(groupId, index);
  for (const group of cut.groups) {
    const { groupId } = group;
    cut.extend(
      groupId,
      await lastIndexAt(new StoredLog(packs, group), cut.startOf(groupId), limit.indexOf(groupId), timeMs),
    );
  }
  return cut;
}

/** Returns the index of the last entry with a timestamp, before the first one whose timestamp is later than `timeMs`. */
async function lastIndexAt(
  log: StoredLog,
  afterIndex: number,
  lastIndex: number,
  timeMs: number,
): Promise<number> {
  const stamped = (await log.ranges(afterIndex, lastIndex)).filter(({ summary }) => summary?.maxMs !== 0);
  const later = stamped.findIndex(({ summary }) => summary === undefined || summary.maxMs > timeMs);
  // The last range may have no timestamp up to `lastIndex`.
  const candidates = later < 0 ? stamped.slice(-2) : stamped.slice(Math.max(0, later - 1));
  let found = afterIndex;
  for await (const { kind, data, index } of log.entries(candidates, afterIndex, lastIndex)) {
    if (kind !== 'command') continue;
    if (decodeEntryTimestamp(data) > timeMs) break;
    found = index;
  }
  return found;
}

async function recordsAfter(packs: PackReader, group: GroupHistory, index: number): Promise<TxnLogRecord[]> {
  const log = new StoredLog(packs, group);
  const records: TxnLogRecord[] = [];
  let endMs: number | undefined;
  for await (const entry of log.txnEntries(await log.ranges(index), index, group.lastIndex)) {
    const timeMs = decodeEntryTimestamp(entry.data);
    endMs ??= timeMs + STRADDLE_MS_MAX;
    if (timeMs > endMs) break;
    pushAll(records, txnRecordsOf(group.groupId, entry));
  }
  return records;
}

async function* recordsBefore(
  packs: PackReader,
  group: GroupHistory,
  afterIndex: number,
  index: number,
): AsyncGenerator<TxnLogRecord, void> {
  const log = new StoredLog(packs, group);
  const ranges: LogRange[] = [];
  let startMs = 0;
  for await (const range of log.rangesBackward(afterIndex, index)) {
    const { minMs = 0, maxMs = 0 } = range.summary ?? {};
    if (maxMs > 0 && maxMs < startMs - STRADDLE_MS_MAX) break;
    if (range.last <= index) startMs ||= minMs;
    ranges.push(range);
  }
  for await (const entry of log.txnEntries(ranges.reverse(), afterIndex, index))
    yield* txnRecordsOf(group.groupId, entry);
}

function toPlan(selected: SelectedTable, { positions }: Cut, outcomes: TxnOutcomes): TablePlan {
  const { table } = selected;
  const { sizeLimitBytes, ...settings } = table.settings;
  if (!isRestorable(table, positions))
    throw new Error(
      `the catalog does not cover all keys of table ${JSON.stringify(settings.name)} at this time`,
    );
  const slots = [...positions]
    .map(([groupId, index]) => ({
      group: table.groups[groupId]!,
      index,
      interval: intervalAt(table.groups[groupId]!, index),
    }))
    .sort((one, other) => comparePositions(one.interval.from, other.interval.from));
  // It is not known when a limit changed, and the later one could evict restored keys.
  const isLimitKnown = isAtPoint(selected) || table.limits.every((limit) => limit === limitOf(table));
  const info: TableInfo = {
    ...settings,
    ...(isLimitKnown && sizeLimitBytes && { sizeLimitBytes }),
    // The restore may have stopped before it reached any slot.
    ...(isAtPoint(selected) && table.isRestoring && { restoreId: 1 }),
    slots: slots.length,
    starts: slots.map(({ interval }) => interval.from),
    groups: slots.map(({ group }) => ({ groupId: group.groupId, birthNodeIds: [] })),
  };
  return { ...selected, info, slots, outcomes };
}
