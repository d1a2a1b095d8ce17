/**
 * A minimal RESP client for the dashboard's key browser. It opens a short-lived connection to a node's
 * standalone port (the client port on which the whole cluster looks like a single Redis server) and returns
 * replies as plain values. It limits both the wait for a reply and the reply's size, because collection
 * elements can be arbitrarily large.
 */
import { connect, type Socket } from 'node:net';
import { connect as connectTls, TLSSocket } from 'node:tls';
import { DEFAULT_DECODER_LIMITS, ReplyDecoder } from '../../resp/decoder.js';
import type { Reply } from '../../resp/reply.js';
import { FormatError } from '../../util/bytes.js';

/**
 * A decoded reply. Bulk strings are Buffers. Error replies are not represented: `RespClient.send` rejects
 * instead.
 */
export type PlainReply = Buffer | string | number | null | readonly PlainReply[];

export interface DataNode {
  readonly host: string;
  readonly respPort: number;
  /** The fingerprint of the certificate that the node has reported. Empty or absent if it has reported none. */
  readonly respTlsFingerprint?: string;
}

const IDLE_TIMEOUT_MS = 5000;
const REPLY_BYTES_MAX = 4 * 1024 * 1024;
const CRLF = Buffer.from('\r\n');

/** An error that is shown to the dashboard user: an error reply from the node, or a connection failure. */
export class RespError extends Error {
  override readonly name = 'RespError';
}

export class RespClient {
  private readonly decoder = new ReplyDecoder({ ...DEFAULT_DECODER_LIMITS, replyBytesMax: REPLY_BYTES_MAX });
  /** Requests that are waiting for a reply, oldest first. */
  private readonly pending: { resolve(reply: PlainReply): void; reject(error: Error): void }[] = [];
  /** The error that closed the connection, or undefined while it is open. */
  private closeError: Error | undefined;

  private constructor(private readonly socket: Socket) {
    socket.setNoDelay(true);
    socket.setTimeout(IDLE_TIMEOUT_MS, () => this.close(new RespError('timed out waiting for the node')));
    socket.on('data', (chunk: Buffer) => this.onData(chunk));
    socket.on('error', (error) => this.close(new RespError(`cannot reach the node: ${error.message}`)));
    socket.on('close', () => this.close(new RespError('the node closed the connection')));
  }

  /** Opens a connection, runs `use` on it, and closes it. */
  static async withConnection<T>(
    { host, respPort: port, respTlsFingerprint }: DataNode,
    use: (client: RespClient) => Promise<T>,
  ): Promise<T> {
    // The certificate may come from a CA that this process does not know, so it is pinned instead.
    const client = new RespClient(
      respTlsFingerprint ? connectTls({ host, port, rejectUnauthorized: false }) : connect({ host, port }),
    );
    try {
      await client.verifyNode(respTlsFingerprint);
      return await use(client);
    } finally {
      client.socket.destroy();
    }
  }

  /** Sends a command and returns its reply. Rejects with a `RespError`. Calls may be pipelined. */
  send(...args: readonly (string | Buffer)[]): Promise<PlainReply> {
    if (this.closeError !== undefined) return Promise.reject(this.closeError);
    const chunks = args.flatMap((arg) => {
      const bytes = Buffer.from(arg as string);
      return [Buffer.from(`$${bytes.length}\r\n`), bytes, CRLF];
    });
    this.socket.write(Buffer.concat([Buffer.from(`*${args.length}\r\n`), ...chunks]));
    return new Promise((resolve, reject) => {
      this.pending.push({ resolve, reject });
    });
  }

  /**
   * Rejects unless it is safe to send a password. A node may require TLS without having reported a certificate,
   * so even a plain connection must first get a reply. An error reply such as NOAUTH is enough.
   */
  private async verifyNode(fingerprint: string | undefined): Promise<void> {
    await this.send('PING').catch(() => {});
    if (this.closeError !== undefined) throw this.closeError;
    if (this.socket instanceof TLSSocket && this.socket.getPeerCertificate().fingerprint256 !== fingerprint)
      throw new RespError(
        "the node's TLS certificate is not the one that it reported; if it was just replaced, try again",
      );
  }

  private onData(chunk: Buffer): void {
    const { decoder } = this;
    try {
      decoder.feed(chunk);
      for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) {
        const request = this.pending.shift();
        if (reply.kind === 'error') request?.reject(new RespError(reply.text));
        else request?.resolve(toPlainReply(reply));
      }
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      const problem = `the reply is larger than ${REPLY_BYTES_MAX / 2 ** 20} MiB or is not valid RESP`;
      this.close(new RespError(`cannot display this page: ${problem} (${error.message})`));
    }
  }

  private close(error: Error): void {
    this.closeError ??= error;
    this.socket.destroy();
    for (const { reject } of this.pending.splice(0)) reject(this.closeError);
  }
}

/** Converts a reply to a plain value. Only RESP2 types occur, because this client never switches to RESP3. */
function toPlainReply(reply: Reply): PlainReply {
  if ('items' in reply) return reply.items.map(toPlainReply);
  if (reply.kind === 'bulk') return reply.bytes;
  if (reply.kind === 'integer') return Number(reply.value);
  return reply.kind === 'simple' ? reply.text : null;
}
