/** Resolves what an operator asks for (a time, a backup's name, or the newest data) to a version of each table. */
import type { Period } from '../catalog/history.js';
import { parseBackupName } from '../catalog/records.js';
import { type Inventory, joinPeriods, type ListedTable, type TableVersion } from './inventory.js';

export interface RestoreTarget {
  readonly toMs?: number | undefined;
  readonly backup?: string | undefined;
  /** Empty means all tables that existed at the time. */
  readonly tables: readonly string[];
}

export interface SelectedTable extends TableVersion {
  readonly timeMs: number;
  /** A table that is not wanted still takes part in deciding the transactions that span tables. */
  readonly isWanted: boolean;
}

interface Match {
  readonly listed: ListedTable;
  readonly period: Period;
}

/** `lacking` has the names of the wanted tables that have no match. */
interface Matches {
  readonly matches: readonly Match[];
  readonly lacking: readonly string[];
}

const DAY_MS = 86_400_000;

const iso = (timeMs: number): string => new Date(timeMs).toISOString();
const nameOf = ({ settings }: ListedTable): string => settings.name;
const quote = (names: readonly string[]): string =>
  `${names.length === 1 ? 'table' : 'tables'} ${names.map((name) => JSON.stringify(name)).join(', ')}`;

/** Rejects with a message for the operator if the target cannot be restored completely. */
export async function selectTables(inventory: Inventory, target: RestoreTarget): Promise<SelectedTable[]> {
  const { backup: name, tables: names } = target;
  const backup = inventory.backups.findLast(({ timeMs }) => timeMs === parseBackupName(name ?? ''));
  if (name !== undefined && backup === undefined)
    throw new Error(
      `there is no backup named ${JSON.stringify(name)}: \`talus backup list\` shows the names`,
    );
  const toMs = backup?.timeMs ?? target.toMs;
  const find = (): Matches =>
    toMs === undefined
      ? matchNewest(inventory, names)
      : matchAt(inventory.tables, names, toMs, backup?.record);
  if (!isComplete(find())) await inventory.addManifests(toMs ?? Number.POSITIVE_INFINITY);
  const isUnknown = (table: string): boolean => !inventory.tables.map(nameOf).includes(table);
  if (names.some(isUnknown)) await inventory.addManifests();
  if (names.some(isUnknown)) throw new Error(`the backup location has no ${quote(names.filter(isUnknown))}`);
  const inCatalog = find();
  const found =
    isComplete(inCatalog) || toMs === undefined
      ? inCatalog
      : matchAt(await inventory.tablesOfBackupAt(toMs), names, toMs, backup?.record);
  if (!isComplete(found)) throw new Error(explain(inventory.tables, names, toMs, inCatalog));
  const timeOf = ({ period }: Match): number => Math.min(toMs ?? period.toMs, period.toMs);
  const isWanted = ({ listed }: Match): boolean => names.length === 0 || names.includes(nameOf(listed));
  const times = found.matches.filter(isWanted).map(timeOf);
  const selected: SelectedTable[] = [];
  for (const match of found.matches.filter((one) => times.includes(timeOf(one)))) {
    const period =
      toMs === undefined || backup !== undefined ? match.period : likeliestPeriod(inventory, match, toMs);
    const version = await inventory.versionAt(match.listed, period, timeOf(match));
    selected.push({ ...version, timeMs: timeOf(match), isWanted: isWanted(match) });
  }
  return selected;
}

/** A period that merely spans a jump of the clocks yields to one that has a backup days closer to the time. */
function likeliestPeriod({ backups }: Inventory, { listed }: Match, timeMs: number): Period {
  const daysToBackup = ({ firstRecord, toMs }: Period): number => {
    const next = backups.find((backup) => backup.record >= firstRecord && backup.timeMs >= timeMs);
    return Math.floor(((next?.timeMs ?? toMs) - timeMs) / DAY_MS);
  };
  const covering = listed.periods.filter(({ fromMs, toMs }) => fromMs <= timeMs && timeMs <= toMs);
  return covering.sort((one, other) => daysToBackup(one) - daysToBackup(other))[0]!;
}

function isComplete({ matches, lacking }: Matches): boolean {
  return matches.length > 0 && lacking.length === 0;
}

/** Each table is taken from its own newest backup, which differs if some backups were limited to a few tables. */
function matchNewest({ tables, backups }: Inventory, names: readonly string[]): Matches {
  const [manifest, newest] = [backups.findLast(({ record }) => record < 0), backups.at(-1)];
  const restorable = tables.filter(({ periods }) => periods.length > 0);
  // An earlier release may still have written to the location after this one.
  const preferred = restorable.filter(
    ({ timeline }) => timeline === 0 || manifest === undefined || manifest.timeMs < newest!.timeMs,
  );
  const timeline = preferred.findLast(
    (table) => names.length === 0 || names.includes(nameOf(table)),
  )?.timeline;
  const ofTimeline = tables.filter((table) => table.timeline === timeline);
  const existing = ofTimeline.filter(({ isDropped }) => !isDropped);
  const matches = ofTimeline
    .filter(
      (table) => table.periods.length > 0 && (existing.includes(table) || names.includes(nameOf(table))),
    )
    .map((listed) => ({ listed, period: listed.periods.at(-1)! }));
  // A table that was created after the newest backup is not missing from it.
  return toMatches(
    matches,
    names,
    existing.filter(({ existedMs }) => existedMs <= (newest?.timeMs ?? 0)),
  );
}

/** If the clocks were set back, a time may occur twice. The first occurrence counts, unless `record` is given. */
function matchAt(
  tables: readonly ListedTable[],
  names: readonly string[],
  timeMs: number,
  record?: number,
): Matches {
  const covers = ({ fromMs, toMs, firstRecord, lastRecord }: Period): boolean => {
    if (record !== undefined && (record < 0 || lastRecord < record)) return record === firstRecord;
    return fromMs <= timeMs && timeMs <= toMs;
  };
  const all = tables.flatMap((listed) =>
    listed.periods
      .filter(covers)
      .slice(0, 1)
      .map((period) => ({ listed, period })),
  );
  const timeline = all.findLast(({ listed }) => names.length === 0 || names.includes(nameOf(listed)))?.listed
    .timeline;
  const existing = tables.filter(
    (table) =>
      table.timeline === timeline && table.existedMs <= timeMs && timeMs <= (table.endedMs ?? timeMs),
  );
  return toMatches(
    all.filter(({ listed }) => listed.timeline === timeline),
    names,
    existing,
  );
}

function toMatches(
  all: readonly Match[],
  names: readonly string[],
  existing: readonly ListedTable[],
): Matches {
  // If a table was dropped and created again, the later one replaces it, unless that is an unfinished restore.
  const rank = ({ listed }: Match): number => (listed.isRestoring ? -1 : listed.settings.tableId);
  const byName = new Map(
    all.toSorted((a, b) => rank(a) - rank(b)).map((match) => [nameOf(match.listed), match]),
  );
  const wanted = names.length > 0 ? names : existing.map(nameOf);
  return { matches: [...byName.values()], lacking: wanted.filter((name) => !byName.has(name)) };
}

function explain(
  tables: readonly ListedTable[],
  names: readonly string[],
  toMs: number | undefined,
  { matches, lacking }: Matches,
): string {
  const advice =
    names.length === 0 && matches.length > 0
      ? '. To restore only the other tables, name them with --tables'
      : '';
  const subject = lacking.length > 0 ? ` ${quote(lacking)}` : '';
  if (toMs === undefined) return `no backup${subject && ` of${subject}`} has been completed${advice}`;
  const bounds = tables
    .flatMap(({ periods, existedMs, endedMs = 0 }) => [
      ...joinPeriods(periods).flatMap((period) => [period.fromMs, period.toMs]),
      existedMs - 1,
      endedMs + 1,
    ])
    .sort((one, other) => one - other);
  const isPossible = (timeMs: number): boolean => isComplete(matchAt(tables, names, timeMs));
  const before = bounds.findLast((timeMs) => timeMs < toMs && isPossible(timeMs));
  const after = bounds.find((timeMs) => timeMs > toMs && isPossible(timeMs));
  return `cannot restore${subject} to the requested time: ${describeNearest(before, after)}${advice}`;
}

function describeNearest(before: number | undefined, after: number | undefined): string {
  if (before === undefined)
    return after === undefined ? 'no time can be restored' : `the earliest restorable time is ${iso(after)}`;
  if (after === undefined) return `the latest backup ends at ${iso(before)}`;
  return `the nearest restorable times are ${iso(before)} and ${iso(after)}`;
}
