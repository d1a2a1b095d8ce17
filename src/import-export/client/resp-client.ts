/**
 * A client of one server: commands out, replies in, in order. It repeats nothing: the caller decides what a broken connection means.
 */
import type { Socket } from 'node:net';
import { ReplyDecoder } from '../../resp/decoder.js';
import type { Reply } from '../../resp/reply.js';
import { type Argv, encodeCommands } from './command-encoding.js';
import { isPassing, Refused } from './command-runner.js';
import { type ServerAddress, shown, withCurrentCredentials } from './server-address.js';
import { openSocket, reasonOf } from './socket.js';

/** The outcome of commands that were sent and not answered is unknown; or the server isn't ready for any. */
export class Disconnected extends Error {
  override readonly name = 'Disconnected';
}

interface Asked {
  readonly count: number;
  readonly replies: Reply[];
  readonly resolve: (replies: readonly Reply[]) => void;
  readonly reject: (why: Error) => void;
}

/** Longer than any node waits for a majority, and than it takes to read a large value. */
const SILENCE_MS_MAX = 60_000;

export class Client {
  private readonly decoder = new ReplyDecoder();
  private readonly asked: Asked[] = [];
  private end: Error | undefined;

  /** Connects, shows the password, and selects the address's database. */
  static async open(server: ServerAddress): Promise<Client> {
    const address = withCurrentCredentials(server);
    const client = new Client(await openSocket(address), shown(address));
    try {
      await client.introduce(address);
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
    socket.on('error', (error) => this.fail(reasonOf(error)));
    socket.on('close', () => this.fail('it closed the connection'));
    socket.on('timeout', () => this.asked.length > 0 && this.fail(`no answer for ${SILENCE_MS_MAX} ms`));
    socket.setTimeout(SILENCE_MS_MAX);
  }

  get isOpen(): boolean {
    return this.end === undefined;
  }

  /** Sends all commands in one write. Resolves with the replies in their order, errors among them. */
  askAll(commands: readonly Argv[]): Promise<readonly Reply[]> {
    if (this.end !== undefined) return Promise.reject(this.end);
    if (commands.length === 0) return Promise.resolve([]);
    this.socket.cork();
    for (const piece of encodeCommands(commands)) this.socket.write(piece);
    this.socket.uncork();
    return new Promise((resolve, reject) => {
      this.asked.push({ count: commands.length, replies: [], resolve, reject });
    });
  }

  /** Sends one command. Throws Refused for an error that will not pass. */
  async ask(...argv: Argv): Promise<Reply> {
    const [reply] = await this.askAll([argv]);
    if (reply!.kind !== 'error') return reply!;
    if (isPassing(reply!.text)) throw new Disconnected(`${this.server} can't answer yet: ${reply!.text}`);
    throw new Refused(`${this.server} refuses ${argv[0]}: ${reply!.text}`);
  }

  close(): void {
    this.fail('closed');
  }

  private async introduce({ user, password, database }: ServerAddress): Promise<void> {
    if (password !== undefined) await this.ask('AUTH', ...(user === undefined ? [] : [user]), password);
    if (database !== undefined) await this.ask('SELECT', database);
  }

  private receive(chunk: Buffer): void {
    try {
      this.decoder.feed(chunk);
      for (let reply = this.decoder.next(); reply !== undefined; reply = this.decoder.next())
        this.settle(reply);
    } catch (error) {
      this.fail((error as Error).message);
    }
  }

  private settle(reply: Reply): void {
    const [first] = this.asked;
    if (first === undefined) return this.fail('it answers what nobody asked');
    first.replies.push(reply);
    if (first.replies.length < first.count) return;
    this.asked.shift();
    first.resolve(first.replies);
  }

  private fail(why: string): void {
    if (this.end !== undefined) return;
    this.end = new Disconnected(`the connection to ${this.server} is lost: ${why}`);
    this.socket.destroy();
    for (const { reject } of this.asked.splice(0)) reject(this.end);
  }
}
