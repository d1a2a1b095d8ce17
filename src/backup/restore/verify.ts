/** The checks of `talus backup verify`: of a slot that was rebuilt, and of every object in a backup location. */

import { positionOfRow } from '../../slot/engine/range-mapped-engine.js';
import { parseRecordKey, recordRangeEnd, stateRange } from '../../slot/model/key-encoding.js';
import { PAGE_AREA } from '../../slot/model/page-keys.js';
import { formatInterval, isByName, isWithin } from '../../slot/model/position.js';
import { decodeRecord, headRulesOutPages } from '../../slot/state/record-codec.js';
import { hasAllPages } from '../../slot/state/values/page-check.js';
import { readSteps } from '../../storage/engine/rows.js';
import { quoted } from '../../util/quote.js';
import { readManifest, toCatalog } from '../catalog/format-1.js';
import { type Catalog, type GroupHistory, groupsOf } from '../catalog/history.js';
import { CorruptObject, type PackReader, snapshotPackNames } from '../catalog/packs.js';
import { CatalogReader } from '../catalog/records.js';
import { StoredLog } from '../catalog/stored-log.js';
import type { BackupStore } from '../store.js';
import type { Inventory } from './inventory.js';
import type { RestoredSlot } from './restored-table.js';

const ROWS_PER_READ = 256;

/** Reads all rows back, and checks that the slot owns its keys and has as many as the cluster counted. */
export async function checkSlot({ engine, stateId, meta, interval }: RestoredSlot): Promise<void> {
  const slot = `the slot with the keys ${formatInterval(interval)}`;
  let keys = 0;
  for await (const page of readSteps(engine.iterate(stateRange(stateId)), ROWS_PER_READ))
    for (const [key, value] of page) {
      if (key.readUInt16BE(4) >= PAGE_AREA) continue;
      decodeRecord(value);
      keys++;
      if (!isWithin(positionOfRow(key, isByName(interval.from))!, interval))
        throw new Error(`${slot} has a key of another slot`);
    }
  if (keys !== meta.keys) throw new Error(`${slot} has ${keys} keys instead of ${meta.keys}`);
}

/** Describes the first large value that lacks a page, if there is one. */
export async function findIncompleteValue({ engine, stateId }: RestoredSlot): Promise<string | undefined> {
  const records = {
    from: stateRange(stateId).from,
    to: recordRangeEnd(stateId),
    headsOnly: 'ifEnough',
  } as const;
  for await (const rows of readSteps(engine.iterate(records), ROWS_PER_READ))
    for (const [row, value] of rows)
      if (!headRulesOutPages(value) && !(await hasAllPages(engine, stateId, decodeRecord(value))))
        return (
          `a part of key ${quoted(parseRecordKey(row).key)} was already lost when it was backed up; ` +
          'use an earlier backup, or run talus salvage on a node that was restored from this one'
        );
  return undefined;
}

/** Checks the checksums of everything that any version of the catalog refers to. */
export class ObjectCheck {
  readonly problems = new Set<string>();
  private readonly checkedSnapshots = new Set<string>();
  /** How far each group's log has been checked, for the groups of the previous version. */
  private checkedIndexes = new Map<string, number>();

  constructor(
    private readonly store: BackupStore,
    private readonly packs: PackReader,
  ) {}

  async run({ manifests, records }: Inventory): Promise<void> {
    for (const { name } of manifests) {
      const manifest = await readManifest(this.store, name, (text) => this.problems.add(text));
      if (manifest !== undefined) await this.checkVersion(toCatalog(manifest, 0));
    }
    const reader = new CatalogReader(this.store);
    for (const { name } of records) {
      const catalog = await reader.load(name).catch(this.report);
      if (catalog !== undefined) await this.checkVersion(catalog);
    }
  }

  private async checkVersion({ tables }: Catalog): Promise<void> {
    const previous = this.checkedIndexes;
    this.checkedIndexes = new Map();
    for (const [key, table] of Object.entries(tables))
      for (const group of groupsOf(table).filter(({ bases }) => bases.length > 0)) {
        const id = `${key}.${group.groupId}`;
        await this.checkSnapshots(group);
        await this.checkLog(group, Math.max(previous.get(id) ?? 0, group.bases[0]!.index)).catch(this.report);
        this.checkedIndexes.set(id, group.lastIndex);
      }
  }

  private async checkSnapshots({ bases }: GroupHistory): Promise<void> {
    for (const snapshot of bases.flatMap((base) => base.snapshot ?? [])) {
      const id = JSON.stringify('rows' in snapshot ? snapshot.rows.slice(0, 1) : snapshot.number);
      if (this.checkedSnapshots.has(id)) continue;
      this.checkedSnapshots.add(id);
      if ('rows' in snapshot)
        for (const extent of snapshot.rows) await this.packs.extent(extent).catch(this.report);
      else
        for (const name of snapshotPackNames(snapshot))
          await this.packs.snapshotPack(name).catch(this.report);
    }
  }

  private async checkLog(group: GroupHistory, afterIndex: number): Promise<void> {
    for await (const { entries } of new StoredLog(this.packs, group).rangesBackward(
      afterIndex,
      group.lastIndex,
    ))
      for (const extent of entries) await this.packs.extent(extent).catch(this.report);
  }

  private readonly report = (error: unknown): undefined => {
    if (!(error instanceof CorruptObject)) throw error;
    this.problems.add(error.message);
  };
}
