/** What a backup location can restore, in both formats: its backups, and the periods of each table. */
import { listManifests, type ManifestName, readManifest, toCatalog } from '../catalog/format-1.js';
import type { Catalog, Period, TableHistory } from '../catalog/history.js';
import { ignoreCorrupt } from '../catalog/packs.js';
import { CatalogReader, listRecords, type Note, type RecordName } from '../catalog/records.js';
import type { BackupStore } from '../store.js';

export interface ListedTable
  extends Pick<
    TableHistory,
    'settings' | 'periods' | 'gaps' | 'existedMs' | 'endedMs' | 'isDropped' | 'isRestoring' | 'timeline'
  > {
  /** The table's key in the catalog. */
  readonly key: string;
}

export interface ListedBackup {
  readonly timeMs: number;
  /** Manifests of format 1 have negative numbers. */
  readonly record: number;
}

/** A table's history, in the version of the catalog that one of its restore points was added to. */
export interface TableVersion {
  readonly catalog: Catalog;
  readonly table: TableHistory;
}

/** Manifests can be large and numerous, so a restore reads only this many on each side of its time. */
const NEARBY_MANIFESTS_MAX = 32;

export class Inventory {
  /** Oldest first. */
  tables: readonly ListedTable[];
  private readonly converted = new Map<number, Catalog>();

  private constructor(
    private readonly store: BackupStore,
    private readonly reader: CatalogReader,
    readonly records: readonly RecordName[],
    readonly manifests: readonly ManifestName[],
    private readonly newest: Catalog | undefined,
    private readonly note: Note,
  ) {
    this.tables = this.catalogTables();
  }

  /** `tables` does not include the backups of format 1 until `addManifests` is called. */
  static async open(store: BackupStore, note: Note): Promise<Inventory> {
    const [reader, records] = [new CatalogReader(store), await listRecords(store)];
    const newest = await reader.loadNewest(records, note);
    return new Inventory(store, reader, records, await listManifests(store), newest, note);
  }

  /** Oldest first, within each format. */
  get backups(): ListedBackup[] {
    return [
      ...this.manifests.map(({ timeMs }, at) => ({ timeMs, record: at - this.manifests.length })),
      ...this.records.flatMap(({ timeMs, number }) =>
        timeMs === undefined ? [] : [{ timeMs, record: number }],
      ),
    ];
  }

  /** Reads all manifests, or only those near a time. */
  async addManifests(nearMs?: number, onRead: (count: number) => void = () => {}): Promise<void> {
    const tables = new Map<string, ListedTable>();
    const nearest = this.manifests.findLastIndex(({ timeMs }) => timeMs <= (nearMs ?? 0));
    for (const [at, { name }] of this.manifests.entries()) {
      if (nearMs !== undefined && Math.abs(at - nearest) > NEARBY_MANIFESTS_MAX) continue;
      const manifest = await readManifest(this.store, name, this.note);
      onRead(at + 1);
      if (manifest === undefined) continue;
      for (const [key, { groups: _, ...table }] of Object.entries(
        toCatalog(manifest, at - this.manifests.length).tables,
      )) {
        if (tables.has(key)) tables.get(key)!.periods.push(table.periods[0]!);
        else tables.set(key, { ...table, key });
      }
      for (const table of tables.values())
        if (manifest.topology.droppedTableIds?.includes(table.settings.tableId))
          Object.assign(table, { endedMs: table.periods.at(-1)!.toMs, isDropped: true });
    }
    this.tables = [...tables.values(), ...this.catalogTables()];
  }

  /**
   * Returns what the first backup at or after `timeMs` lists for itself. Later versions lack that if its records
   * were missing for a while.
   */
  async tablesOfBackupAt(timeMs: number): Promise<ListedTable[]> {
    const record = this.records.find((one) => (one.timeMs ?? 0) >= timeMs);
    const catalog = record && (await this.reader.load(record.name).catch(ignoreCorrupt));
    return Object.entries(catalog?.tables ?? {}).map(([key, table]) => {
      const own = table.periods.filter(({ lastRecord }) => lastRecord === record!.number);
      return { ...table, key, periods: own.map((period) => ({ ...period, fromMs: table.floorMs })) };
    });
  }

  /** Returns the version with the period's first restore point at or after `timeMs`. */
  async versionAt(
    { key }: ListedTable,
    { firstRecord, lastRecord }: Period,
    timeMs: number,
  ): Promise<TableVersion> {
    if (lastRecord < 0) {
      const catalog = await this.convert(lastRecord);
      return { catalog, table: catalog.tables[key]! };
    }
    let failure: Error | undefined;
    for (const { name, number, timeMs: pointMs = 0 } of this.records) {
      // The last point of a dropped table does not belong to a backup.
      if (number < firstRecord || number > lastRecord || (pointMs < timeMs && number < lastRecord)) continue;
      const catalog = await this.reader.load(name).catch((error: Error) => {
        // A later writer may have read the same entries again.
        failure ??= error;
        return ignoreCorrupt(error);
      });
      const table = catalog?.tables[key];
      if (catalog === undefined || table?.periods.at(-1)?.lastRecord !== number) continue;
      if (table.floorMs <= timeMs) return { catalog, table };
      break;
    }
    throw (
      failure ??
      new Error(
        `the catalog record for ${new Date(timeMs).toISOString()} is missing from the backup location`,
      )
    );
  }

  private async convert(record: number): Promise<Catalog> {
    const { name } = this.manifests.at(record)!;
    const catalog =
      this.converted.get(record) ?? toCatalog((await readManifest(this.store, name, this.note))!, record);
    this.converted.set(record, catalog);
    return catalog;
  }

  private catalogTables(): ListedTable[] {
    return Object.entries(this.newest?.tables ?? {}).map(([key, table]) => ({ ...table, key }));
  }
}

/** Joins the periods that overlap. */
export function joinPeriods(periods: readonly Period[]): { fromMs: number; toMs: number }[] {
  const joined: { fromMs: number; toMs: number }[] = [];
  for (const { fromMs, toMs } of periods.toSorted((one, other) => one.fromMs - other.fromMs)) {
    const last = joined.at(-1);
    if (last !== undefined && fromMs <= last.toMs) last.toMs = Math.max(last.toMs, toMs);
    else joined.push({ fromMs, toMs });
  }
  return joined;
}
