/**
 * Deletes the objects that no backup needs. An object is deleted only after a committed record has stopped referring
 * to it, and before the record that leads to it, so an interrupted cleanup loses nothing and is completed by the next.
 */
import { maxOf, minOf } from '../../util/lists.js';
import type { BackupStore } from '../store.js';
import { allBases, type Catalog, groupsOf, packedSnapshots, type TableHistory } from './history.js';
import type { Journal } from './journal.js';
import {
  ignoreCorrupt,
  LOGS_PREFIX,
  logPackName,
  PACKS_PREFIX,
  parsePackName,
  readAhead,
  snapshotPackNames,
  snapshotPrefix,
} from './packs.js';
import { CATALOG_PREFIX, CatalogReader, type RecordName, readRecord } from './records.js';

const REMOVALS_IN_FLIGHT = 8;

/** Yields after each step, so that the caller can keep following the logs. */
export type Cleanup = AsyncGenerator<void, void>;

export function removeAll(store: BackupStore, names: Iterable<string>): Cleanup {
  return readAhead(names, REMOVALS_IN_FLIGHT, (name) => store.remove(name));
}

/** Deletes the packs that earlier writers stored but never recorded. Must run before this writer stores any. */
export async function removeUncommitted(journal: Journal): Promise<void> {
  const { store, catalog, fence } = journal;
  const names = [
    ...(await store.list(LOGS_PREFIX, logPackName(catalog.logBytes, ''))),
    ...(await store.list(PACKS_PREFIX, snapshotPrefix({ number: catalog.nextSnapshot, writer: '' }))),
  ].filter((name) => (parsePackName(name)?.writer ?? fence.writer) < fence.writer);
  if (names.length > 0 && journal.records.length === 0)
    throw new Error(
      `the backup location has data but no ${CATALOG_PREFIX} objects: put them back, or use another location`,
    );
  // Until this writer has a record, a late record of the previous one could still become the newest.
  if (names.length > 0 || journal.records.length === 0) await journal.commit();
  for await (const _ of removeAll(store, names));
}

/**
 * Continues from a version that is older than some unreadable records. What they refer to must not pass for
 * uncommitted, because they may yet be repaired.
 */
export async function continuePastUnreadable(journal: Journal): Promise<void> {
  const { store, catalog } = journal;
  const numberAfter = async (prefix: string, min: number): Promise<number> =>
    maxOf(
      (await store.list(prefix)).map((name) => 1 + (parsePackName(name)?.number ?? 0)),
      min,
    );
  catalog.logBytes = await numberAfter(LOGS_PREFIX, catalog.logBytes);
  catalog.nextSnapshot = await numberAfter(PACKS_PREFIX, catalog.nextSnapshot);
  catalog.copying = [];
  journal.needsCheckpoint = true;
  await journal.commit();
}

/**
 * Removes the restore points before `beforeMs` from the working copy, except for the newest one of each table in
 * `current`. Returns the cleanup to run once that is committed, or undefined if nothing has expired.
 */
export function expireBefore(
  journal: Journal,
  beforeMs: number,
  current: readonly TableHistory[],
): Cleanup | undefined {
  const { catalog, records } = journal;
  const lastExpired = records.findLast(({ timeMs = beforeMs }) => timeMs < beforeMs)?.number ?? 0;
  // A backup that was taken while the clocks were ahead expires with its successors.
  const isRetained = ({ timeMs = 0, number }: RecordName): boolean =>
    timeMs >= beforeMs && (timeMs <= catalog.timeMs || number > lastExpired);
  // The last point of a dropped table does not belong to a backup.
  const lastPoints = Object.values(catalog.tables).flatMap((table) =>
    table.periods
      .slice(-1)
      .filter(({ toMs }) => (table.endedMs ?? toMs) >= beforeMs || current.includes(table)),
  );
  const needed = minOf(
    lastPoints.map(({ lastRecord }) => lastRecord),
    records.find(isRetained)?.number,
  );
  const kept = records.findLastIndex(({ isCheckpoint, number }) => isCheckpoint && number <= needed);
  const expired = records.slice(0, Math.max(0, kept));
  const lastPoint = expired.findLast(({ timeMs }) => timeMs !== undefined);
  if (expired.length === 0) return undefined;
  forgetThrough(catalog, { ...expired.at(-1)!, timeMs: lastPoint?.timeMs }, current);
  records.splice(0, kept);
  return removeBefore(journal, records[0]!);
}

function forgetThrough(
  catalog: Catalog,
  { number, timeMs = 0 }: RecordName,
  current: readonly TableHistory[],
): void {
  for (const [key, table] of Object.entries(catalog.tables)) {
    table.periods = table.periods.filter(({ lastRecord }) => lastRecord > number);
    table.gaps = table.gaps.filter(({ toMs }) => toMs === 0 || toMs > timeMs);
    const [oldest] = table.periods;
    if (oldest !== undefined && oldest.firstRecord <= number) {
      oldest.fromMs = Math.min(Math.max(oldest.fromMs, timeMs + 1), oldest.toMs);
      oldest.firstRecord = number + 1;
    }
    if (oldest !== undefined || current.includes(table) || table.existedMs >= timeMs) continue;
    delete catalog.tables[key];
    catalog.preexisting.push(table.settings.tableId);
  }
}

function oldestLogOffset(catalog: Catalog): number {
  const users = [...allBases(catalog), ...Object.values(catalog.tables).flatMap(groupsOf)];
  return minOf(
    users.flatMap(({ logOffset }) => logOffset ?? []),
    catalog.logBytes,
  );
}

async function* removeBefore({ store, catalog: newest }: Journal, oldest: RecordName): Cleanup {
  const catalog = await new CatalogReader(store).load(oldest.name).catch(ignoreCorrupt);
  // If the oldest version is unreadable, a later cleanup finds out what is still needed.
  if (catalog === undefined) return;
  const offset = Math.min(oldestLogOffset(catalog), oldestLogOffset(newest));
  const used = new Set(packedSnapshots([catalog, newest].flatMap(allBases)).map(({ number }) => number));
  const logs = await store.list(LOGS_PREFIX);
  yield* removeAll(
    store,
    logs.filter((name) => (parsePackName(name)?.number ?? offset) < offset),
  );
  const names = await store.list(CATALOG_PREFIX);
  const expired = names.filter((name) => /\/[0-9a-f]{16}-/.test(name) && name < oldest.name);
  for (const name of [...expired, oldest.name]) {
    const record = await readRecord(store, name).catch(ignoreCorrupt);
    yield* removeAll(
      store,
      record?.released.filter(({ number }) => !used.has(number)).flatMap(snapshotPackNames) ?? [],
    );
    yield;
  }
  yield* removeAll(store, expired);
}
