/**
 * The write path of the value log. A batch is written in two steps: its large values are appended to the log
 * and synced, and then its pointers and small rows are written to the tree in one atomic batch. A crash in
 * between leaves only unreferenced bytes at the end of the log.
 *
 * Every batch is synced, even if the caller does not ask for that. Otherwise a power failure could undo an
 * overwrite after garbage collection had deleted the old value.
 */
import { yieldToEventLoop } from '../../runtime/env.js';
import { isDiskFull } from '../disk-full.js';
import { isVersionKey, VALUE_LOG_VERSION_ROW } from '../engine/checksum-engine.js';
import type { Engine, EngineBatch, EngineWrite, WriteOptions } from '../engine/engine.js';
import { borrowKeyAt, PackedBatch, rowBytesAt, Slabs } from '../engine/packed-batch.js';
import type { ValueLogDeps } from './options.js';
import { type LogTail, SeparatedBatch } from './separated-batch.js';
import {
  FIRST_KEY,
  fileKey,
  fileRow,
  PROGRESS_KEY,
  type Progress,
  progressRow,
  type ValueFile,
} from './tree-rows.js';
import type { ValueFiles } from './value-files.js';

/** The event loop runs after this many rows or bytes have been encoded, which takes about a millisecond. */
const SLICE_ROWS = 256;
const SLICE_BYTES = 128 * 1024;
/** The rows that a batch writes to the log beyond this number are *bulk rows*. */
const BULK_ROWS_MIN = 1024;

export class ValueWriter {
  /** What has been written since the engine was opened. The rows of batches that only insert are not counted. */
  readonly written = { rows: 0, bulkRows: 0, logBytes: 0, insertedLogBytes: 0 };
  /** Incremented each time a batch has been written to the tree. */
  version = 0;

  /** True if the tree rejected the latest batch. */
  private isInDoubt = false;
  private lockTail: Promise<unknown> = Promise.resolve();

  constructor(
    private readonly deps: ValueLogDeps,
    private readonly tree: Engine,
    private readonly files: ValueFiles,
    readonly progress: Progress,
    /** The row with the format version, once that version has a value log. */
    private versionRow: EngineWrite | undefined,
  ) {}

  /** True if a log file has ever been written. */
  get hasLog(): boolean {
    return this.progress.nextFile > 1;
  }

  /** Runs `work` while no other write is in progress. */
  exclusive<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.lockTail.then(work);
    this.lockTail = result.catch(() => {});
    return result;
  }

  /** Writes a batch. Must be called within `exclusive`. */
  async write(batch: EngineBatch, options: Omit<WriteOptions, 'sync'>): Promise<void> {
    const rows = (await this.appendValues(batch)) ?? (await this.keepValuesInTree(batch));
    if (options.isInsertOnly)
      for (const head of this.files.heads) this.written.insertedLogBytes += head.appendedBytes;
    await this.writeTree(rows, options);
    if (options.isInsertOnly) return;
    this.written.rows += rows.rowCount;
    this.written.bulkRows += Math.max(0, rows.loggedRowCount - BULK_ROWS_MIN);
  }

  /**
   * Writes a batch for background work, which gives up when the disk is full. It then returns false. Must be
   * called within `exclusive`.
   */
  async tryWrite(batch: readonly EngineWrite[]): Promise<boolean> {
    const rows = await this.appendValues(batch);
    if (rows === undefined) return false;
    try {
      await this.writeTree(rows, { whenFull: 'reject' });
      return true;
    } catch (error) {
      if (isDiskFull(error)) return false;
      throw error;
    }
  }

  /** Returns the rows that save `progress`. The format version says which size of values the migration has covered. */
  progressRows(): readonly EngineWrite[] {
    this.versionRow = VALUE_LOG_VERSION_ROW;
    return [VALUE_LOG_VERSION_ROW, progressRow(this.progress)];
  }

  /** Deletes a file to which no row points. Returns false if the disk is full. */
  tryDeleteFile(file: ValueFile): Promise<boolean> {
    // The file is removed under the lock as well, so that the survey cannot write its row again.
    return this.exclusive(async () => {
      const isUnlisted = await this.tryWrite([{ kind: 'delete', key: fileKey(file.number) }]);
      if (!isUnlisted) return false;
      // The file's samples are dead now, so the survey needs another cycle even if only inserts follow.
      this.written.rows++;
      await this.files.remove(file);
      return true;
    });
  }

  /**
   * Returns false while the outcome of a batch is unknown. A batch that the tree rejected on a full disk may
   * still appear when the tree is reopened, which is certain to have happened once the tree accepts a write.
   */
  async isSettled(): Promise<boolean> {
    return !this.isInDoubt || this.exclusive(() => this.tryWrite([]));
  }

  private async writeTree(rows: SeparatedBatch, options: Omit<WriteOptions, 'sync'>): Promise<void> {
    try {
      const hasLargeValues = this.progress.migrateFrom !== undefined;
      await this.tree.write(rows.finishTree(), { ...options, sync: true, hasLargeValues });
      this.isInDoubt = false;
      rows.release();
    } catch (error) {
      this.isInDoubt = true;
      this.abandonAppends();
      throw error;
    } finally {
      for (const head of this.files.heads) head.appendedBytes = 0;
      this.version++;
    }
  }

  /** The samples are lost with the batch, so the survey cannot find this garbage. */
  private abandonAppends(): void {
    for (const head of this.files.heads) {
      if (head.appendedBytes > 0) this.files.addGarbage(head.file!, head.appendedBytes);
      head.appendedBytes = 0;
    }
  }

  /** Appends the large values to the log, and returns the rows for the tree, or undefined if the disk is full. */
  private async appendValues(batch: EngineBatch): Promise<SeparatedBatch | undefined> {
    const { files, progress } = this;
    await files.seal((file) => file.lengthBytes >= this.deps.settings.fileBytes || files.corrupt.has(file));
    let unused = files.heads.reduce((next, { number = 0 }) => Math.max(next, number + 1), progress.nextFile);
    const tails = files.heads.map(
      ({ file, number, unsampledBytes }): LogTail => ({
        file: number ?? unused++,
        offset: file?.lengthBytes ?? 0,
        unsampledBytes,
        blocks: new Slabs(),
      }),
    );
    const rows = await this.separate(batch, tails);
    const grown: ValueFile[] = [];
    for (const [at, head] of files.heads.entries()) {
      const tail = tails[at]!;
      const blocks = tail.blocks.contents();
      if (blocks.length === 0) continue;
      const file = await files.append(head, tail.file, blocks);
      if (file === undefined) return void this.abandonAppends();
      head.unsampledBytes = tail.unsampledBytes;
      this.written.logBytes += head.appendedBytes;
      progress.nextFile = Math.max(progress.nextFile, file.number + 1);
      grown.push(file);
    }
    // A file row goes last, because `ReopeningEngine` recognizes a batch by its last row.
    if (grown.length > 0)
      for (const row of [...this.progressRows(), ...grown.map(fileRow)]) rows.addToTree(row);
    return rows;
  }

  /**
   * Prepares a batch without using the log. The tree knows how to wait for free disk space, and the background
   * migration moves the values later.
   */
  private async keepValuesInTree(batch: EngineBatch): Promise<SeparatedBatch> {
    const rows = await this.separate(batch, []);
    if (!rows.hasLargeValues || this.progress.migrateFrom?.equals(FIRST_KEY)) return rows;
    this.progress.migrateFrom = FIRST_KEY;
    // Without a stored row, a restart finds out by itself that there is data to migrate.
    if ((await this.tree.get(PROGRESS_KEY)) !== undefined) rows.addToTree(progressRow(this.progress));
    return rows;
  }

  private async separate(batch: EngineBatch, tails: readonly LogTail[]): Promise<SeparatedBatch> {
    const { env, settings, layout } = this.deps;
    const rows = new SeparatedBatch(settings, layout, tails);
    let [sliceRows, sliceBytes] = [0, 0];
    const packed = new Slabs();
    for (const row = PackedBatch.from(batch, packed).cursor(); row.advance();) {
      const { slab, at } = row;
      const key = borrowKeyAt(slab, at);
      // The range-mapped engine writes an older format version, which must not replace the value log's.
      if (isVersionKey(key) && this.versionRow !== undefined) rows.addToTree(this.versionRow);
      else rows.add(slab, at, key);
      sliceBytes += rowBytesAt(slab, at);
      if (++sliceRows < SLICE_ROWS && sliceBytes < SLICE_BYTES) continue;
      [sliceRows, sliceBytes] = [0, 0];
      await yieldToEventLoop(env);
    }
    rows.closeBlock();
    packed.release();
    return rows;
  }
}
