/**
 * A connection for the reads of a scan import, with automatic pipelining: the commands that concurrent readers
 * issue are sent together. It also detects which optional commands the server supports.
 */

import type { Reply } from '../../resp/reply.js';
import { type Env, yieldToEventLoop } from '../../runtime/env.js';
import type { Send } from '../client/collection-chunks.js';
import type { Argv } from '../client/command-encoding.js';
import { retryTransientErrors } from '../client/command-runner.js';
import { ReconnectingClient } from '../client/reconnecting-client.js';
import { replyText } from '../client/reply-accessors.js';
import { scanKeys } from '../client/scan-keys.js';
import { formatAddress, type ServerAddress } from '../client/server-address.js';

/** A key cannot be imported. The message gives the reason. Other keys are not affected. */
export class KeyNotImportable extends Error {
  override readonly name = 'KeyNotImportable';
}

export interface ServerTraits {
  /** False if the server lacks PEXPIRETIME, so that expiry times must be derived from PTTL. */
  readonly hasExpireTime: boolean;
  readonly hasFieldExpiries: boolean;
  /** True for Pika, in which one name can refer to several values of different types. */
  readonly isPika: boolean;
  readonly isClusterNode: boolean;
}

interface QueuedCommand {
  readonly argv: Argv;
  readonly resolve: (reply: Reply) => void;
  readonly reject: (error: Error) => void;
}

const UNKNOWN_COMMAND = /unknown|unsupported|not supported/i;
const REDIRECTION = /^(?:MOVED|ASK) /;
/** Errors that concern the connection or the server instead of one key. */
const SERVER_ERROR = /^(?:ERR )?(?:NOAUTH|MASTERDOWN|DENIED)/;
const PROBE_KEY = 'talus:import:probe';

export class ReadConnection {
  traits!: ServerTraits;
  private queue: QueuedCommand[] = [];
  private isSending = false;
  private isClosed = false;

  static async open(address: ServerAddress, env: Env): Promise<ReadConnection> {
    const connection = new ReadConnection(
      await ReconnectingClient.open(address),
      formatAddress(address),
      env,
    );
    try {
      connection.traits = await connection.detectTraits();
    } catch (error) {
      connection.close();
      throw error;
    }
    return connection;
  }

  private constructor(
    private readonly client: ReconnectingClient,
    readonly name: string,
    readonly env: Env,
  ) {}

  /** Sends a command that reads one key. Rejects with `KeyNotImportable` if the server cannot read that key. */
  readonly send: Send = (argv) =>
    new Promise((resolve, reject) => {
      const settle = (reply: Reply): void =>
        reply.kind === 'error' ? reject(this.toError(argv, reply.text)) : resolve(reply);
      this.enqueue({ argv, resolve: settle, reject });
    });

  /** Sends a command, and returns its reply even if it is an error. */
  call(argv: Argv): Promise<Reply> {
    return new Promise((resolve, reject) => this.enqueue({ argv, resolve, reject }));
  }

  /** Yields the names of all keys, one page at a time. */
  async *scan(): AsyncGenerator<readonly Buffer[]> {
    try {
      yield* scanKeys(this.client, this.env);
    } catch (error) {
      throw new Error(`cannot list the keys of ${this.name}: ${(error as Error).message}`);
    }
  }

  close(): void {
    this.isClosed = true;
    this.client.close();
  }

  private async detectTraits(): Promise<ServerTraits> {
    const [server, expireTime, fieldExpireTime] = await Promise.all([
      this.call(['INFO', 'server']),
      this.call(['PEXPIRETIME', PROBE_KEY]),
      this.call(['HPEXPIRETIME', PROBE_KEY, 'FIELDS', 1, PROBE_KEY]),
    ]);
    const info = replyText(server) ?? '';
    return {
      hasExpireTime: expireTime.kind !== 'error' || REDIRECTION.test(expireTime.text),
      // If the command exists but is not permitted, hashes are reported instead of losing their field expiries.
      hasFieldExpiries: fieldExpireTime.kind !== 'error' || !UNKNOWN_COMMAND.test(fieldExpireTime.text),
      isPika: /^pika_version:/m.test(info),
      isClusterNode: /^(?:redis|server)_mode:cluster/m.test(info),
    };
  }

  private toError(argv: Argv, text: string): Error {
    if (REDIRECTION.test(text))
      return new Error(
        `${this.name} redirected a read (${text}): use --cluster, and wait for any resharding to finish`,
      );
    if (SERVER_ERROR.test(text)) return new Error(`${this.name} rejected ${argv[0]}: ${text}`);
    return new KeyNotImportable(`${argv[0]} failed: ${text.replace(/, with args beginning with.*/s, '')}`);
  }

  private enqueue(command: QueuedCommand): void {
    this.queue.push(command);
    if (!this.isSending) void this.sendQueued();
  }

  /** Sends one pipeline at a time. The readers limit the size of the queue (`adaptive-batch.ts`). */
  private async sendQueued(): Promise<void> {
    this.isSending = true;
    do {
      await yieldToEventLoop(this.env);
      const { queue } = this;
      this.queue = [];
      try {
        if (this.isClosed) throw new Error(`the connection to ${this.name} is closed`);
        const replies = await retryTransientErrors(
          this.client,
          this.env,
          queue.map(({ argv }) => argv),
        );
        for (const [at, { resolve }] of queue.entries()) resolve(replies[at]!);
      } catch (error) {
        for (const { reject } of queue) reject(error as Error);
      }
    } while (this.queue.length > 0);
    this.isSending = false;
  }
}
