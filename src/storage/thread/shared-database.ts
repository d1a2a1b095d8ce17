/**
 * The host's handle on the LevelDB database that the storage thread uses. It serves only synchronous lookups, which
 * hold no snapshot (`storage/engine/level-snapshots.ts`).
 *
 * classic-level frees the block cache when the handle that opened the database is closed, even if other handles
 * remain. The host therefore opens it first and closes it last, so that a crash of the thread leaves it intact.
 */
import { ClassicLevel } from 'classic-level';
import { verifyChecksum } from '../engine/checksum-engine.js';
import { type Database, type DatabaseOptions, type DatabaseOwner, UNCACHED } from '../engine/level-engine.js';

/** Unlike `getSync`, the method that implements it does not look up the encodings on every call. */
interface NativeDatabase extends Database {
  _getSync(key: Buffer, options: typeof UNCACHED): Buffer | undefined;
}

export class SharedDatabase implements DatabaseOwner {
  private database: NativeDatabase | undefined;

  constructor(private readonly path: string) {}

  async open(options: DatabaseOptions): Promise<void> {
    const database = new ClassicLevel(this.path, options) as NativeDatabase;
    await database.open();
    this.database = database;
  }

  getManyNow(keys: readonly Buffer[]): readonly (Buffer | undefined)[] {
    const { database } = this;
    if (database === undefined) return [];
    const rows = keys.map((key) => database._getSync(key, UNCACHED));
    return rows.map((stored, at) => stored && verifyChecksum(keys[at]!, stored));
  }

  async close(): Promise<void> {
    const { database } = this;
    this.database = undefined;
    await database?.close();
  }
}
