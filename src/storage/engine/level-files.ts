/**
 * Limits the number of table files, and the disk space used by the files that LevelDB does not clean up while a
 * database is open.
 *
 * MANIFEST and LOG grow with every compaction, and are replaced only when the database is opened. The output
 * of a failed compaction also remains until then.
 */
import { rm, truncate } from 'node:fs/promises';
import { join } from 'node:path';
import { isDiskFull } from '../disk-full.js';
import { freeBytesIn } from '../node-files.js';
import { fileSize, filterTableFiles, listFileNames } from './level-check.js';
import { currentManifestName, readManifest } from './level-manifest.js';

/** MANIFEST and LOG reach this size after about a day of heavy writing. */
export const LOG_FILE_BYTES_MAX = 64 * 1024 * 1024;

const TABLE_FILE_BYTES = 2 * 1024 * 1024;
/** LevelDB opens tables only for scans and compactions, which need few at a time. */
export const OPEN_FILES_MAX = 80;
const TABLE_FILES_TARGET = 8192;
/** A compaction writes up to about this many files before it deletes its inputs. */
const FILES_PER_COMPACTION = 16;

export interface TableLimits {
  /** Maximum number of open table files of the smallest size. Each one keeps its index and Bloom filter in memory. */
  readonly openFilesMax?: number;
  /** The number of table files from which on their size grows. */
  readonly tableFilesTarget?: number;
  /** The disk space that is reserved, if any. A compaction must fit into it. */
  readonly freeBytesMin?: number;
}

export interface TableOptions {
  readonly maxFileSize: number;
  /** LevelDB raises this to at least 74. */
  readonly maxOpenFiles: number;
  readonly compression: boolean;
}

/**
 * After each compaction, LevelDB lists its directory under the mutex that its reads take. Larger files make that
 * both shorter and rarer, but cost more to open, so their size doubles each time the database quadruples.
 *
 * Tables are compressed only while they hold large values. Hashes and pointers shrink by only 30%, and decompressing
 * them would take half of a lookup.
 */
export function tableOptionsFor(
  tableBytes: number,
  limits: TableLimits,
  hasLargeValues = false,
): TableOptions {
  const { openFilesMax = OPEN_FILES_MAX, tableFilesTarget = TABLE_FILES_TARGET, freeBytesMin } = limits;
  const scaleMax = (freeBytesMin || Number.POSITIVE_INFINITY) / FILES_PER_COMPACTION / TABLE_FILE_BYTES;
  let scale = 1;
  while (2 * scale <= scaleMax && tableBytes > scale ** 2 * tableFilesTarget * TABLE_FILE_BYTES) scale *= 2;
  return {
    maxFileSize: scale * TABLE_FILE_BYTES,
    maxOpenFiles: Math.ceil(openFilesMax / scale),
    compression: hasLargeValues,
  };
}

export class LevelFiles {
  /** The name of the current MANIFEST. */
  manifest = '';
  private manifestBytesMax = Number.POSITIVE_INFINITY;

  constructor(
    private readonly path: string,
    private readonly bytesMax: number,
  ) {}

  freeBytes(): Promise<number> {
    return freeBytesIn(this.path);
  }

  /** Updates the limits and deletes an oversized old LOG. Must be called each time the database is opened. */
  async afterOpen(): Promise<void> {
    this.manifest = await currentManifestName(this.path);
    // A new MANIFEST lists the live tables, which alone may exceed the limit in a very large database.
    this.manifestBytesMax = Math.max(this.bytesMax, 2 * (await this.fileBytes(this.manifest)));
    // LevelDB has renamed the previous LOG, which had no limit if an earlier release wrote it.
    if ((await this.fileBytes('LOG.old')) > 2 * this.bytesMax) await rm(join(this.path, 'LOG.old'));
  }

  /** Returns true if the database should be reopened to start a new MANIFEST and LOG. */
  async isOverLimit(): Promise<boolean> {
    const [manifestBytes, logBytes] = await Promise.all([
      this.fileBytes(this.manifest),
      this.fileBytes('LOG'),
    ]);
    return manifestBytes > this.manifestBytesMax || logBytes > this.bytesMax;
  }

  /**
   * Deletes the table files that the MANIFEST does not list. Otherwise a compaction that filled the disk
   * would keep it full, and the database could never be reopened. Call this only if `isFailedCompaction` is
   * true, because LevelDB then writes no more table files.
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

/**
 * Returns true if a write failed because LevelDB's background thread ran out of disk space while writing a
 * table file.
 */
export function isFailedCompaction(error: unknown): boolean {
  return isDiskFull(error) && error instanceof Error && /\d\.ldb: /.test(error.message);
}
