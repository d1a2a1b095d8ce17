/**
 * A minimal pipelining RESP client for one server, used by import and export. It never retries: the caller
 * decides how to handle a lost connection.
 */
import type { Socket } from 'node:net';
import { ReplyDecoder } from '../../resp/decoder.js';
import type { Reply } from '../../resp/reply.js';
import { type Argv, encodeCommands } from './command-encoding.js';
import { CommandRejected, isTransientError } from './command-runner.js';
import { formatAddress, type ServerAddress, withCurrentCredentials } from './server-address.js';
import { describeSocketError, openSocket } from './socket.js';

/**
 * The connection was lost, or the server is temporarily unavailable. The outcome of unanswered commands is
 * unknown.
 */
export class Disconnected extends Error {
  override readonly name = 'Disconnected';
}

interface PendingPipeline {
  readonly count: number;
  readonly replies: Reply[];
  readonly resolve: (replies: readonly Reply[]) => void;
  readonly reject: (error: Error) => void;
}

/** Longer than a node waits for a quorum, and longer than it takes to read a large value. */
const REPLY_TIMEOUT_MS = 60_000;

export class RespClient {
  private readonly decoder = new ReplyDecoder();
  private readonly pending: PendingPipeline[] = [];
  private closeError: Error | undefined;

  /** Connects, authenticates, and selects the database given in the address. */
  static async open(server: ServerAddress): Promise<RespClient> {
    const address = withCurrentCredentials(server);
    const client = new RespClient(await openSocket(address), formatAddress(address));
    try {
      await client.handshake(address);
    } catch (error) {
      client.close();
      throw error;
    }
    return client;
  }

  private constructor(
    private readonly socket: Socket,
    private readonly server: string,
  ) {
    socket.on('data', (chunk: Buffer) => this.receive(chunk));
    socket.on('error', (error) => this.fail(describeSocketError(error)));
    socket.on('close', () => this.fail('closed by the server'));
    socket.on(
      'timeout',
      () => this.pending.length > 0 && this.fail(`no reply within ${REPLY_TIMEOUT_MS} ms`),
    );
    socket.setTimeout(REPLY_TIMEOUT_MS);
  }

  get isOpen(): boolean {
    return this.closeError === undefined;
  }

  /** Sends all commands in one write. Resolves with their replies in order, including error replies. */
  sendAll(commands: readonly Argv[]): Promise<readonly Reply[]> {
    if (this.closeError !== undefined) return Promise.reject(this.closeError);
    if (commands.length === 0) return Promise.resolve([]);
    this.socket.cork();
    for (const chunk of encodeCommands(commands)) this.socket.write(chunk);
    this.socket.uncork();
    return new Promise((resolve, reject) => {
      this.pending.push({ count: commands.length, replies: [], resolve, reject });
    });
  }

  /**
   * Sends one command. Throws `Disconnected` on a transient error reply and `CommandRejected` on a permanent
   * one.
   */
  async send(...argv: Argv): Promise<Reply> {
    const [reply] = await this.sendAll([argv]);
    if (reply!.kind !== 'error') return reply!;
    if (isTransientError(reply!.text))
      throw new Disconnected(`${this.server} is temporarily unavailable: ${reply!.text}`);
    throw new CommandRejected(`${this.server} rejected ${argv[0]}: ${reply!.text}`);
  }

  close(): void {
    this.fail('closed');
  }

  private async handshake({ user, password, database }: ServerAddress): Promise<void> {
    if (password !== undefined) await this.send('AUTH', ...(user === undefined ? [] : [user]), password);
    if (database !== undefined) await this.send('SELECT', database);
  }

  private receive(chunk: Buffer): void {
    try {
      this.decoder.feed(chunk);
      for (let reply = this.decoder.next(); reply !== undefined; reply = this.decoder.next())
        this.dispatchReply(reply);
    } catch (error) {
      this.fail((error as Error).message);
    }
  }

  private dispatchReply(reply: Reply): void {
    const [first] = this.pending;
    if (first === undefined) return this.fail('received an unexpected reply');
    first.replies.push(reply);
    if (first.replies.length < first.count) return;
    this.pending.shift();
    first.resolve(first.replies);
  }

  private fail(reason: string): void {
    if (this.closeError !== undefined) return;
    this.closeError = new Disconnected(`lost the connection to ${this.server}: ${reason}`);
    this.socket.destroy();
    for (const { reject } of this.pending.splice(0)) reject(this.closeError);
  }
}
