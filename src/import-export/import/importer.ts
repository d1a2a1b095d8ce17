/**
 * `talus import` without its command line: from one Redis, from all masters of a cluster, or from a file, into the tables of a Talus.
 */
import { randomBytes } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { type RdbItem, RdbReader } from '../../rdb/file-reader.js';
import { MalformedValue } from '../../rdb/input.js';
import type { Env } from '../../runtime/env.js';
import { ask } from '../client/command-runner.js';
import { SteadyClient } from '../client/reconnecting-client.js';
import { itemsOf as itemsOfReply, textOf } from '../client/reply-accessors.js';
import type { ServerAddress } from '../client/server-address.js';
import type { Master } from '../source/cluster-masters.js';
import type { TableOf } from '../source/command-translator.js';
import type { Lag } from '../source/replication-lag.js';
import { Follower, type FollowerHost } from '../source/replicator.js';
import { releaseExpiries } from '../target/deferred-expiries.js';
import { Target } from '../target/import-target.js';
import { KeyFinder } from '../target/key-finder.js';
import { Tables } from '../target/target-tables.js';
import { FileCheck } from './file-check.js';
import { Loader } from './rdb-loader.js';

export interface ImportOptions {
  readonly to: ServerAddress;
  readonly tableOf: TableOf;
  /** The table for functions, where the source has no keys. */
  readonly firstTable: string;
  readonly mayMerge: boolean;
  readonly skipsModules: boolean;
  /** The source goes on changing during the copy. */
  readonly isLive: boolean;
}

export interface ImportHost {
  readonly env: Env;
  say(text: string): void;
}

const FILE_CHUNK_BYTES = 1024 * 1024;
const RUN_ID_BYTES = 8;
/** Nothing, or the mark that old versions of redis-cli leave there. */
const BEHIND_END = /^([0-9a-f]{40})?$/;
const GOES_ON =
  'goes on behind its data: an append-only file has the newest changes there. Let that server write an RDB file (BGSAVE)';

/** What all imports need: a way into the target. */
export class Import {
  private constructor(
    readonly host: Omit<FollowerHost, 'hasSiblings' | 'lag' | 'owns'>,
    private readonly options: Pick<ImportOptions, 'firstTable' | 'isLive'>,
    private readonly client: SteadyClient,
  ) {}

  static async begin(options: ImportOptions, { env, say }: ImportHost): Promise<Import> {
    const { to, mayMerge, isLive, skipsModules } = options;
    const client = await SteadyClient.open({ ...to, database: undefined });
    let lastWhy = '';
    const waits = (why: string): void => {
      if (why !== lastWhy) say(`the target takes nothing just now: ${why}`);
      lastWhy = why;
    };
    const [commands] = await ask(client, env, [['COMMAND']]);
    const finder = new KeyFinder(commands!);
    const runId = randomBytes(RUN_ID_BYTES).toString('hex');
    const target = new Target(
      { address: to, env, runId, waits, holdsExpiries: isLive, skipsModules },
      finder,
    );
    const tables = new Tables(client, env, target, mayMerge, say);
    return new Import({ ...options, env, say, target, tables }, options, client);
  }

  follow({ address, owns }: Master, lag: Lag, hasSiblings: boolean): Follower {
    return new Follower(address, { ...this.host, owns, lag, hasSiblings });
  }

  /** Loads a file. Nothing is written before the whole file has been read once and found sound. */
  async loadFile(path: string, progress: (share: string) => void): Promise<Loader> {
    const { keys, tables } = await this.checkFile(path, progress);
    const loader = new Loader(this.host);
    try {
      for (const table of tables) await this.host.tables.enter(table);
      for await (const item of itemsOf(path)) {
        await loader.take(item);
        if (item.kind === 'valueEnd') progress(`${loader.keys} of ${keys} keys loaded`);
      }
      await this.host.target.drained();
    } catch (error) {
      throw await this.explainFailure(error as Error);
    }
    return loader;
  }

  /** Adds to the error what the import has left in the target. No more commands may be added. */
  async explainFailure(error: Error): Promise<Error> {
    await this.host.target.drained().catch(() => {});
    return new Error(`${error.message}; ${this.describeLeftovers()}`);
  }

  /** Describes the state of the target after an import that ended before it had all data. */
  describeLeftovers(): string {
    const { target, mayMerge } = this.host;
    const tables = [...target.writtenTables].sort();
    if (tables.length === 0) return 'no keys were copied';
    const advice = mayMerge ? 'run the import again with --merge' : 'empty it before you begin again';
    return `a part of the data is in table ${tables.join(', ')}: ${advice}`;
  }

  /** Finishes the copy: writes what is left, and gives keys their real expiries. */
  async finish(): Promise<void> {
    const { target, tables, env } = this.host;
    await tables.enterForFunctions(this.options.firstTable);
    await target.finish();
    if (this.options.isLive)
      for (const table of tables.all) await releaseExpiries(this.client, env, table, target.hasHeldFields);
    this.close();
  }

  private async checkFile(path: string, progress: (share: string) => void): Promise<FileCheck> {
    const { tableOf, skipsModules } = this.host;
    // Without the right to CONFIG there is no limit here, and the target refuses what is too large.
    const [reply] = await this.client.askAll([['CONFIG', 'GET', 'proto-max-bulk-len']]);
    const wordBytesMax = Number(textOf(itemsOfReply(reply)[1]) ?? Number.POSITIVE_INFINITY);
    const check = new FileCheck({ tableOf, skipsModules, wordBytesMax });
    for await (const item of itemsOf(path)) {
      check.take(item);
      if (item.kind === 'valueEnd') progress(`${check.keys} keys checked`);
    }
    check.end(path);
    return check;
  }

  close(): void {
    this.host.target.close();
    this.client.close();
  }
}

async function* itemsOf(path: string): AsyncGenerator<RdbItem, void> {
  const reader = new RdbReader();
  let isOver = false;
  try {
    for await (const chunk of createReadStream(path, { highWaterMark: FILE_CHUNK_BYTES })) {
      reader.feed(chunk as Buffer);
      for (let item = reader.next(); item !== undefined; item = reader.next()) {
        yield item;
        isOver = item.kind === 'end';
      }
      if (isOver && !BEHIND_END.test(reader.rest().toString('latin1'))) throw new Error(`${path} ${GOES_ON}`);
    }
    if (isOver) return;
  } catch (error) {
    if (error instanceof MalformedValue)
      throw new Error(`${path} is no sound RDB file, or newer than those that are known: ${error.message}`);
    throw error;
  }
  throw new Error(`${path} is cut off: it ends in the middle`);
}
