/**
 * The host's handle on the LevelDB database that the storage thread uses. It serves only synchronous lookups, which
 * hold no snapshot (`storage/engine/level-snapshots.ts`).
 *
 * classic-level frees the block cache when the handle that opened the database is closed, even if other handles
 * remain. The host therefore opens it first and closes it last, so that a crash of the thread leaves it intact.
 */
import { ClassicLevel } from 'classic-level';
import { type InlineRead, NOT_READY } from '../engine/engine.js';
import { type Database, type DatabaseOptions, type DatabaseOwner, UNCACHED } from '../engine/level-engine.js';
import { verifyChecksum } from '../engine/row-checksum.js';
import { ASK_DATABASE, TableLookup, type TableUpdate } from '../lookup/table-lookup.js';
import { nodeFiles } from '../node-files.js';

/** Unlike `getSync`, the method that implements it does not look up the encodings on every call. */
interface NativeDatabase extends Database {
  _getSync(key: Buffer, options: typeof UNCACHED): Buffer | undefined;
}

export class SharedDatabase implements DatabaseOwner {
  private database: NativeDatabase | undefined;
  private lookup: TableLookup | undefined;

  constructor(private readonly path: string) {}

  get indexBytes(): number {
    return this.lookup?.memoryBytes ?? 0;
  }

  async open(options: DatabaseOptions): Promise<void> {
    const database = new ClassicLevel(this.path, options) as NativeDatabase;
    await database.open();
    this.lookup = new TableLookup(nodeFiles(this.path));
    this.database = database;
  }

  async updateTables(update: TableUpdate): Promise<void> {
    this.lookup?.update(update);
  }

  getNow(key: Buffer): InlineRead {
    if (this.database === undefined) return NOT_READY;
    const found = this.lookup!.getNow(key);
    const stored = found === ASK_DATABASE ? this.database._getSync(key, UNCACHED) : found;
    return stored && verifyChecksum(key, stored);
  }

  async close(): Promise<void> {
    const { database } = this;
    this.database = undefined;
    await this.lookup?.close();
    await database?.close();
  }
}
