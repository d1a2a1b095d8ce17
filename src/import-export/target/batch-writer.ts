/**
 * Writes batches of commands into the target, one after the other, each exactly once, whatever happens to nodes and connections.
 *
 * A batch is a transaction that also writes its own name under a key of this writer, the mark. It runs only if the mark has not changed since the
 * batch before. So after an unknown outcome the mark shows whether the batch was done; and a batch that was sent twice and arrives late finds
 * another mark, and does nothing.
 */

import type { Reply } from '../../resp/reply.js';
import { type Env, pause } from '../../runtime/env.js';
import { type Argv, bytesOf } from '../client/command-encoding.js';
import { isPassing, Refused } from '../client/command-runner.js';
import { Client } from '../client/resp-client.js';
import type { ServerAddress } from '../client/server-address.js';
import { nameOf } from './key-finder.js';

export interface TargetHost {
  readonly address: ServerAddress;
  readonly env: Env;
  /** Part of this import's marks, so that they differ from those of other imports. */
  readonly runId: string;
  /** Keys expire only when the source says so (deferred-expiries.ts). */
  readonly holdsExpiries: boolean;
  /** Keys of modules were left out, and commands may name them. */
  readonly skipsModules: boolean;
  /** Reports why a batch has to be sent again: the target refuses it, or is away. */
  waits(why: string): void;
}

const PAUSE_MS = 250;
/** The copy fails when the target takes nothing for this long. */
const UNAVAILABLE_MS_MAX = 600_000;
/** RENAME's error for a missing key. */
const NO_KEY = 'ERR no such key';
/** XIDMPRECORD's errors for a message that was deleted, or whose ID the target's clock has not expired yet. No data is affected. */
const NOT_RECORDED = /^ERR (?:No such message|IID already exists)/;
const SHOWN_KEY_BYTES = 100;

export class BatchWriter {
  private client: Client | undefined;
  private database: string | undefined;
  private batches = 0;
  /** The tables in which a batch was executed, or had an unknown outcome. */
  readonly writtenTables = new Set<string>();

  constructor(
    private readonly host: TargetHost,
    readonly mark: string,
  ) {}

  /** Resolves when all of it is done. Rejects with an error that waiting won't mend. */
  async run(database: string, commands: readonly Argv[]): Promise<void> {
    this.batches += 1;
    const name = `${this.host.runId}:${this.batches}`;
    await this.persist((isAgain) => this.attempt(database, commands, name, isAgain));
  }

  /** Runs a command that no transaction can hold, and that may be done twice. */
  async runAlone(database: string, argv: Argv): Promise<void> {
    await this.persist(async () => {
      const client = await this.connected(database);
      const [reply] = await client.askAll([argv]);
      return isGone(reply!) ? undefined : this.judge(argv, reply!);
    });
  }

  close(): void {
    this.client?.close();
  }

  /** Repeats `attempt` until it answers undefined. Any other answer says why it has to be repeated. */
  private async persist(attempt: (isAgain: boolean) => Promise<string | undefined>): Promise<void> {
    const { env } = this.host;
    const beganMs = env.monotonicMs();
    for (let isAgain = false; ; isAgain = true) {
      const why = await attempt(isAgain).catch((error: Error) => {
        if (error instanceof Refused) throw error;
        return error.message;
      });
      if (why === undefined) return;
      if (env.monotonicMs() - beganMs > UNAVAILABLE_MS_MAX)
        throw new Error(`the target takes nothing: ${why}`);
      this.host.waits(why);
      await pause(env, PAUSE_MS);
    }
  }

  private async attempt(
    database: string,
    commands: readonly Argv[],
    name: string,
    isAgain: boolean,
  ): Promise<string | undefined> {
    const client = await this.connected(database);
    const { mark } = this;
    if (isAgain) {
      await client.ask('WATCH', mark);
      const seen = await client.ask('GET', mark);
      if (seen.kind === 'bulk' && seen.bytes.toString() === name) return undefined;
    }
    const head: Argv[] = isAgain ? [['MULTI']] : [['WATCH', mark], ['MULTI']];
    const isFirst = !this.writtenTables.has(database);
    this.writtenTables.add(database);
    const replies = await client.askAll([...head, ...commands, ['SET', mark, name], ['EXEC']]);
    if (isFirst && isAborted(replies.at(-1)!)) this.writtenTables.delete(database);
    return this.verdict(commands, replies.slice(head.length - 1));
  }

  /** Judges the replies to MULTI, to each command as it was queued, and to EXEC. */
  private verdict(commands: readonly Argv[], replies: readonly Reply[]): string | undefined {
    const done = replies.at(-1)!;
    if (done.kind === 'array') {
      for (const [at, argv] of commands.entries()) {
        const why = this.judge(argv, done.items[at]!);
        // The batch can't be sent again: the mark says that it was done.
        if (why !== undefined) throw new Refused(`the target has not done ${shownCommand(argv)}: ${why}`);
      }
      return undefined;
    }
    for (const [at, argv] of commands.entries()) {
      const why = this.judge(argv, replies[at + 1]!);
      if (why !== undefined) return why;
    }
    return this.judge(['EXEC'], done) ?? 'a slot has got another leader';
  }

  /** The reason of a temporary error; undefined when there is no error. Throws for any other error. */
  private judge(argv: Argv, reply: Reply): string | undefined {
    if (reply.kind !== 'error') return undefined;
    if (this.host.skipsModules && reply.text === NO_KEY) return undefined;
    if (nameOf(argv) === 'xidmprecord' && NOT_RECORDED.test(reply.text)) return undefined;
    if (isPassing(reply.text)) return reply.text;
    throw new Refused(`the target refuses ${shownCommand(argv)}: ${reply.text}`);
  }

  private async connected(database: string): Promise<Client> {
    const { host } = this;
    if (this.client?.isOpen !== true) {
      this.client = await Client.open({ ...host.address, database });
      this.database = database;
    }
    if (this.database !== database) {
      await this.client.ask('SELECT', database);
      this.database = database;
    }
    return this.client;
  }
}

function isAborted(reply: Reply): boolean {
  return reply.kind === 'error' && reply.text.startsWith('EXECABORT');
}

/** Whether a library that was to be deleted had been deleted already. */
function isGone(reply: Reply): boolean {
  return reply.kind === 'error' && reply.text === 'ERR Library not found';
}

/** The command's name, and its first argument, which is the key of most. */
function shownCommand(argv: Argv): string {
  const key =
    argv[1] === undefined ? '' : ` ${JSON.stringify(bytesOf(argv[1]).toString('utf8', 0, SHOWN_KEY_BYTES))}`;
  return `${nameOf(argv).toUpperCase()}${key}`;
}
