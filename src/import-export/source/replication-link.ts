/**
 * The link to a master, as one of its replicas: login, the position to go on from, and then what the master sends.
 */
import type { Socket } from 'node:net';
import { type Argv, encodeCommands } from '../client/command-encoding.js';
import { formatAddress, type ServerAddress, withCurrentCredentials } from '../client/server-address.js';
import { describeSocketError, LinkBroken, openSocket } from '../client/socket.js';
import { type ReplicationItem, ReplicationParser } from './replication-parser.js';

/** A replica's position in a master's history. */
export interface ReplicationPosition {
  readonly replicationId: string;
  readonly offset: number;
}

/** A master pings every ten seconds as it comes, and sends empty lines while it prepares its data. */
const IDLE_TIMEOUT_MS = 60_000;
/** Says that nothing can replicate from this copy, so that no Sentinel makes it a master. */
const NO_PORT = 0;
/**
 * The newest Valkey whose RDB format Talus reads. Valkey writes the format of the version that a replica announces. Without one it uses the format
 * of 7.2, and aborts the transfer at the first hash field that expires.
 */
const VALKEY_VERSION = '9.1.0';
const TRANSIENT_ERROR = /^-(?:LOADING|NOMASTERLINK|MASTERDOWN|BUSY|TRYAGAIN)/;

export class ReplicationLink {
  private readonly parser = new ReplicationParser();
  private readonly items: AsyncGenerator<ReplicationItem, void>;
  receivedBytes = 0;
  private closeReason: string | undefined;

  static async open(server: ServerAddress): Promise<ReplicationLink> {
    const address = withCurrentCredentials(server);
    const source = new ReplicationLink(await openSocket(address), formatAddress(address));
    try {
      await source.handshake(address);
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
    socket.setTimeout(IDLE_TIMEOUT_MS, () => this.abort(`no data received for ${IDLE_TIMEOUT_MS / 1000} s`));
    socket.on('error', (error) => this.abort(describeSocketError(error)));
    this.items = this.read();
  }

  /** Asks for the changes after `known`, if the master still has them. Answers where they begin, and whether all data comes first. */
  async requestSync(
    lastPosition: ReplicationPosition | undefined,
  ): Promise<ReplicationPosition & { readonly isFullSync: boolean }> {
    const from =
      lastPosition === undefined ? ['?', -1] : [lastPosition.replicationId, lastPosition.offset + 1];
    const reply = await this.call('PSYNC', ...from);
    const [status, replicationId, offset] = reply.split(' ');
    if (status === '+FULLRESYNC' && replicationId !== undefined && /^\d+$/.test(offset ?? '')) {
      this.parser.expectRdb(Number(offset));
      return { replicationId, offset: Number(offset), isFullSync: true };
    }
    if (status === '+CONTINUE' && lastPosition !== undefined) {
      this.parser.expectCommands(lastPosition.offset);
      return {
        replicationId: replicationId ?? lastPosition.replicationId,
        offset: lastPosition.offset,
        isFullSync: false,
      };
    }
    throw this.rejectionError('the replication request', reply);
  }

  /** The next item that the master sends. Throws LinkBroken at the end. */
  async next(): Promise<ReplicationItem> {
    const { value, done } = await this.items.next();
    if (done === true || value === undefined)
      throw new LinkBroken(
        `lost the replication connection to ${this.name}: ${this.closeReason ?? 'closed by the server'}`,
      );
    if (value.kind === 'line' && value.text.startsWith('-'))
      throw this.rejectionError('further replication', value.text);
    return value;
  }

  acknowledge(offset: number): void {
    this.send(['REPLCONF', 'ACK', offset]);
  }

  /** Keeps the link alive while the master's data is still being loaded. */
  sendKeepalive(): void {
    if (this.socket.writable) this.socket.write('\n');
  }

  close(): void {
    this.socket.destroy();
  }

  private async handshake({ user, password }: ServerAddress): Promise<void> {
    if (password !== undefined) {
      const reply = await this.call('AUTH', ...(user === undefined ? [] : [user]), password);
      if (reply.startsWith('-')) throw this.rejectionError('the password', reply);
    }
    const pong = await this.call('PING');
    if (/^-(?:NOAUTH|DENIED)/.test(pong)) throw this.rejectionError('the connection', pong);
    // Servers that don't know an option answer an error, and work all the same.
    await this.call('REPLCONF', 'listening-port', NO_PORT);
    await this.call('REPLCONF', 'capa', 'eof', 'capa', 'psync2');
    await this.call('REPLCONF', 'version', VALKEY_VERSION);
  }

  private async call(...argv: Argv): Promise<string> {
    this.send(argv);
    const { value } = await this.items.next();
    if (value?.kind === 'line') return value.text;
    throw new LinkBroken(
      `lost the replication connection to ${this.name}: ${this.closeReason ?? 'closed by the server'}`,
    );
  }

  private rejectionError(request: string, reply: string): Error {
    const reason = `${this.name} rejected ${request}: ${reply.replace(/^-/, '')}`;
    return TRANSIENT_ERROR.test(reply) ? new LinkBroken(reason) : new Error(reason);
  }

  private send(argv: Argv): void {
    if (!this.socket.writable) return;
    for (const chunk of encodeCommands([argv])) this.socket.write(chunk);
  }

  private abort(reason: string): void {
    this.closeReason ??= reason;
    this.socket.destroy();
  }

  private async *read(): AsyncGenerator<ReplicationItem, void> {
    const { socket, parser } = this;
    try {
      for await (const chunk of socket) {
        this.receivedBytes += (chunk as Buffer).length;
        parser.feed(chunk as Buffer);
        for (let item = parser.next(); item !== undefined; item = parser.next()) yield item;
      }
    } catch (error) {
      // A socket that is destroyed ends its reader in this way.
      if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    }
  }
}
