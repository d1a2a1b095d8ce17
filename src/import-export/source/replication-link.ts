/**
 * The connection to a Redis master, from the replica's side. It performs the replication handshake, requests
 * a sync with PSYNC, and then delivers what the master sends as *items*: the parsed pieces of the RDB file
 * during a full sync, and then the replicated commands.
 */
import type { Socket } from 'node:net';
import { type Argv, encodeCommands } from '../client/command-encoding.js';
import { formatAddress, type ServerAddress, withCurrentCredentials } from '../client/server-address.js';
import { describeSocketError, LinkBroken, openSocket } from '../client/socket.js';
import { type ReplicationItem, ReplicationParser } from './replication-parser.js';

/** A position in a master's replication stream. */
export interface ReplicationPosition {
  readonly replicationId: string;
  readonly offset: number;
}

/** By default, a master pings every ten seconds, and it sends empty lines while it prepares the RDB file. */
const IDLE_TIMEOUT_MS = 60_000;
/**
 * Announcing port 0 signals that this replica accepts no connections, so Sentinel never promotes it to
 * master.
 */
const NO_PORT = 0;
/**
 * The newest Valkey whose RDB format Talus reads. Valkey writes the format of the version that a replica
 * announces. Without one it uses the format of 7.2, and aborts the transfer at the first hash field that
 * expires.
 */
const VALKEY_VERSION = '9.1.0';
const TRANSIENT_ERROR = /^-(?:LOADING|NOMASTERLINK|MASTERDOWN|BUSY|TRYAGAIN)/;
const SCAN_HINT = '(if the source does not support PSYNC, use --scan to copy its keys with ordinary reads)';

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

  /**
   * Sends PSYNC to request the changes after `lastPosition`. Returns the position at which the command stream
   * starts, and whether a full sync precedes it.
   */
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
    const error = this.rejectionError('the replication request', reply);
    throw error instanceof LinkBroken || lastPosition !== undefined
      ? error
      : new Error(`${error.message} ${SCAN_HINT}`);
  }

  /** Returns the next item from the master. Throws `LinkBroken` when the connection ends. */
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

  /** Keeps the connection alive while the RDB file is still being loaded. */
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
    // Errors are ignored, because a server that does not know an option can still replicate.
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
      // Destroying the socket ends the iteration with an error that has a code. `next` reports the closed
      // connection.
      if ((error as NodeJS.ErrnoException).code === undefined) throw error;
    }
  }
}
