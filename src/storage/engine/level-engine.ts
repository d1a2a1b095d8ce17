/**
 * The LevelDB storage engine, built on classic-level. Each node has one database.
 *
 * This file works around the following problems in LevelDB:
 * - A newly created database may fail to open after a power failure. The first write is therefore synced,
 *   along with the database directory and its parent.
 * - LevelDB rotates its log without syncing the old one, so an unsynced batch may be lost even though a later
 *   one survives, synced or not. The `Engine` contract reflects this: a caller that needs a batch to be
 *   durable must sync that batch.
 * - A snapshot that stays open across writes can cause reads to return overwritten rows. Callers therefore
 *   cannot hold snapshots (`storage/engine/level-snapshots.ts`).
 * - MANIFEST and LOG grow until the database is reopened, so the engine reopens it when they reach a limit
 *   (`storage/engine/level-files.ts`).
 * - The disk space of deleted rows is freed only when new writes cause a compaction. `reclaimSpace` compacts
 *   them on request (`level-reclaim.ts`).
 * - Random reads make LevelDB rewrite the whole tree, so they go directly to the table files
 *   (`storage/lookup/table-lookup.ts`).
 *
 * Recovered data needs no workaround to be durable. When LevelDB opens a database, it converts the old log
 * into a table file, and syncs it together with the MANIFEST (`reuse_logs` is off).
 */

import { access, mkdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';
import { syncDirectory } from '../../util/sync-directory.js';
import { isDiskFull } from '../disk-full.js';
import type { InlinePolicy } from '../file-reader.js';
import { TableFollower } from '../lookup/table-follower.js';
import { ASK_DATABASE, TableLookup, type TableUpdate } from '../lookup/table-lookup.js';
import type { ScanStep } from '../lookup/table-scan.js';
import { nodeFiles } from '../node-files.js';
import {
  EMPTY_ENGINE_STATS,
  type Engine,
  type EngineBatch,
  type EngineIterator,
  type EngineRange,
  type EngineStats,
  type InlineRead,
  NOT_READY,
  type ReclaimScope,
  type WriteOptions,
} from './engine.js';
import {
  isFailedCompaction,
  LevelFiles,
  LOG_FILE_BYTES_MAX,
  type TableLimits,
  type TableOptions,
  tableOptionsFor,
} from './level-files.js';
import { FlushPolicy } from './level-flush.js';
import { DeletedRanges } from './level-reclaim.js';
import { markRepaired, repairKeys, type SuspectKey } from './level-repair.js';
import { TableScrub } from './level-scrub.js';
import { LevelSnapshots } from './level-snapshots.js';
import { parseLevelStats } from './level-stats.js';
import {
  borrowKeyAt,
  borrowValueAt,
  isDeletedAt,
  keyAt,
  PackedBatch,
  ROW_HEADER_BYTES,
  rowBytesAt,
} from './packed-batch.js';
import { ReadBatcher } from './read-batcher.js';
import { rangeAfter } from './rows.js';

/** The options with which LevelDB is opened. */
export interface DatabaseOptions extends TableOptions {
  readonly keyEncoding: 'buffer';
  readonly valueEncoding: 'buffer';
  readonly cacheSize: number;
  readonly writeBufferSize: number;
  readonly blockSize: number;
  readonly multithreading: boolean;
}

/** Another thread's handle on the same database. It is opened before the engine's, and closed after it. */
export interface DatabaseOwner {
  open(options: DatabaseOptions): Promise<void>;
  updateTables(update: TableUpdate): Promise<void>;
  close(): Promise<void>;
}

export interface LevelEngineOptions extends TableLimits {
  readonly owner?: DatabaseOwner;
  /** Size of LevelDB's cache of uncompressed blocks. */
  readonly cacheBytes?: number;
  /** The size at which a memtable is flushed. Two memtables may exist at once. */
  readonly writeBufferBytes?: number;
  /** The memory that the point reads of one thread may use for the indexes and filters of table files. */
  readonly indexBytesMax?: number;
  /** By default, all point reads block the event loop. */
  readonly readInline?: InlinePolicy;
  /** Called if all point reads have to go through LevelDB until it is opened again. */
  readonly onLookupsDisabled?: (error: unknown) => void;
  /** The total size of the existing table files. */
  readonly tableBytes?: number;
  /** True if their checksums must be verified as soon as possible. */
  readonly hasUncheckedTables?: boolean;
  /**
   * Called once, when the table files exceed `MAPPED_BYTES_MAX`. Later writes wait for the returned promise,
   * which must resolve.
   */
  readonly onLargeTables?: (() => Promise<void>) | undefined;
  /** The size of MANIFEST or LOG at which the database is reopened. */
  readonly logFileBytesMax?: number;
  /**
   * Keys to check and repair before the first read (`storage/engine/level-repair.ts`). Undefined if the
   * caller has not searched for any.
   */
  readonly suspectKeys?: readonly SuspectKey[];
  /** Called with the number of rows that the repair rewrote, if there were any. */
  readonly onRepaired?: (rows: number) => void;
}

/** The total size of table files that LevelDB can safely memory-map (`storage/engine/level-process.ts`). */
export const MAPPED_BYTES_MAX = 16 * 1024 * 1024;
/** The sizes of LevelDB's files are checked each time this much has been written. */
const FILE_CHECK_INTERVAL_BYTES = 8 * 1024 * 1024;
/** Lower and upper bounds of all stored keys. */
const [FIRST_KEY, LAST_KEY] = [Buffer.from([0]), Buffer.alloc(16, 0xff)];
const BEYOND_ALL_KEYS = Buffer.alloc(17, 0xff);

const CACHE_BYTES = 8 * 1024 * 1024;
const INDEX_BYTES_MAX = 16 * 1024 * 1024;
const WRITE_BUFFER_BYTES = 16 * 1024 * 1024;
/** Reading a row costs reading its whole block. Smaller blocks would need larger indexes in memory. */
const BLOCK_BYTES = 2 * 1024;
/** Point reads are random, and the buffer pool caches their results, so caching their blocks would be wasted. */
export const UNCACHED = { fillCache: false, keyEncoding: 'buffer', valueEncoding: 'buffer' } as const;
/** Disk space that a compaction or a reopen needs in addition to the flushed memtable. */
const HEADROOM_BYTES = 16 * 1024 * 1024;
const REOPEN_RETRY_MS = 100;
/** Compactions continue after the last write, and the files that they delete keep their disk space until they are closed. */
const FOLLOW_INTERVAL_MS = 1000;

/**
 * Number of operations added to a native batch between two yields to the event loop. A chained batch of 50,000
 * operations takes 20-30 ms, compared with 350-390 ms for an array, which abstract-level validates and copies.
 */
const SLICE_OPERATIONS = 500;
/** Number of bytes added to a native batch between two yields. Each value is copied on the event loop. */
const SLICE_BYTES = 1024 * 1024;
/** A native batch keeps its capacity, so one that has grown beyond this is replaced. */
const REUSED_BATCH_BYTES_MAX = 8 * 1024 * 1024;

export type Database = ClassicLevel<Buffer, Buffer>;

/**
 * The methods with which classic-level implements a chained batch. Unlike the public ones, they allow it to be written
 * again. Its native memory is freed only by the garbage collector, which does not know its size.
 */
interface NativeBatch {
  _put(key: Buffer, value: Buffer): void;
  _del(key: Buffer): void;
  _clear(): void;
  _write(options: { readonly sync: boolean }): Promise<void>;
  close(): Promise<void>;
}

/** Opens the database in `path`, and creates the directory and the database if they do not exist. */
export async function openLevelEngine(path: string, options: LevelEngineOptions = {}): Promise<Engine> {
  const isNew = await isMissing(join(path, 'CURRENT'));
  await mkdir(path, { recursive: true });
  const opening = databaseOptions(options, tableOptionsFor(options.tableBytes ?? 0, options));
  await options.owner?.open(opening);
  const database: Database = new ClassicLevel(path, opening);
  await database.open();
  if (isNew) await syncNewDatabase(database, path);
  const engine = new LevelEngine(database, options);
  try {
    await engine.start();
  } catch (error) {
    await engine.close();
    throw error;
  }
  return engine;
}

function databaseOptions(options: LevelEngineOptions, tables: TableOptions): DatabaseOptions {
  return {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    cacheSize: options.cacheBytes ?? CACHE_BYTES,
    writeBufferSize: memtableBytes(options),
    blockSize: BLOCK_BYTES,
    multithreading: options.owner !== undefined,
    ...tables,
  };
}

/** A compaction of level 0 rewrites four or more memtables at once, and must fit into the reserved disk space. */
function memtableBytes({ writeBufferBytes = WRITE_BUFFER_BYTES, freeBytesMin }: LevelEngineOptions): number {
  return freeBytesMin
    ? Math.min(writeBufferBytes, Math.max(WRITE_BUFFER_BYTES / 4, Math.floor(freeBytesMin / 8)))
    : writeBufferBytes;
}

class LevelEngine implements Engine {
  private readonly reads: ReadBatcher;
  private snapshots: LevelSnapshots;
  private readonly files: LevelFiles;
  private readonly deleted: DeletedRanges;
  private lookup!: TableLookup;
  private follower!: TableFollower;
  private followTimer: NodeJS.Timeout | undefined;
  private readonly scrub: TableScrub;
  private tableOptions: TableOptions;
  private readonly writeBufferBytes: number;
  private onLargeTables: (() => Promise<void>) | undefined;
  /** Bytes written since the last check of the files' sizes. */
  private uncheckedBytes = 0;
  private readonly memtable = new FlushPolicy();
  private hasLargeValues = false;
  /** Set while the `onLargeTables` callback runs. Writes wait for it. */
  private writePause: Promise<void> | undefined;
  /** Resolves when all writes and compactions requested so far have finished. */
  private operationQueue: Promise<unknown> = Promise.resolve();
  /** Set while the database is closed in order to be reopened. Reads wait for it. */
  private reopening: Promise<void> | undefined;
  private isClosing = false;
  private batch: NativeBatch | undefined;
  private levelStats = EMPTY_ENGINE_STATS;

  constructor(
    private readonly database: Database,
    private readonly options: LevelEngineOptions,
  ) {
    this.deleted = new DeletedRanges(join(database.location, 'DELETED'));
    this.tableOptions = tableOptionsFor(options.tableBytes ?? 0, options);
    this.scrub = new TableScrub(database, !options.hasUncheckedTables);
    this.onLargeTables = options.onLargeTables;
    this.writeBufferBytes = memtableBytes(options);
    this.files = new LevelFiles(database.location, options.logFileBytesMax ?? LOG_FILE_BYTES_MAX);
    this.snapshots = new LevelSnapshots(database);
    this.reads = new ReadBatcher((keys) => this.whenOpen(() => this.readMany(keys)));
  }

  async start(): Promise<void> {
    const rows = await repairKeys(this.database, this.options.suspectKeys ?? []);
    if (rows > 0) this.options.onRepaired?.(rows);
    await this.deleted.load();
    this.refreshStats();
    await this.afterOpen(rows > 0 ? this.options.suspectKeys : []);
    this.followTimer = setTimeout(() => void this.followTables(), FOLLOW_INTERVAL_MS).unref();
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    return (await this.reads.get([key]))[0];
  }

  /** Unlike the other reads, this one holds no snapshot. */
  getNow(key: Buffer): InlineRead {
    if (this.reopening !== undefined || this.isClosing) return NOT_READY;
    const found = this.lookup.getNow(key);
    return found === ASK_DATABASE ? this.database.getSync(key, UNCACHED) : found;
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.reads.get(keys);
  }

  write(batch: EngineBatch, options: WriteOptions): Promise<void> {
    return this.runExclusive(async () => {
      this.hasLargeValues = options.hasLargeValues ?? this.hasLargeValues;
      if (this.writePause !== undefined) await this.writePause;
      // Check first, so that a failed check does not reject a batch that has been written.
      if (this.uncheckedBytes >= Math.min(FILE_CHECK_INTERVAL_BYTES, this.writeBufferBytes))
        await this.checkFiles();
      if (this.database.status !== 'open') throw new Error('the storage engine is closed');
      this.batch ??= this.database.batch() as unknown as NativeBatch;
      const native = this.batch;
      const bytes = await this.encode(batch, native);
      if (this.deleted.isSaveDue) await this.deleted.save();
      await this.mutate(() => native._write({ sync: options.sync }));
      if (bytes <= REUSED_BATCH_BYTES_MAX) return;
      this.batch = undefined;
      await native.close();
    });
  }

  iterate(range: EngineRange): EngineIterator {
    let unread: EngineRange | undefined = range;
    return {
      next: async (count) => {
        const remaining = unread;
        if (remaining === undefined) return [];
        const { rows, isLast } = await this.whenOpen(() => this.readStep(remaining, count));
        this.memtable.onScanned(rows.length);
        unread = isLast || rows.length === 0 ? undefined : rangeAfter(remaining, rows.at(-1)![0]);
        return rows;
      },
      close: async () => {
        unread = undefined;
      },
    };
  }

  readonly approximateSize = ({ from, to }: EngineRange): Promise<number> =>
    this.whenOpen(async () =>
      this.database.status === 'open' ? this.database.approximateSize(from, to) : 0,
    );

  reclaimSpace(scope: ReclaimScope): Promise<boolean> {
    return this.runExclusive(async () => {
      if (scope === 'all') {
        this.deleted.addUnknown({ first: FIRST_KEY, last: LAST_KEY });
        this.scrub.start(true);
      }
      if (scope === 'worthwhile') await this.review();
      else if (scope !== 'scheduled') this.deleted.startPasses();
      this.refreshStats();
      this.scrub.startIfDue();
      // The scrub takes a step at each review, so that steady deletions cannot starve it.
      const waitsForScrub = this.scrub.isUrgent || !this.deleted.hasPasses;
      if ((waitsForScrub || scope !== 'scheduled') && (await this.scrub.step()) && waitsForScrub) return true;
      if (!this.deleted.hasPasses || !(await this.hasSpaceToFlush())) return false;
      const { first, last } = await this.deleted.takeSlice(this.approximateSize);
      // `compactRange` decides which levels to visit before it flushes the memtable, and would miss the table
      // with the newest deletions.
      await this.flush();
      await this.compact(first, last);
      await this.deleted.save();
      await this.checkFiles();
      return true;
    });
  }

  private async review(): Promise<void> {
    if (this.memtable.review() && (await this.hasSpaceToFlush())) await this.flush();
    await this.deleted.startWorthwhilePasses(this.approximateSize);
  }

  stats(): EngineStats {
    // Writers are being slowed down, so the next write may be a long time away.
    if (this.levelStats.compactionPressure > 0) this.refreshStats();
    return {
      ...this.levelStats,
      indexBytes: this.lookup.memoryBytes,
      isFullCompactionRunning: this.deleted.hasUnknown,
    };
  }

  private refreshStats(): void {
    if (this.database.status === 'open')
      this.levelStats = parseLevelStats(this.database.getProperty('leveldb.stats'));
  }

  async close(): Promise<void> {
    this.isClosing = true;
    clearTimeout(this.followTimer);
    await this.operationQueue;
    await this.reads.settled();
    await this.closeDatabase();
  }

  /**
   * Runs writes, compactions and reopens one at a time. `storage/engine/level-snapshots.ts` relies on that.
   */
  private runExclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.operationQueue.then(work).catch(async (error: unknown) => {
      if (isFailedCompaction(error)) await this.removeUnfinishedTables();
      throw error;
    });
    this.operationQueue = result.catch(() => {});
    return result;
  }

  /**
   * Runs an operation that may flush the memtable. It first waits for all snapshots older than the previous
   * operation to close, because a flush while one of them is open can trigger google/leveldb#320, which makes
   * reads return overwritten rows. Must be called within `runExclusive`.
   */
  private async mutate(operation: () => Promise<void>): Promise<void> {
    this.follower.beforeWrite();
    await this.snapshots.drained;
    try {
      await operation();
    } finally {
      this.snapshots.retire();
      this.refreshStats();
      await this.follower.catchUp();
    }
  }

  private async followTables(): Promise<void> {
    await this.runExclusive(() => this.follower.catchUp());
    if (!this.isClosing) this.followTimer!.refresh();
  }

  /** Takes at least one iteration of the event loop, so that a loop of reads cannot starve other work. */
  private async readMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined | Error)[]> {
    const readDatabase = (some: readonly Buffer[]) => this.whenOpen(() => this.snapshots.getMany(some));
    const rows = await this.lookup.getMany(keys, readDatabase, this.readInline);
    await yieldToEventLoop();
    return rows;
  }

  /** The table files can serve a step up to the first key that may be in a memtable. */
  private async readStep(range: EngineRange, count: number): Promise<ScanStep> {
    if (range.isBackwards || range.keysOnly) return this.snapshots.readStep(range, count);
    const limit = this.follower.recentPrefixes.limitAfter(range.from);
    const to = limit !== undefined && limit.compare(range.to) < 0 ? limit : range.to;
    const step =
      to === range.from ? undefined : this.lookup.scanNow({ ...range, to }, count, this.readInline);
    const isLast = step?.isLast === true && to === range.to;
    if (step === undefined || (step.rows.length === 0 && !isLast))
      return this.snapshots.readStep(range, count);
    await yieldToEventLoop();
    return { rows: step.rows, isLast };
  }

  private get readInline(): InlinePolicy {
    return this.options.readInline ?? ((read) => read());
  }

  private async whenOpen<Result>(read: () => Promise<Result>): Promise<Result> {
    while (this.reopening !== undefined) await this.reopening;
    return read();
  }

  /** Returns the size of the batch. */
  private async encode(batch: EngineBatch, native: NativeBatch): Promise<number> {
    const before = this.memtable.bytes;
    native._clear();
    let operations = 0;
    let bytes = 0;
    for (const row = PackedBatch.from(batch).cursor(); row.advance();) {
      const { slab, at } = row;
      const key = borrowKeyAt(slab, at);
      if (isDeletedAt(slab, at)) {
        native._del(key);
        this.deleted.add(keyAt(slab, at));
      } else native._put(key, borrowValueAt(slab, at));
      this.follower.addKey(key);
      bytes += rowBytesAt(slab, at) - ROW_HEADER_BYTES;
      if (++operations < SLICE_OPERATIONS && bytes < SLICE_BYTES) continue;
      this.countWritten(bytes);
      operations = 0;
      bytes = 0;
      await yieldToEventLoop();
    }
    this.countWritten(bytes);
    return this.memtable.bytes - before;
  }

  private countWritten(bytes: number): void {
    this.uncheckedBytes += bytes;
    this.memtable.onWritten(bytes);
    this.deleted.countWritten(bytes);
  }

  private async compact(first: Buffer, last: Buffer): Promise<void> {
    await this.mutate(() => this.database.compactRange(first, last));
    // `compactRange` does not report errors, but LevelDB rejects every write after one. This no-op write
    // surfaces the error.
    this.follower.addKey(UNUSED_KEY);
    await this.mutate(() => this.database.del(UNUSED_KEY, { sync: true }));
  }

  /** Flushes the memtable to a table file, by compacting a range that contains no keys. */
  private async flush(): Promise<void> {
    await this.compact(BEYOND_ALL_KEYS, BEYOND_ALL_KEYS);
    this.memtable.bytes = 0;
  }

  private async hasSpaceToFlush(): Promise<boolean> {
    const neededBytes = Math.min(this.memtable.bytes, this.writeBufferBytes) + HEADROOM_BYTES;
    return (await this.files.freeBytes()) >= neededBytes;
  }

  private async checkFiles(): Promise<void> {
    this.uncheckedBytes = 0;
    await this.checkTableBytes();
    const tableOptions = tableOptionsFor(this.levelStats.tableBytes, this.options, this.hasLargeValues);
    const mustReopen =
      tableOptions.maxFileSize > this.tableOptions.maxFileSize ||
      tableOptions.compression !== this.tableOptions.compression ||
      (await this.files.isOverLimit());
    if (!mustReopen || !(await this.hasSpaceToFlush())) return;
    this.tableOptions = tableOptions;
    // Reads continue during this flush. Without it, they would be blocked while the reopen replays the
    // write-ahead log.
    await this.flush();
    this.reopening = this.reopen().finally(() => {
      this.reopening = undefined;
    });
    await this.reopening;
  }

  private async checkTableBytes(): Promise<void> {
    const { onLargeTables } = this;
    if (onLargeTables === undefined) return;
    if ((await this.database.approximateSize(FIRST_KEY, LAST_KEY)) <= MAPPED_BYTES_MAX) return;
    this.onLargeTables = undefined;
    this.writePause = onLargeTables().finally(() => {
      this.writePause = undefined;
    });
  }

  /**
   * Closes and reopens the database. Retries while the disk is full, because nothing can be read until the
   * database is open.
   */
  private async reopen(): Promise<void> {
    await this.closeDatabase();
    for (;;) {
      try {
        const opening = databaseOptions(this.options, this.tableOptions);
        await this.options.owner?.open(opening);
        await this.database.open(opening);
        this.snapshots = new LevelSnapshots(this.database);
        return await this.afterOpen();
      } catch (error) {
        if (this.isClosing || !isDiskFull(error)) throw error;
        await sleep(REOPEN_RETRY_MS);
      }
    }
  }

  private async afterOpen(rewritten: readonly SuspectKey[] = []): Promise<void> {
    const { owner, indexBytesMax = INDEX_BYTES_MAX, onLookupsDisabled } = this.options;
    const path = this.database.location;
    await this.files.afterOpen();
    this.lookup = new TableLookup(nodeFiles(path));
    this.follower = new TableFollower({
      path,
      manifestName: this.files.manifest,
      memtableBytes: this.writeBufferBytes,
      indexBytesMax,
      publish: (update) => {
        this.lookup.update(update);
        return owner?.updateTables(update) ?? Promise.resolve();
      },
      onGivenUp: onLookupsDisabled,
    });
    for (const { key } of rewritten) this.follower.addKey(key);
    this.follower.beforeWrite();
    await this.follower.catchUp();
    if (this.options.suspectKeys !== undefined) await markRepaired(this.database.location);
  }

  private async closeDatabase(): Promise<void> {
    this.follower?.close();
    await this.lookup?.close();
    await this.snapshots.closeAll();
    this.batch = undefined;
    await this.database.close();
    await this.options.owner?.close();
  }

  private async removeUnfinishedTables(): Promise<void> {
    // Reads in flight may still use tables that the last successful compaction has replaced.
    this.snapshots.retire();
    await this.snapshots.drained;
    await this.files.removeUnlistedTables();
  }
}

/** A key that is never stored. Deleting it is a write that has no effect. */
const UNUSED_KEY = Buffer.from([0]);

/** Resolves in a later iteration of the event loop, so that pending I/O can run. */
export function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

async function syncNewDatabase(database: Database, path: string): Promise<void> {
  await database.batch([{ type: 'del', key: UNUSED_KEY }], { sync: true });
  await syncDirectory(path);
  await syncDirectory(dirname(resolve(path)));
}

async function isMissing(path: string): Promise<boolean> {
  try {
    await access(path);
    return false;
  } catch {
    return true;
  }
}
