/**
 * Keeps the `TableLookup`s of all threads up to date, from the thread that writes to the database.
 *
 * LevelDB records each change to its tables in the MANIFEST. Each memtable has a write-ahead log, and the MANIFEST also
 * says which of those logs have been flushed. A generation of the recent keys is cleared once its log has been flushed
 * and all threads know the resulting table.
 *
 * The files that this class reads have just been written, so it reads them synchronously. If they are unreadable, it
 * leaves all reads to LevelDB until the database is opened again.
 */
import { closeSync, fstatSync, openSync, readdirSync, readSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { invariant } from '../../util/assert.js';
import { maxOf } from '../../util/lists.js';
import { filterHashOf } from '../engine/level-filter.js';
import { LOG_BLOCK_BYTES, readCompleteRecords } from '../engine/level-format.js';
import { decodeEdits } from '../engine/level-manifest.js';
import { RecentKeys } from './recent-keys.js';
import { prefixOf, RecentPrefixes } from './recent-prefixes.js';
import type { TableUpdate } from './table-lookup.js';

export interface FollowerOptions {
  /** The database's directory. */
  readonly path: string;
  readonly manifestName: string;
  readonly memtableBytes: number;
  readonly indexBytesMax: number;
  /** Passes an update to this thread at once, and resolves when the other threads have it too. */
  publish(update: TableUpdate): Promise<void>;
  readonly onGivenUp?: ((error: unknown) => void) | undefined;
}

/** The list of hashes is reused, unless a write has more keys than this. */
const KEPT_HASHES = 128 * 1024;

export class TableFollower {
  readonly recentPrefixes = new RecentPrefixes();
  private readonly recentKeys: RecentKeys;
  /** The hashes of the keys in the write that is in progress. */
  private written = new Int32Array(KEPT_HASHES);
  private writtenCount = 0;
  private readonly writtenPrefixes: number[] = [];
  /** The log of the current generation, and its size after the latest write. */
  private log = { number: 0, bytes: 0 };
  /** The log of the older generation, unless that has been cleared. */
  private olderLog: number | undefined;
  /** All logs with a lower number have been flushed. */
  private firstUnflushedLog = 0;
  /** Stays open, so that a brief shortage of file descriptors has no effect. */
  private manifest: number | undefined;
  private manifestOffset = 0;
  private published: Promise<unknown> = Promise.resolve();
  private isClosed = false;

  constructor(private readonly options: FollowerOptions) {
    this.recentKeys = RecentKeys.forMemtable(options.memtableBytes);
  }

  /** Must be called for each key of the next write. */
  addKey(key: Buffer): void {
    const { written } = this;
    if (this.writtenCount === written.length) {
      this.written = new Int32Array(2 * written.length);
      this.written.set(written);
    }
    this.written[this.writtenCount++] = filterHashOf(key);
    const prefix = prefixOf(key);
    if (prefix !== this.writtenPrefixes.at(-1)) this.writtenPrefixes.push(prefix);
  }

  /** Must be called before LevelDB gets the write. One loop for all keys lets their cache misses overlap. */
  beforeWrite(): void {
    for (let at = 0; at < this.writtenCount; at++) this.recentKeys.add(this.written[at]!);
    for (const prefix of this.writtenPrefixes) this.recentPrefixes.add(prefix);
  }

  /**
   * Must be called after opening, and after each write or compaction, even if it has failed. It may be called at any other
   * time when none is in progress. Calls must not overlap. Never rejects.
   */
  async catchUp(): Promise<void> {
    try {
      if (!this.isClosed) await this.follow();
    } catch (error) {
      this.close();
      this.recentKeys.saturate();
      this.publish(undefined);
      this.options.onGivenUp?.(error);
    }
    this.writtenCount = 0;
    if (this.written.length > KEPT_HASHES) this.written = new Int32Array(KEPT_HASHES);
    this.writtenPrefixes.length = 0;
  }

  close(): void {
    if (!this.isClosed && this.manifest !== undefined) closeSync(this.manifest);
    this.isClosed = true;
  }

  private async follow(): Promise<void> {
    const previousLog = this.log.number;
    this.findCurrentLog();
    this.publishChanges();
    await this.forgetFlushedKeys();
    if (this.log.number === previousLog || previousLog === 0) return;
    invariant(this.olderLog === undefined, 'LevelDB has started a third memtable');
    this.olderLog = previousLog;
    this.recentKeys.rotate();
    this.recentPrefixes.rotate();
    // LevelDB starts a new log before a write, so the write has gone there.
    this.beforeWrite();
    await this.forgetFlushedKeys();
  }

  private async forgetFlushedKeys(): Promise<void> {
    if (this.olderLog === undefined || this.olderLog >= this.firstUnflushedLog) return;
    await this.published;
    this.recentKeys.clearOlder();
    this.recentPrefixes.clearOlder();
    this.olderLog = undefined;
  }

  /** A log that has grown is still the current one, which saves listing a large directory after every write. */
  private findCurrentLog(): void {
    const { path } = this.options;
    const sizeOf = (number: number): number | undefined =>
      statSync(join(path, `${String(number).padStart(6, '0')}.log`), { throwIfNoEntry: false })?.size;
    const bytes = sizeOf(this.log.number);
    if (bytes !== undefined && (bytes > this.log.bytes || this.writtenCount === 0)) {
      this.log.bytes = bytes;
      return;
    }
    const logs = readdirSync(path).filter((name) => /^\d+\.log$/.test(name));
    const number = maxOf(logs.map(parseFloat), this.log.number);
    this.log = { number, bytes: sizeOf(number) ?? 0 };
  }

  private publishChanges(): void {
    const records = this.readNewRecords();
    if (records.length === 0) return;
    const { changes, logNumber } = decodeEdits(records);
    this.firstUnflushedLog = Math.max(this.firstUnflushedLog, logNumber);
    this.publish(changes);
  }

  private publish(changes: TableUpdate['changes']): void {
    const { publish, indexBytesMax } = this.options;
    this.published = publish({ recentKeys: this.recentKeys.memory, changes, indexBytesMax });
    // A failure is noticed by the next call that needs the result.
    this.published.catch(() => {});
  }

  private readNewRecords(): readonly Buffer[] {
    this.manifest ??= openSync(join(this.options.path, this.options.manifestName), 'r');
    const { size } = fstatSync(this.manifest);
    if (size === this.manifestOffset) return [];
    const start = this.manifestOffset - (this.manifestOffset % LOG_BLOCK_BYTES);
    const bytes = Buffer.allocUnsafe(size - start);
    const length = readSync(this.manifest, bytes, 0, bytes.length, start);
    const { records, end } = readCompleteRecords(bytes.subarray(0, length), this.manifestOffset - start);
    this.manifestOffset = start + end;
    return records;
  }
}
