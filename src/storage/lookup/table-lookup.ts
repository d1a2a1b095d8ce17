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
import { CorruptionError, catchCorruption } from '../corruption.js';
import { filterHashOf } from '../engine/level-filter.js';
import { type TableChanges, tableFileName } from '../engine/level-manifest.js';
import { FileReader, type InlinePolicy } from '../file-reader.js';
import type { Files } from '../files.js';
import { LiveTables, type Run } from './live-tables.js';
import { RecentKeys } from './recent-keys.js';
import { DELETED, type Search, type TableRead } from './table.js';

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
  private isClosed = false;

  /** The root of `files` is the database's directory. */
  constructor(files: Files) {
    this.files = new FileReader(files, tableFileName);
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
    const search = searchRuns(this.tables.runs, key, hash);
    for (let step = search.next(); ; ) {
      if (step.done) return step.value;
      const bytes = this.readNow(step.value);
      if (bytes === undefined) return ASK_DATABASE;
      step = resume(search, step.value, bytes);
    }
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
    const [recent, ...found] = await Promise.all([
      recentKeys.length === 0 ? [] : readDatabase(recentKeys),
      ...keys.map((key, at) =>
        isRecent[at]
          ? undefined
          : this.finish(searchRuns(this.tables.runs, key, hashes[at]!), readInline).catch(catchCorruption),
      ),
    ]);
    if (found.includes(ASK_DATABASE))
      return (await readDatabase(keys)).map((row, at) => (found[at] instanceof Error ? found[at] : row));
    let taken = 0;
    return found.map((value, at) => (isRecent[at] ? recent[taken++] : (value as Value | Error)));
  }

  close(): Promise<void> {
    this.isClosed = true;
    return this.files.close();
  }

  private isRecent(hash: number): boolean {
    return this.isClosed || this.recentKeys === undefined || this.recentKeys.mayContain(hash);
  }

  private async finish(search: Search<Value>, readInline: InlinePolicy): Promise<Lookup> {
    for (let step = search.next(); ; ) {
      if (step.done) return step.value;
      const read = step.value;
      // A read would open the file again, and keep its disk space in use.
      if (this.isClosed || !this.tables.has(read.table)) return ASK_DATABASE;
      const bytes =
        readInline(() => this.readNow(read)) ??
        (await this.files.read(read.table.number, read.offset, read.length).catch(() => undefined));
      if (bytes === undefined) return ASK_DATABASE;
      step = resume(search, read, bytes);
    }
  }

  private readNow({ table, offset, length }: TableRead): Buffer | undefined {
    try {
      return this.files.readNow(table.number, offset, length, 0, true);
    } catch {
      return undefined;
    }
  }
}

function* searchRuns(runs: readonly Run[], key: Buffer, hash: number): Search<Value> {
  for (let at = 0; at < runs.length; at++) {
    const table = runs[at]!.find(key);
    if (table === undefined || !table.mayContain(key, hash)) continue;
    const found = yield* table.search(key);
    if (found !== undefined) return found === DELETED ? undefined : found;
  }
  return undefined;
}

function resume(search: Search<Value>, read: TableRead, bytes: Buffer): IteratorResult<TableRead, Value> {
  try {
    return search.next(bytes);
  } catch (error) {
    if (!(error instanceof CorruptionError)) throw error;
    throw new CorruptionError(`${tableFileName(read.table.number)}: ${error.message}`);
  }
}
