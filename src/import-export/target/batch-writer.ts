/**
 * Writes batches of commands to the import target (the Talus cluster) in order and exactly once, despite node
 * and connection failures.
 *
 * Each batch is a MULTI/EXEC transaction that also stores the batch's ID in the writer's *marker key*, a
 * bookkeeping key in the table (the Talus keyspace) that the batch writes to. The transaction watches that
 * key, so it runs only if the marker has not changed. After an unknown outcome, the marker shows whether the
 * batch was applied. A duplicate of a batch that arrives late finds that the marker has changed, and has no
 * effect.
 */

import type { Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
import { type Argv, argToBuffer } from '../client/command-encoding.js';
import { CommandRejected, isTransientError } from '../client/command-runner.js';
import { RespClient } from '../client/resp-client.js';
import type { ServerAddress } from '../client/server-address.js';
import { commandName } from './key-finder.js';

export interface TargetDeps {
  readonly address: ServerAddress;
  readonly env: Env;
  /**
   * A unique ID for this import. It is part of every batch ID, so that markers of different imports never
   * match.
   */
  readonly runId: string;
  /**
   * If true, expiry times are shifted into the far future during the import, so that keys expire only when
   * the source deletes them (`deferred-expiries.ts`).
   */
  readonly defersExpiries: boolean;
  /**
   * If true, keys of unsupported module types were skipped, so replicated commands may refer to missing keys.
   */
  readonly skipsModules: boolean;
  /** Called before a batch is retried because the target rejected it or is unavailable. */
  onRetry(reason: string): void;
}

const RETRY_DELAY_MS = 250;
/** The import fails if the target accepts no writes for this long. */
const UNAVAILABLE_MS_MAX = 600_000;
/** RENAME's error for a missing key. */
const NO_SUCH_KEY = 'ERR no such key';
/** The error of BF.INSERT with NOCREATE for a missing key. */
const NO_SUCH_FILTER = 'ERR not found';
/**
 * XIDMPRECORD's errors for a message that was deleted, or whose ID has not yet expired by the target's clock.
 * They do not affect any data.
 */
const NOT_RECORDED = /^ERR (?:No such message|IID already exists)/;
const KEY_DISPLAY_BYTES = 100;

export class BatchWriter {
  private client: RespClient | undefined;
  private database: string | undefined;
  private batches = 0;
  /** The tables in which a batch was applied or had an unknown outcome. */
  readonly writtenTables = new Set<string>();

  constructor(
    private readonly deps: TargetDeps,
    readonly markerKey: string,
  ) {}

  /** Applies one batch, retrying as needed. Rejects on a permanent error. */
  async run(database: string, commands: readonly Argv[]): Promise<void> {
    this.batches += 1;
    const batchId = `${this.deps.runId}:${this.batches}`;
    await this.retryUntilDone((isRetry) => this.attempt(database, commands, batchId, isRetry));
  }

  /** Runs an idempotent command that is not allowed in a transaction. */
  async runWithoutTransaction(database: string, argv: Argv): Promise<void> {
    await this.retryUntilDone(async () => {
      const client = await this.ensureConnected(database);
      const [reply] = await client.sendAll([argv]);
      return isLibraryNotFound(reply!) ? undefined : this.checkReply(argv, reply!);
    });
  }

  close(): void {
    this.client?.close();
  }

  /** Calls `attempt` until it returns undefined. A string result is the reason why it must be retried. */
  private async retryUntilDone(attempt: (isRetry: boolean) => Promise<string | undefined>): Promise<void> {
    const { env } = this.deps;
    const startMs = env.monotonicMs();
    for (let isRetry = false; ; isRetry = true) {
      const reason = await attempt(isRetry).catch((error: Error) => {
        if (error instanceof CommandRejected) throw error;
        return error.message;
      });
      if (reason === undefined) return;
      if (env.monotonicMs() - startMs > UNAVAILABLE_MS_MAX)
        throw new Error(`the target is not accepting writes: ${reason}`);
      this.deps.onRetry(reason);
      await pause(env, RETRY_DELAY_MS);
    }
  }

  private async attempt(
    database: string,
    commands: readonly Argv[],
    batchId: string,
    isRetry: boolean,
  ): Promise<string | undefined> {
    const client = await this.ensureConnected(database);
    const { markerKey } = this;
    if (isRetry) {
      await client.send('WATCH', markerKey);
      const marker = await client.send('GET', markerKey);
      if (marker.kind === 'bulk' && marker.bytes.toString() === batchId) return undefined;
    }
    const prefix: Argv[] = isRetry ? [['MULTI']] : [['WATCH', markerKey], ['MULTI']];
    const isFirst = !this.writtenTables.has(database);
    this.writtenTables.add(database);
    const replies = await client.sendAll([...prefix, ...commands, ['SET', markerKey, batchId], ['EXEC']]);
    if (isFirst && isAborted(replies.at(-1)!)) this.writtenTables.delete(database);
    return this.checkTransactionReplies(commands, replies.slice(prefix.length - 1));
  }

  /**
   * Checks the replies to MULTI, to each queued command, and to EXEC. Returns the reason to retry, or
   * undefined if the batch was applied.
   */
  private checkTransactionReplies(commands: readonly Argv[], replies: readonly Reply[]): string | undefined {
    const execReply = replies.at(-1)!;
    if (execReply.kind === 'array') {
      for (const [at, argv] of commands.entries()) {
        const reason = this.checkReply(argv, execReply.items[at]!);
        // The batch cannot be retried, because the marker already records it as applied.
        if (reason !== undefined)
          throw new CommandRejected(`the target failed to execute ${describeCommand(argv)}: ${reason}`);
      }
      return undefined;
    }
    for (const [at, argv] of commands.entries()) {
      const reason = this.checkReply(argv, replies[at + 1]!);
      if (reason !== undefined) return reason;
    }
    return this.checkReply(['EXEC'], execReply) ?? "a slot's leader changed";
  }

  /**
   * Returns the text of a transient error, or undefined if the command succeeded or its error can be ignored.
   * Throws on any other error.
   */
  private checkReply(argv: Argv, reply: Reply): string | undefined {
    if (reply.kind !== 'error') return undefined;
    if (this.deps.skipsModules && reply.text === NO_SUCH_KEY) return undefined;
    if (this.deps.skipsModules && commandName(argv) === 'bf.insert' && reply.text === NO_SUCH_FILTER)
      return undefined;
    if (commandName(argv) === 'xidmprecord' && NOT_RECORDED.test(reply.text)) return undefined;
    if (isTransientError(reply.text)) return reply.text;
    throw new CommandRejected(`the target rejected ${describeCommand(argv)}: ${reply.text}`);
  }

  private async ensureConnected(database: string): Promise<RespClient> {
    const { deps } = this;
    if (this.client?.isOpen !== true) {
      this.client = await RespClient.open({ ...deps.address, database });
      this.database = database;
    }
    if (this.database !== database) {
      await this.client.send('SELECT', database);
      this.database = database;
    }
    return this.client;
  }
}

function isAborted(reply: Reply): boolean {
  return reply.kind === 'error' && reply.text.startsWith('EXECABORT');
}

/** Returns true if the reply says that a library to be deleted no longer exists. */
function isLibraryNotFound(reply: Reply): boolean {
  return reply.kind === 'error' && reply.text === 'ERR Library not found';
}

/** Formats the command's name and its first argument, which is usually the key. */
function describeCommand(argv: Argv): string {
  const key =
    argv[1] === undefined
      ? ''
      : ` ${JSON.stringify(argToBuffer(argv[1]).toString('utf8', 0, KEY_DISPLAY_BYTES))}`;
  return `${commandName(argv).toUpperCase()}${key}`;
}
