/** Commits changes of the catalog as records (`backup/catalog/records.ts`). */
import { gzipSync } from 'node:zlib';
import type { BackupStore } from '../store.js';
import type { Fence } from './fence.js';
import { allBases, type Catalog, packedSnapshots } from './history.js';
import { createPatch } from './merge-patch.js';
import { CATALOG_FORMAT, type CatalogRecord, nameRecord, type RecordName } from './records.js';

/** Limits the number of reads that it takes to load a version, and the reach of a corrupt record. */
const PATCHES_MAX = 32;
/** Pruning stops at a checkpoint, so this is about how long expired backups linger. */
const CHECKPOINT_INTERVAL_MS = 3_600_000;

export class Journal {
  /** The working copy. Every object that it refers to must be in the store before it is committed. */
  readonly catalog: Catalog;
  /** Makes the next record independent of all earlier ones. */
  needsCheckpoint = false;

  constructor(
    readonly store: BackupStore,
    readonly fence: Fence,
    readonly records: RecordName[],
    private committed: Catalog,
  ) {
    this.catalog = structuredClone(committed);
  }

  get nextNumber(): number {
    return (this.records.at(-1)?.number ?? 0) + 1;
  }

  /** `timeMs` is the time of the restore point that the changes add. After a failure, the journal is unusable. */
  async commit(timeMs?: number): Promise<void> {
    const { store, fence, records, committed } = this;
    const catalog = JSON.parse(JSON.stringify(this.catalog)) as Catalog;
    const used = new Set(packedSnapshots(allBases(catalog)).map(({ number }) => number));
    const isCheckpoint = this.needsCheckpoint || this.isCheckpointDue(timeMs);
    const record: CatalogRecord = {
      format: CATALOG_FORMAT,
      ...(!isCheckpoint && { parent: records.at(-1)!.name }),
      patch: isCheckpoint ? catalog : createPatch(committed, catalog),
      released: packedSnapshots(allBases(committed)).filter(({ number }) => !used.has(number)),
    };
    const name = nameRecord(
      { writer: fence.writer, number: this.nextNumber, timeMs, isCheckpoint },
      records.at(-1),
    );
    await store.put(name.name, gzipSync(JSON.stringify(record)));
    await fence.check();
    records.push(name);
    this.committed = catalog;
    this.needsCheckpoint = false;
    await fence.refreshIfDue();
  }

  private isCheckpointDue(timeMs: number | undefined): boolean {
    const chain = this.records.slice(this.records.findLastIndex(({ isCheckpoint }) => isCheckpoint));
    const oldestMs = chain.find((record) => record.timeMs !== undefined)?.timeMs;
    const ageMs = timeMs === undefined || oldestMs === undefined ? 0 : Math.abs(timeMs - oldestMs);
    return chain.length === 0 || chain.length > PATCHES_MAX || ageMs >= CHECKPOINT_INTERVAL_MS;
  }
}
