/**
 * The engine on LevelDB (classic-level): one database a node.
 *
 * LevelDB's own failings that this file answers for:
 * - A database that was just made and then lost power may not open again. So the first thing written to it is synced, and so are
 *   the names of its folder and its parent.
 * - It rotates its log without syncing the old one, so an unsynced batch may vanish although a later one survived, be that one
 *   synced or not. That is in the contract (engine.ts): whoever needs a batch, syncs that batch.
 * - A snapshot that is open across writes can make it return overwritten rows. No caller can hold one (level-snapshots.ts).
 * - Its MANIFEST and LOG grow until it is reopened, so the engine reopens it when they reach a limit (level-files.ts).
 * - It keeps the disk space of deleted rows until new writes push them out. `reclaimSpace` compacts them on request (level-reclaim.ts).
 * What it does by itself: opening turns the old log into a table, synced with the manifest that names it (its `reuse_logs` is off).
 */
import { access, mkdir } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';
import { syncDirectory } from '../../util/sync-directory.js';
import { isDiskFull } from '../disk-full.js';
import type { Engine, EngineBatch, EngineIterator, EngineRange, ReclaimScope } from './engine.js';
import { isFailedCompaction, LevelFiles, LOG_FILE_BYTES_MAX } from './level-files.js';
import { DeletedRanges } from './level-reclaim.js';
import { markRepaired, repairKeys, type SuspectKey } from './level-repair.js';
import { LevelSnapshots } from './level-snapshots.js';
import { ReadBatcher } from './read-batcher.js';
import { rangeAfter } from './rows.js';

export interface LevelEngineOptions {
  /** Uncompressed blocks kept in memory. */
  readonly cacheBytes?: number;
  /** A memory table is written out when it has reached this; two may exist at once. */
  readonly writeBufferBytes?: number;
  /** Tables that are kept open, each with its index and its filter in memory. */
  readonly openFilesMax?: number;
  /** Told once, when tables hold more than `MAPPED_BYTES_MAX`; what is written after that waits until it resolves, which it must. */
  readonly onLargeTables?: (() => Promise<void>) | undefined;
  /** The size of MANIFEST or LOG at which the database is reopened. */
  readonly logFileBytesMax?: number;
  /** Keys to check and repair before the first read (level-repair.ts). Undefined if the caller has not looked for any. */
  readonly suspectKeys?: readonly SuspectKey[];
  /** Called with the number of rows that the repair has rewritten, if there are any. */
  readonly onRepaired?: (rows: number) => void;
}

/** LevelDB may map tables of so much without harm (level-process.ts). */
export const MAPPED_BYTES_MAX = 16 * 1024 * 1024;
/** It is asked how large they are when it has taken this much more. */
const FILE_CHECK_INTERVAL_BYTES = 8 * 1024 * 1024;
/** Before and behind all that is written. */
const [FIRST_KEY, LAST_KEY] = [Buffer.from([0]), Buffer.alloc(16, 0xff)];
const BEYOND_ALL_KEYS = Buffer.alloc(17, 0xff);

const CACHE_BYTES = 8 * 1024 * 1024;
const WRITE_BUFFER_BYTES = 16 * 1024 * 1024;
const OPEN_FILES_MAX = 512;
/** Half as many in the tables' indexes, which are in memory, as LevelDB's own 4 KiB; a read costs the same (docs/performance.md). */
const BLOCK_BYTES = 8 * 1024;
/** Disk space that a compaction or a reopening needs in addition to the flushed memtable. */
const HEADROOM_BYTES = 16 * 1024 * 1024;
const REOPEN_RETRY_MS = 100;

/**
 * Operations handed over before the event loop gets its turn: each may be made, encoded and sealed, when it is asked for. Handed over
 * one by one (a chained batch) 50,000 of them take 20-30 ms here; as one array, which abstract-level checks and copies, 350-390 ms.
 */
const SLICE_OPERATIONS = 50;
/** Bytes of values handed over at a time: each value is copied on the event loop. */
const SLICE_BYTES = 1024 * 1024;

type Database = ClassicLevel<Buffer, Buffer>;

/** Makes the folder, and the database in it, where there is none. */
export async function openLevelEngine(path: string, options: LevelEngineOptions = {}): Promise<Engine> {
  const isNew = await isMissing(join(path, 'CURRENT'));
  await mkdir(path, { recursive: true });
  const database: Database = new ClassicLevel(path, {
    keyEncoding: 'buffer',
    valueEncoding: 'buffer',
    cacheSize: options.cacheBytes ?? CACHE_BYTES,
    writeBufferSize: options.writeBufferBytes ?? WRITE_BUFFER_BYTES,
    maxOpenFiles: options.openFilesMax ?? OPEN_FILES_MAX,
    blockSize: BLOCK_BYTES,
  });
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

class LevelEngine implements Engine {
  private readonly reads: ReadBatcher;
  private snapshots: LevelSnapshots;
  private readonly files: LevelFiles;
  private readonly deleted = new DeletedRanges();
  private readonly writeBufferBytes: number;
  private onLargeTables: (() => Promise<void>) | undefined;
  /** Bytes written since the last check of the files' sizes. */
  private uncheckedBytes = 0;
  /** An estimate of the memtable's size. */
  private unflushedBytes = 0;
  private writePause: Promise<void> | undefined;
  /** Resolves when all writes and compactions that were requested so far have ended. */
  private operationQueue: Promise<unknown> = Promise.resolve();
  /** Set while the database is closed in order to be reopened. Reads wait for it. */
  private reopening: Promise<void> | undefined;
  private isClosing = false;

  constructor(
    private readonly database: Database,
    private readonly options: LevelEngineOptions,
  ) {
    this.onLargeTables = options.onLargeTables;
    this.writeBufferBytes = options.writeBufferBytes ?? WRITE_BUFFER_BYTES;
    this.files = new LevelFiles(database.location, options.logFileBytesMax ?? LOG_FILE_BYTES_MAX);
    this.snapshots = new LevelSnapshots(database);
    this.reads = new ReadBatcher((keys) => this.whenOpen(() => this.snapshots.getMany(keys)));
  }

  async start(): Promise<void> {
    const rows = await repairKeys(this.database, this.options.suspectKeys ?? []);
    if (rows > 0) this.options.onRepaired?.(rows);
    await this.afterOpen();
  }

  async get(key: Buffer): Promise<Buffer | undefined> {
    return (await this.reads.get([key]))[0];
  }

  getMany(keys: readonly Buffer[]): Promise<readonly (Buffer | undefined)[]> {
    return this.reads.get(keys);
  }

  write(batch: EngineBatch, options: { readonly sync: boolean }): Promise<void> {
    return this.runExclusive(async () => {
      if (this.writePause !== undefined) await this.writePause;
      // The check comes first, so that its failure does not reject a batch that was written.
      if (this.uncheckedBytes >= Math.min(FILE_CHECK_INTERVAL_BYTES, this.writeBufferBytes))
        await this.checkFiles();
      const native = await this.encode(batch);
      await this.mutate(() => native.write({ sync: options.sync }));
    });
  }

  iterate(range: EngineRange): EngineIterator {
    let unread: EngineRange | undefined = range;
    return {
      next: async (count) => {
        const remaining = unread;
        if (remaining === undefined) return [];
        const { rows, isLast } = await this.whenOpen(() => this.snapshots.readStep(remaining, count));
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
      if (scope === 'all') this.deleted.addUnknown({ first: FIRST_KEY, last: LAST_KEY });
      if (scope !== 'scheduled') this.deleted.startPasses();
      if (!this.deleted.hasPasses || !(await this.hasSpaceToFlush())) return false;
      const { first, last } = await this.deleted.takeSlice(this.approximateSize);
      // `compactRange` decides which levels to visit before it flushes the memtable, and would miss the table with the newest deletions.
      await this.flush();
      await this.compact(first, last);
      await this.checkFiles();
      return true;
    });
  }

  async close(): Promise<void> {
    this.isClosing = true;
    await this.operationQueue;
    await this.reads.settled();
    await this.closeDatabase();
  }

  /** Writes, compactions and reopenings run one at a time (level-snapshots.ts relies on that). */
  private runExclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.operationQueue.then(work).catch(async (error: unknown) => {
      if (isFailedCompaction(error)) await this.removeUnfinishedTables();
      throw error;
    });
    this.operationQueue = result.catch(() => {});
    return result;
  }

  /** Runs an operation that may flush the memtable, once no snapshot is older than the previous operation. Call it only within a turn. */
  private async mutate(operation: () => Promise<void>): Promise<void> {
    await this.snapshots.drained;
    try {
      await operation();
    } finally {
      this.snapshots.retire();
    }
  }

  private async whenOpen<Result>(read: () => Promise<Result>): Promise<Result> {
    while (this.reopening !== undefined) await this.reopening;
    return read();
  }

  private async encode(batch: EngineBatch): Promise<ReturnType<Database['batch']>> {
    const native = this.database.batch();
    let operations = 0;
    let bytes = 0;
    for (const write of batch) {
      if (write.kind === 'put') {
        native.put(write.key, write.value);
        bytes += write.value.length;
      } else {
        native.del(write.key);
        this.deleted.add(write.key);
      }
      bytes += write.key.length;
      if (++operations < SLICE_OPERATIONS && bytes < SLICE_BYTES) continue;
      this.countWritten(bytes);
      operations = 0;
      bytes = 0;
      await yieldToEventLoop();
    }
    this.countWritten(bytes);
    return native;
  }

  private countWritten(bytes: number): void {
    this.uncheckedBytes += bytes;
    this.unflushedBytes += bytes;
    this.deleted.countWritten(bytes);
  }

  private async compact(first: Buffer, last: Buffer): Promise<void> {
    await this.mutate(() => this.database.compactRange(first, last));
    // `compactRange` reports no errors, but LevelDB rejects every write after one.
    await this.mutate(() => this.database.del(UNUSED_KEY, { sync: true }));
  }

  /** Writes the memtable to a table, by compacting a range that no table covers. */
  private async flush(): Promise<void> {
    await this.compact(BEYOND_ALL_KEYS, BEYOND_ALL_KEYS);
    this.unflushedBytes = 0;
  }

  private async hasSpaceToFlush(): Promise<boolean> {
    const neededBytes = Math.min(this.unflushedBytes, this.writeBufferBytes) + HEADROOM_BYTES;
    return (await this.files.freeBytes()) >= neededBytes;
  }

  private async checkFiles(): Promise<void> {
    this.uncheckedBytes = 0;
    await this.checkTableBytes();
    if (!(await this.files.isOverLimit()) || !(await this.hasSpaceToFlush())) return;
    // Reads continue during the flush. Without it they would wait while the reopening replays the write-ahead log.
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

  /** Keeps trying while the disk is full, because nothing can be read until the database is open. */
  private async reopen(): Promise<void> {
    await this.closeDatabase();
    for (;;) {
      try {
        await this.database.open();
        this.snapshots = new LevelSnapshots(this.database);
        return await this.afterOpen();
      } catch (error) {
        if (this.isClosing || !isDiskFull(error)) throw error;
        await sleep(REOPEN_RETRY_MS);
      }
    }
  }

  private async afterOpen(): Promise<void> {
    await this.files.afterOpen();
    if (this.options.suspectKeys !== undefined) await markRepaired(this.database.location);
  }

  private async closeDatabase(): Promise<void> {
    await this.snapshots.closeAll();
    await this.database.close();
  }

  private async removeUnfinishedTables(): Promise<void> {
    // Reads in flight may still use tables that the last successful compaction has replaced.
    this.snapshots.retire();
    await this.snapshots.drained;
    await this.files.removeUnlistedTables();
  }
}

/** Deleted, never put: a write that leaves nothing behind. */
const UNUSED_KEY = Buffer.from([0]);

/** Resolves when the event loop has had its turn. */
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
