/**
 * Writes batches of commands into the target, one after the other, each exactly once, whatever happens to nodes and connections.
 *
 * A batch is a transaction that also writes its own name under a key of this writer, the mark. It runs only if the mark has not changed since the
 * batch before. So after an unknown outcome the mark shows whether the batch was done; and a batch that was sent twice and arrives late finds
 * another mark, and does nothing.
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
  /** Part of this import's marks, so that they differ from those of other imports. */
  readonly runId: string;
  /** Keys expire only when the source says so (deferred-expiries.ts). */
  readonly defersExpiries: boolean;
  /** Keys of modules were left out, and commands may name them. */
  readonly skipsModules: boolean;
  /** Reports why a batch has to be sent again: the target refuses it, or is away. */
  onRetry(reason: string): void;
}

const RETRY_DELAY_MS = 250;
/** The copy fails when the target takes nothing for this long. */
const UNAVAILABLE_MS_MAX = 600_000;
/** RENAME's error for a missing key. */
const NO_SUCH_KEY = 'ERR no such key';
/** XIDMPRECORD's errors for a message that was deleted, or whose ID the target's clock has not expired yet. No data is affected. */
const NOT_RECORDED = /^ERR (?:No such message|IID already exists)/;
const KEY_DISPLAY_BYTES = 100;

export class BatchWriter {
  private client: RespClient | undefined;
  private database: string | undefined;
  private batches = 0;
  /** The tables in which a batch was executed, or had an unknown outcome. */
  readonly writtenTables = new Set<string>();

  constructor(
    private readonly deps: TargetDeps,
    readonly markerKey: string,
  ) {}

  /** Resolves when all of it is done. Rejects with an error that waiting won't mend. */
  async run(database: string, commands: readonly Argv[]): Promise<void> {
    this.batches += 1;
    const batchId = `${this.deps.runId}:${this.batches}`;
    await this.retryUntilDone((isRetry) => this.attempt(database, commands, batchId, isRetry));
  }

  /** Runs a command that no transaction can hold, and that may be done twice. */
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

  /** Repeats `attempt` until it answers undefined. Any other answer says why it has to be repeated. */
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

  /** Judges the replies to MULTI, to each command as it was queued, and to EXEC. */
  private checkTransactionReplies(commands: readonly Argv[], replies: readonly Reply[]): string | undefined {
    const execReply = replies.at(-1)!;
    if (execReply.kind === 'array') {
      for (const [at, argv] of commands.entries()) {
        const reason = this.checkReply(argv, execReply.items[at]!);
        // The batch can't be sent again: the mark says that it was done.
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

  /** The reason of a temporary error; undefined when there is no error. Throws for any other error. */
  private checkReply(argv: Argv, reply: Reply): string | undefined {
    if (reply.kind !== 'error') return undefined;
    if (this.deps.skipsModules && reply.text === NO_SUCH_KEY) return undefined;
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

/** Whether a library that was to be deleted had been deleted already. */
function isLibraryNotFound(reply: Reply): boolean {
  return reply.kind === 'error' && reply.text === 'ERR Library not found';
}

/** The command's name, and its first argument, which is the key of most. */
function describeCommand(argv: Argv): string {
  const key =
    argv[1] === undefined
      ? ''
      : ` ${JSON.stringify(argToBuffer(argv[1]).toString('utf8', 0, KEY_DISPLAY_BYTES))}`;
  return `${commandName(argv).toUpperCase()}${key}`;
}
