/**
 * Limits the disk space of the files that LevelDB does not clean up while it is open.
 *
 * MANIFEST and LOG get a few lines for every compaction and are replaced only when the database is opened. The output of a failed compaction
 * also stays until then.
 */
import { rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { isDiskFull } from '../disk-full.js';
import { createFreeSpaceProbe } from '../free-bytes.js';
import { fileSize, filterTableFiles, listFileNames } from './level-check.js';
import { currentManifestName, readManifest } from './level-manifest.js';

/** MANIFEST and LOG reach this size after about a day of heavy writing. */
export const LOG_FILE_BYTES_MAX = 64 * 1024 * 1024;

export class LevelFiles {
  readonly freeBytes: () => Promise<number>;
  private manifest = '';
  private manifestBytesMax = Number.POSITIVE_INFINITY;

  constructor(
    private readonly path: string,
    private readonly bytesMax: number,
  ) {
    this.freeBytes = createFreeSpaceProbe(path);
  }

  /** Call this after each opening of the database. */
  async afterOpen(): Promise<void> {
    this.manifest = await currentManifestName(this.path);
    // A new MANIFEST lists the live tables, which alone may exceed the limit in a very large database.
    this.manifestBytesMax = Math.max(this.bytesMax, 2 * (await this.fileBytes(this.manifest)));
    // LevelDB has renamed the previous LOG, which had no limit if an earlier release wrote it.
    if ((await this.fileBytes('LOG.old')) > 2 * this.bytesMax) await rm(join(this.path, 'LOG.old'));
  }

  /** Whether the database should be reopened to start a new MANIFEST and LOG. */
  async isOverLimit(): Promise<boolean> {
    const [manifestBytes, logBytes] = await Promise.all([
      this.fileBytes(this.manifest),
      this.fileBytes('LOG'),
    ]);
    return manifestBytes > this.manifestBytesMax || logBytes > this.bytesMax;
  }

  /**
   * Deletes the tables that the MANIFEST does not list. Otherwise a compaction that has filled the disk would keep it full, and the database
   * could never be reopened. Call this only after `isFailedCompaction`: LevelDB then writes no tables any more.
   */
  async removeUnlistedTables(): Promise<void> {
    const { tables } = await readManifest(this.path);
    for (const name of filterTableFiles(await listFileNames(this.path))) {
      if (tables.has(Number.parseInt(name, 10))) continue;
      // LevelDB keeps finished tables open, so deleting them alone would free nothing.
      await truncate(join(this.path, name));
      await rm(join(this.path, name));
    }
  }

  private async fileBytes(name: string): Promise<number> {
    return (await fileSize(join(this.path, name))) ?? 0;
  }
}

/** Whether a write was rejected because LevelDB's background thread ran out of space while it wrote a table. */
export function isFailedCompaction(error: unknown): boolean {
  return isDiskFull(error) && error instanceof Error && /\d\.ldb: /.test(error.message);
}
