/**
 * The link to a master, as one of its replicas: login, the position to go on from, and then what the master sends.
 */
import type { Socket } from 'node:net';
import { type Argv, encodeCommands } from '../client/command-encoding.js';
import { type ServerAddress, shown, withCurrentCredentials } from '../client/server-address.js';
import { LinkBroken, openSocket, reasonOf } from '../client/socket.js';
import { type ReplicaItem, ReplicaStream } from './replication-parser.js';

/** A replica's position in a master's history. */
export interface Position {
  readonly historyId: string;
  readonly offset: number;
}

/** A master pings every ten seconds as it comes, and sends empty lines while it prepares its data. */
const SILENCE_MS_MAX = 60_000;
/** Says that nothing can replicate from this copy, so that no Sentinel makes it a master. */
const NO_PORT = 0;
/**
 * The newest Valkey whose RDB format Talus reads. Valkey writes the format of the version that a replica announces. Without one it uses the format
 * of 7.2, and aborts the transfer at the first hash field that expires.
 */
const VALKEY_VERSION = '9.1.0';
const PASSING = /^-(?:LOADING|NOMASTERLINK|MASTERDOWN|BUSY|TRYAGAIN)/;

export class Source {
  private readonly stream = new ReplicaStream();
  private readonly items: AsyncGenerator<ReplicaItem, void>;
  receivedBytes = 0;
  private brokenBy: string | undefined;

  static async open(server: ServerAddress): Promise<Source> {
    const address = withCurrentCredentials(server);
    const source = new Source(await openSocket(address), shown(address));
    try {
      await source.introduce(address);
      return source;
    } catch (error) {
      source.close();
      throw error;
    }
  }

  private constructor(
    private readonly socket: Socket,
    private readonly name: string,
  ) {
    socket.setTimeout(SILENCE_MS_MAX, () => this.breakOff(`no word for ${SILENCE_MS_MAX / 1000} s`));
    socket.on('error', (error) => this.breakOff(reasonOf(error)));
    this.items = this.read();
  }

  /** Asks for the changes after `known`, if the master still has them. Answers where they begin, and whether all data comes first. */
  async follow(known: Position | undefined): Promise<Position & { readonly isWhole: boolean }> {
    const from = known === undefined ? ['?', -1] : [known.historyId, known.offset + 1];
    const answer = await this.call('PSYNC', ...from);
    const [word, historyId, offset] = answer.split(' ');
    if (word === '+FULLRESYNC' && historyId !== undefined && /^\d+$/.test(offset ?? '')) {
      this.stream.expectData(Number(offset));
      return { historyId, offset: Number(offset), isWhole: true };
    }
    if (word === '+CONTINUE' && known !== undefined) {
      this.stream.expectCommands(known.offset);
      return { historyId: historyId ?? known.historyId, offset: known.offset, isWhole: false };
    }
    throw this.refusal('to be copied', answer);
  }

  /** The next item that the master sends. Throws LinkBroken at the end. */
  async next(): Promise<ReplicaItem> {
    const { value, done } = await this.items.next();
    if (done === true || value === undefined)
      throw new LinkBroken(`the link to ${this.name} broke: ${this.brokenBy ?? 'it closed the connection'}`);
    if (value.kind === 'line' && value.text.startsWith('-')) throw this.refusal('to go on', value.text);
    return value;
  }

  acknowledge(offset: number): void {
    this.send(['REPLCONF', 'ACK', offset]);
  }

  /** Keeps the link alive while the master's data is still being loaded. */
  sayAlive(): void {
    if (this.socket.writable) this.socket.write('\n');
  }

  close(): void {
    this.socket.destroy();
  }

  private async introduce({ user, password }: ServerAddress): Promise<void> {
    if (password !== undefined) {
      const answer = await this.call('AUTH', ...(user === undefined ? [] : [user]), password);
      if (answer.startsWith('-')) throw this.refusal('the password', answer);
    }
    const pong = await this.call('PING');
    if (/^-(?:NOAUTH|DENIED)/.test(pong)) throw this.refusal('to talk', pong);
    // Servers that don't know an option answer an error, and work all the same.
    await this.call('REPLCONF', 'listening-port', NO_PORT);
    await this.call('REPLCONF', 'capa', 'eof', 'capa', 'psync2');
    await this.call('REPLCONF', 'version', VALKEY_VERSION);
  }

  private async call(...argv: Argv): Promise<string> {
    this.send(argv);
    const { value } = await this.items.next();
    if (value?.kind === 'line') return value.text;
    throw new LinkBroken(`the link to ${this.name} broke: ${this.brokenBy ?? 'it closed the connection'}`);
  }

  private refusal(what: string, answer: string): Error {
    const why = `${this.name} refuses ${what}: ${answer.replace(/^-/, '')}`;
    return PASSING.test(answer) ? new LinkBroken(why) : new Error(why);
  }

  private send(argv: Argv): void {
    if (!this.socket.writable) return;
    for (const piece of encodeCommands([argv])) this.socket.write(piece);
  }

  private breakOff(why: string): void {
    this.brokenBy ??= why;
    this.socket.destroy();
  }

  private async *read(): AsyncGenerator<ReplicaItem, void> {
    const { socket, stream } = this;
    try {
      for await (const chunk of socket) {
        this.receivedBytes += (chunk as Buffer).length;
        stream.feed(chunk as Buffer);
        for (let item = stream.next(); item !== undefined; item = stream.next()) yield item;
      }
    } catch (error) {
      // A socket that is destroyed ends its reader in this way.
      if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    }
  }
}
