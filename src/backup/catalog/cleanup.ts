/**
 * Deletes the objects that no backup needs. An object is deleted only after a committed record has stopped referring
 * to it, and before the record that leads to it, so an interrupted cleanup loses nothing and is completed by the next.
 */
import { minOf } from '../../util/lists.js';
import type { BackupStore } from '../store.js';
import { allBases, type Catalog, type TableHistory } from './history.js';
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
 * Removes the restore points before `beforeMs` from the working copy, except for the newest one of each table in
 * `current`. Returns the cleanup to run once that is committed, or undefined if nothing has expired.
 */
export function expireBefore(
  journal: Journal,
  beforeMs: number,
  current: readonly TableHistory[],
): Cleanup | undefined {
  const { catalog, records } = journal;
  const needed = minOf(
    current.flatMap(({ periods }) => periods.at(-1)?.lastRecord ?? []),
    records.find(({ timeMs = 0 }) => timeMs >= beforeMs)?.number,
  );
  const kept = records.findLastIndex(({ isCheckpoint, number }) => isCheckpoint && number <= needed);
  const expired = records.slice(0, Math.max(0, kept));
  const lastPoint = expired.findLast(({ timeMs }) => timeMs !== undefined);
  if (expired.length === 0) return undefined;
  if (lastPoint !== undefined) forgetThrough(catalog, lastPoint, current);
  records.splice(0, kept);
  return removeBefore(journal.store, records[0]!, expired);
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
      oldest.fromMs = Math.min(timeMs + 1, oldest.toMs);
      oldest.firstRecord = number + 1;
    }
    if (oldest !== undefined || current.includes(table) || table.existedMs > timeMs) continue;
    delete catalog.tables[key];
    catalog.preexisting.push(table.settings.tableId);
  }
}

async function* removeBefore(
  store: BackupStore,
  oldest: RecordName,
  expired: readonly RecordName[],
): Cleanup {
  const catalog = await new CatalogReader(store).load(oldest.name).catch(ignoreCorrupt);
  const offsets = catalog === undefined ? [0] : allBases(catalog).flatMap(({ logOffset }) => logOffset ?? []);
  const offset = minOf(offsets, catalog?.logBytes);
  const logs = await store.list(LOGS_PREFIX);
  yield* removeAll(
    store,
    logs.filter((name) => (parsePackName(name)?.number ?? offset) < offset),
  );
  for (const { name } of [...expired, oldest]) {
    const record = await readRecord(store, name).catch(ignoreCorrupt);
    yield* removeAll(store, record?.released.flatMap(snapshotPackNames) ?? []);
    yield;
  }
  const names = await store.list(CATALOG_PREFIX);
  yield* removeAll(
    store,
    names.filter((name) => /\/[0-9a-f]{16}-/.test(name) && name < oldest.name),
  );
}
