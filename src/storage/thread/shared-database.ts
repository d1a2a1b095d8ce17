/**
 * The host's handle on the LevelDB database that the storage thread uses. It serves only synchronous lookups, which
 * hold no snapshot (`storage/engine/level-snapshots.ts`).
 *
 * classic-level frees the block cache when the handle that opened the database is closed, even if other handles
 * remain. The host therefore opens it first and closes it last, so that a crash of the thread leaves it intact.
 */
import { ClassicLevel } from 'classic-level';
import { verifyChecksum } from '../engine/checksum-engine.js';
import { type InlineRead, NOT_READY } from '../engine/engine.js';
import { type Database, type DatabaseOptions, type DatabaseOwner, UNCACHED } from '../engine/level-engine.js';

export class SharedDatabase implements DatabaseOwner {
  private database: Database | undefined;

  constructor(private readonly path: string) {}

  async open(options: DatabaseOptions): Promise<void> {
    const database: Database = new ClassicLevel(this.path, options);
    await database.open();
    this.database = database;
  }

  getNow(key: Buffer): InlineRead {
    if (this.database === undefined) return NOT_READY;
    const stored = this.database.getSync(key, UNCACHED);
    return stored && verifyChecksum(key, stored);
  }

  async close(): Promise<void> {
    const { database } = this;
    this.database = undefined;
    await database?.close();
  }
}
