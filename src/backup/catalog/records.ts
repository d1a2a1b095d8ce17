/**
 * Reads the catalog's journal. Each *record* is one version of the catalog, as gzipped JSON: either all of it (a
 * *checkpoint*), or a patch to its parent record. Its name is
 * `catalog/<writer>-<number>[.after-<writer>][-<backup>][.all].gz`. It includes the writer of the previous record if that
 * differs, and the name of a backup if the record adds a restore point.
 */
import { gunzipSync } from 'node:zlib';
import type { BackupStore } from '../store.js';
import type { Catalog, PackedSnapshot } from './history.js';
import { applyPatch } from './merge-patch.js';
import { CorruptObject } from './packs.js';

export const CATALOG_PREFIX = 'catalog/';
export const CATALOG_FORMAT = 2;
const NUMBER_DIGITS = 10;

export interface CatalogRecord {
  readonly format: number;
  /** Absent in a checkpoint. */
  readonly parent?: string;
  readonly patch: object;
  /** The snapshots that only earlier records refer to. */
  readonly released: readonly PackedSnapshot[];
}

export interface RecordName {
  readonly name: string;
  readonly writer: string;
  readonly number: number;
  /** The time of the restore point that the record adds. */
  readonly timeMs: number | undefined;
  readonly isCheckpoint: boolean;
}

/** Receives a message for the operator. */
export type Note = (text: string) => void;

/** A backup is named after its time, in a form that is valid in any file system. */
export function backupName(timeMs: number): string {
  return new Date(timeMs).toISOString().replaceAll(':', '-');
}

/** Returns NaN if the text is not the name of a backup. */
export function parseBackupName(name: string): number {
  return /T\d\d-\d\d-/.test(name) ? Date.parse(name.replace(/T(\d\d)-(\d\d)-/, 'T$1:$2:')) : Number.NaN;
}

export function nameRecord(fields: Omit<RecordName, 'name'>, previous: RecordName | undefined): RecordName {
  const { writer, number, timeMs, isCheckpoint } = fields;
  const after = previous === undefined || previous.writer === writer ? '' : `.after-${previous.writer}`;
  const suffix = `${after}${timeMs === undefined ? '' : `-${backupName(timeMs)}`}${isCheckpoint ? '.all' : ''}.gz`;
  return {
    ...fields,
    name: `${CATALOG_PREFIX}${writer}-${String(number).padStart(NUMBER_DIGITS, '0')}${suffix}`,
  };
}

/**
 * Lists the records, oldest first, except those that a writer added after it had been displaced. The numbers alone do
 * not tell: of two displaced writers, the next one may have seen only the older one's record.
 */
export async function listRecords(store: BackupStore): Promise<RecordName[]> {
  const records: RecordName[] = [];
  let writerMax: string | undefined;
  for (const name of (await store.list(CATALOG_PREFIX)).toReversed()) {
    const [, writer, number, after, backup, all] =
      /\/([0-9a-f]{16})-(\d+)(?:\.after-(\w{16}))?(?:-(.+Z))?(\.all)?\.gz$/.exec(name) ?? [];
    if (writer === undefined || Number(number) >= (records.at(-1)?.number ?? Number.POSITIVE_INFINITY))
      continue;
    if (writerMax !== undefined && writer > writerMax) continue;
    writerMax = after;
    const timeMs = backup === undefined ? undefined : parseBackupName(backup);
    records.push({ name, writer, number: Number(number), timeMs, isCheckpoint: all !== undefined });
  }
  return records.reverse();
}

export async function readRecord(store: BackupStore, name: string): Promise<CatalogRecord> {
  const bytes = await store.get(name);
  let record: CatalogRecord;
  try {
    record = JSON.parse(String(gunzipSync(bytes!))) as CatalogRecord;
  } catch {
    throw new CorruptObject(name, bytes);
  }
  if (record.format !== CATALOG_FORMAT) throw unsupportedFormat(name, record.format);
  return record;
}

export function unsupportedFormat(name: string, format: unknown): Error {
  return new Error(
    `backup object ${name} has unsupported format ${format}: it was written by a newer version of Talus`,
  );
}

/** Loads versions of the catalog. They share objects, and must not be changed. */
export class CatalogReader {
  private last: { readonly name: string; readonly catalog: Catalog } | undefined;
  private readonly failures = new Map<string, CorruptObject>();

  constructor(private readonly store: BackupStore) {}

  async load(name: string): Promise<Catalog> {
    if (this.last?.name === name) return this.last.catalog;
    if (this.failures.has(name)) throw this.failures.get(name);
    try {
      const { parent, patch } = await readRecord(this.store, name);
      const catalog = applyPatch(parent && (await this.load(parent)), patch) as Catalog;
      this.last = { name, catalog };
      return catalog;
    } catch (error) {
      if (error instanceof CorruptObject) this.failures.set(name, error);
      throw error;
    }
  }

  /**
   * Returns the newest version that is intact, and removes later ones from `records`. An interrupted copy of a
   * backup location can thus still be restored.
   */
  async loadNewest(records: RecordName[], note: Note): Promise<Catalog | undefined> {
    for (let reported: unknown; records.length > 0; records.pop()) {
      try {
        return await this.load(records.at(-1)!.name);
      } catch (error) {
        if (!(error instanceof CorruptObject)) throw error;
        if (records.length === 1)
          throw new Error(
            `${error.message}, and all backups in this location depend on it: put it back, or use another location`,
          );
        if (error !== reported) note(`${error.message}: ignoring the backups that depend on it`);
        reported = error;
      }
    }
    return undefined;
  }
}
