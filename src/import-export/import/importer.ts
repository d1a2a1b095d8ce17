/**
 * The core of `talus import`: imports a Redis server, all masters of a Redis Cluster, or an RDB file into
 * Talus tables. The command-line handling is in `cli/data-transfer/import.ts`.
 *
 * A *table* is a Talus keyspace, comparable to a Redis database, and the *target* is the Talus cluster that
 * receives the data. A *live* import follows a running server as its replica.
 */

import { randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { type RdbItem, RdbReader } from '../../rdb/file-reader.js';
import { MalformedValue } from '../../rdb/input.js';
import type { Env } from '../../runtime/env.js';
import { plural } from '../../util/plural.js';
import { sendWithRetries } from '../client/command-runner.js';
import { ReconnectingClient } from '../client/reconnecting-client.js';
import { replyItems as itemsOfReply, replyText } from '../client/reply-accessors.js';
import type { ServerAddress } from '../client/server-address.js';
import type { Master } from '../source/cluster-masters.js';
import type { DatabaseToTable } from '../source/command-translator.js';
import type { ReplicationLag } from '../source/replication-lag.js';
import { Replicator, type ReplicatorDeps } from '../source/replicator.js';
import { restoreExpiries } from '../target/deferred-expiries.js';
import { EvictionGuard } from '../target/eviction-guard.js';
import { ImportTarget } from '../target/import-target.js';
import { KeyFinder } from '../target/key-finder.js';
import { TargetTables } from '../target/target-tables.js';
import { FileCheck } from './file-check.js';
import { IndexImport } from './index-import.js';
import { RdbLoader } from './rdb-loader.js';

export interface ImportOptions {
  readonly to: ServerAddress;
  /**
   * Maps a Redis database number to the table that receives its keys, or to undefined if the database is not
   * imported.
   */
  readonly tableOf: DatabaseToTable;
  /** The table that receives the function libraries if the source has no keys. */
  readonly firstTable: string;
  /** If true, the tables may already contain keys (`--merge`). */
  readonly mayMerge: boolean;
  readonly skipsModules: boolean;
  /** True if the import follows the changes of a running server as its replica. */
  readonly isLive: boolean;
}

export interface ImportDeps {
  readonly env: Env;
  report(text: string): void;
}

const FILE_CHUNK_BYTES = 1024 * 1024;
const RUN_ID_BYTES = 8;
/**
 * The data allowed after the end of an RDB file: nothing, or the EOF marker that old versions of redis-cli
 * leave there.
 */
const ALLOWED_TRAILER = /^([0-9a-f]{40})?$/;
const TRAILING_DATA_ERROR =
  'has data after the end of the RDB contents; it may be an append-only file with newer changes. Create an RDB file with BGSAVE and import that instead';

/** Holds the connections to the target, which every kind of import uses. */
export class Importer {
  private readonly indexImports: IndexImport[] = [];

  private constructor(
    readonly deps: Omit<ReplicatorDeps, 'hasSiblings' | 'lag' | 'owns'>,
    private readonly options: Pick<ImportOptions, 'to' | 'firstTable' | 'isLive'>,
    private readonly client: ReconnectingClient,
  ) {}

  static async open(options: ImportOptions, { env, report }: ImportDeps): Promise<Importer> {
    const { to, mayMerge, isLive, skipsModules } = options;
    const client = await ReconnectingClient.open({ ...to, database: undefined });
    let lastReason = '';
    const onRetry = (reason: string): void => {
      if (reason !== lastReason)
        report(`the target is temporarily not accepting writes, retrying: ${reason}`);
      lastReason = reason;
    };
    const [commands] = await sendWithRetries(client, env, [['COMMAND']]);
    const finder = new KeyFinder(commands!);
    const runId = randomBytes(RUN_ID_BYTES).toString('hex');
    const target = new ImportTarget(
      { address: to, env, runId, onRetry, defersExpiries: isLive, skipsModules },
      finder,
      new EvictionGuard(client, env, report),
    );
    const tables = new TargetTables(client, env, target, mayMerge, report);
    return new Importer({ ...options, env, report, target, tables }, options, client);
  }

  createReplicator({ address, owns }: Master, lag: ReplicationLag, hasSiblings: boolean): Replicator {
    return new Replicator(address, { ...this.deps, owns, lag, hasSiblings });
  }

  /** Creates the search indexes of the database that `source` selects. `finish` brings them up to date. */
  importIndexes(source: ServerAddress, table: string): Promise<void> {
    const { env, report } = this.deps;
    const indexImport = new IndexImport(source, { ...this.options.to, database: table }, env, report);
    this.indexImports.push(indexImport);
    return indexImport.start();
  }

  /** Imports an RDB file. Reads and validates the entire file before writing anything. */
  async loadFile(path: string, progress: (message: string) => void): Promise<RdbLoader> {
    const { keys, tables } = await this.checkFile(path, progress);
    const loader = new RdbLoader(this.deps);
    try {
      for (const table of tables) await this.deps.tables.prepare(table);
      for await (const item of readRdbItems(path)) {
        await loader.loadItem(item);
        if (item.kind === 'valueEnd') progress(`imported ${loader.keys} of ${plural(keys, 'key')}`);
      }
      await this.deps.target.drained();
    } catch (error) {
      throw await this.explainFailure(error as Error);
    }
    return loader;
  }

  /**
   * Waits for pending writes, and returns the error extended with a description of the data left in the
   * target. No commands may be added afterwards.
   */
  async explainFailure(error: Error): Promise<Error> {
    await this.deps.target.drained().catch(() => {});
    return new Error(`${error.message}; ${this.describeLeftovers()}`);
  }

  /** Describes the state of the target after an incomplete import. */
  describeLeftovers(): string {
    const { target, mayMerge } = this.deps;
    const tables = [...target.writtenTables].sort();
    if (tables.length === 0) return 'no keys were imported';
    const advice = mayMerge
      ? 'run the import again with --merge'
      : 'delete the partial data before you retry';
    return `partial data remains in ${tables.length === 1 ? 'table' : 'tables'} ${tables.join(', ')}: ${advice}`;
  }

  /**
   * Completes the import and flushes the remaining writes. A live import has shifted all expiries into the
   * far future, so that keys do not expire in Talus before the source deletes them. This method restores the
   * real expiries.
   */
  async finish(): Promise<void> {
    const { target, tables, env } = this.deps;
    await tables.prepareForFunctions(this.options.firstTable);
    // The size is checked before any key can expire. A table that is too full must still get its real expiries.
    const sizeError = await target.confirmStored().catch((error: Error) => error);
    await target.finish();
    if (this.options.isLive)
      for (const table of tables.all)
        await restoreExpiries(this.client, env, table, target.hasDeferredFieldExpiries);
    for (const indexImport of this.indexImports) await indexImport.finish();
    this.close();
    if (sizeError !== undefined) throw sizeError;
  }

  /** Returns the size of the largest argument that the target accepts, or undefined if CONFIG is not permitted. */
  async readArgBytesMax(): Promise<number | undefined> {
    const [reply] = await this.client.sendAll([['CONFIG', 'GET', 'proto-max-bulk-len']]);
    const limit = replyText(itemsOfReply(reply)[1]);
    return limit === undefined ? undefined : Number(limit);
  }

  private async checkFile(path: string, progress: (message: string) => void): Promise<FileCheck> {
    const { tableOf, skipsModules } = this.deps;
    // Without a known limit, the target rejects oversized values later.
    const argBytesMax = (await this.readArgBytesMax()) ?? Number.POSITIVE_INFINITY;
    const check = new FileCheck({ tableOf, skipsModules, argBytesMax });
    for await (const item of readRdbItems(path)) {
      check.checkItem(item);
      if (item.kind === 'valueEnd') progress(`checked ${plural(check.keys, 'key')}`);
    }
    check.throwIfFailed(path);
    return check;
  }

  close(): void {
    this.deps.target.close();
    this.client.close();
  }
}

async function* readRdbItems(path: string): AsyncGenerator<RdbItem, void> {
  const reader = new RdbReader();
  let hasReachedEnd = false;
  try {
    for await (const chunk of createReadStream(path, { highWaterMark: FILE_CHUNK_BYTES })) {
      reader.feed(chunk as Buffer);
      for (let item = reader.next(); item !== undefined; item = reader.next()) {
        yield item;
        hasReachedEnd = item.kind === 'end';
      }
      if (hasReachedEnd && !ALLOWED_TRAILER.test(reader.unreadBytes().toString('latin1')))
        throw new Error(`${path} ${TRAILING_DATA_ERROR}`);
    }
    if (hasReachedEnd) return;
  } catch (error) {
    if (error instanceof MalformedValue)
      throw new Error(
        `${path} is not a valid RDB file, or uses an unsupported newer format: ${error.message}`,
      );
    throw error;
  }
  throw new Error(`${path} is truncated`);
}
