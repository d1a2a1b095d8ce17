/**
 * Point reads of a LevelDB database that go directly to its table files (docs/internals/engine.md). Reading through
 * LevelDB would make it rewrite the whole tree again and again. Each thread has its own instance, which
 * `storage/lookup/table-follower.ts` keeps up to date.
 *
 * Invariant: for each key that `recentKeys` does not match, the tables have the result of every completed write.
 *
 * LevelDB itself serves the keys that match. It also takes over if a file cannot be read, which usually means that a
 * compaction has just deleted it, and reports the error otherwise.
 */

import { ChurnMap } from '../../util/churn-map.js';
import { CorruptionError, catchCorruption } from '../corruption.js';
import type { EngineRange } from '../engine/engine.js';
import { filterHashOf } from '../engine/level-filter.js';
import { type TableChanges, tableFileName } from '../engine/level-manifest.js';
import { FileReader, type InlinePolicy } from '../file-reader.js';
import type { Files } from '../files.js';
import { LiveTables, type Run } from './live-tables.js';
import { RecentKeys } from './recent-keys.js';
import { DELETED, type Table, type TableSource } from './table.js';
import { type ScanStep, scanRuns } from './table-scan.js';

type Value = Buffer | undefined;

export interface TableUpdate {
  /** The memory of the `RecentKeys`. It stays the same until the database is closed. */
  readonly recentKeys: SharedArrayBuffer;
  /** Undefined if the tables will not be read again. */
  readonly changes: TableChanges | undefined;
  readonly indexBytesMax: number;
}

/** The result for a key that must be read through LevelDB. */
export const ASK_DATABASE = 'ask the database';
export type Lookup = Value | typeof ASK_DATABASE;

export class TableLookup {
  /** Undefined until the first update. */
  private recentKeys: RecentKeys | undefined;
  private readonly tables = new LiveTables();
  private readonly files: FileReader;
  private readonly readsInFlight = new ChurnMap<string, Promise<Buffer>>();
  private isClosed = false;

  /** The root of `files` is the database's directory. */
  constructor(files: Files) {
    this.files = new FileReader(files, tableFileName);
  }

  get memoryBytes(): number {
    return this.tables.memoryBytes;
  }

  update({ recentKeys, changes, indexBytesMax }: TableUpdate): void {
    this.recentKeys ??= new RecentKeys(recentKeys);
    if (changes === undefined) return void this.close();
    this.tables.memoryBytesMax = indexBytesMax;
    this.tables.apply(changes);
    for (const [number, info] of changes) if (info === undefined) void this.files.release(number);
  }

  /** Blocks the event loop. Throws a `CorruptionError` if a block is corrupt. */
  getNow(key: Buffer): Lookup {
    const hash = filterHashOf(key);
    if (this.isRecent(hash)) return ASK_DATABASE;
    return searchRuns(this.tables.runs, key, hash, this.readNow);
  }

  /**
   * Reads the keys as of the time of the call. `readDatabase` must do so too. It is called at once for the recent keys,
   * which include all that a write in flight changes. The result for a key in a corrupt block is the error.
   */
  async getMany(
    keys: readonly Buffer[],
    readDatabase: (keys: readonly Buffer[]) => Promise<readonly Value[]>,
    readInline: InlinePolicy,
  ): Promise<readonly (Value | Error)[]> {
    const hashes = keys.map(filterHashOf);
    const isRecent = hashes.map((hash) => this.isRecent(hash));
    const recentKeys = keys.filter((_, at) => isRecent[at]);
    const pending: Promise<unknown>[] = [];
    const found = keys.map((key, at): Lookup | Error => {
      if (isRecent[at]) return undefined;
      const inline = readInline(() => ({ row: this.tryGetNow(key, hashes[at]!) }));
      if (inline !== undefined) return inline.row;
      pending.push(
        this.get(key, hashes[at]!)
          .catch(catchCorruption)
          .then((row) => {
            found[at] = row;
          }),
      );
      return undefined;
    });
    const [recent] = await Promise.all([recentKeys.length === 0 ? [] : readDatabase(recentKeys), ...pending]);
    if (found.includes(ASK_DATABASE))
      return (await readDatabase(keys)).map((row, at) => (found[at] instanceof Error ? found[at] : row));
    let taken = 0;
    return found.map((value, at) => (isRecent[at] ? recent[taken++] : (value as Value | Error)));
  }

  /** Ignores the memtables. Returns undefined if LevelDB must serve the step, and report any error. */
  scanNow(range: EngineRange, count: number, readInline: InlinePolicy): ScanStep | undefined {
    if (this.isClosed) return undefined;
    try {
      return scanRuns(this.tables.runs, range, count, (table, offset, length) =>
        readInline(() => this.readNow(table, offset, length)),
      );
    } catch {
      return undefined;
    }
  }

  close(): Promise<void> {
    this.isClosed = true;
    return this.files.close();
  }

  private isRecent(hash: number): boolean {
    return this.isClosed || this.recentKeys === undefined || this.recentKeys.mayContain(hash);
  }

  private tryGetNow(key: Buffer, hash: number): Lookup | Error {
    try {
      return searchRuns(this.tables.runs, key, hash, this.readNow);
    } catch (error) {
      return catchCorruption(error);
    }
  }

  /** Reads through the thread pool, and repeats the search after each read. */
  private async get(key: Buffer, hash: number): Promise<Lookup> {
    const { runs } = this.tables;
    const fetched = new Map<string, Buffer>();
    const fetching: Promise<unknown>[] = [];
    const source: TableSource = (table, offset, length) => {
      // A read would open the file again, and keep its disk space in use.
      if (this.isClosed || !this.tables.has(table)) return undefined;
      const place = `${table.number} ${offset}`;
      const bytes = fetched.get(place);
      if (bytes === undefined)
        fetching.push(this.readOnce(place, table, offset, length).then((read) => fetched.set(place, read)));
      return bytes;
    };
    for (;;) {
      const found = searchRuns(runs, key, hash, source);
      if (found !== ASK_DATABASE || !(await fetching.pop()?.catch(() => false))) return found;
    }
  }

  /** Hundreds of searches may reach a new table together, and all need its index and its filters. */
  private readOnce(place: string, table: Table, offset: number, length: number): Promise<Buffer> {
    let read = this.readsInFlight.get(place);
    if (read === undefined) {
      read = this.files.read(table.number, offset, length).finally(() => this.readsInFlight.delete(place));
      this.readsInFlight.set(place, read);
    }
    return read;
  }

  private readonly readNow: TableSource = (table, offset, length, into) => {
    try {
      return this.files.readNow(table.number, offset, length, true, into);
    } catch {
      return undefined;
    }
  };
}

function searchRuns(runs: readonly Run[], key: Buffer, hash: number, source: TableSource): Lookup {
  let table: Table | undefined;
  try {
    for (let at = 0; at < runs.length; at++) {
      table = runs[at]!.find(key);
      const found = table?.search(key, hash, source);
      if (typeof found === 'object') return found;
      if (found !== undefined) return found === DELETED ? undefined : ASK_DATABASE;
    }
    return undefined;
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error;
    throw new CorruptionError(`${tableFileName(table!.number)}: ${error.message}`);
  }
}
