/**
 * A short connection to a node's ordinary port, like any client's: commands out, replies back as plain values. Bounded in time and in bytes,
 * since a page of a collection may hold anything.
 */
import { connect, type Socket } from 'node:net';
import { DEFAULT_DECODER_LIMITS, ReplyDecoder } from '../../resp/decoder.js';
import type { Reply } from '../../resp/reply.js';
import { FormatError } from '../../util/bytes.js';

/** Bulk strings are Buffers; errors are thrown by `RespClient.ask`. */
export type PlainReply = Buffer | string | number | null | readonly PlainReply[];

const TALK_MS_MAX = 5000;
const REPLY_BYTES_MAX = 4 * 1024 * 1024;
const CRLF = Buffer.from('\r\n');

/** An error for the user of the page: the node's own, or why it can't be asked. */
export class RespError extends Error {}

export class RespClient {
  private readonly decoder = new ReplyDecoder({ ...DEFAULT_DECODER_LIMITS, replyBytesMax: REPLY_BYTES_MAX });
  /** Requests that have no answer yet, oldest first. */
  private readonly waiting: { resolve(answer: PlainReply): void; reject(why: Error): void }[] = [];
  /** Why the connection has ended; undefined while it is open. */
  private over: Error | undefined;

  private constructor(private readonly socket: Socket) {
    socket.setNoDelay(true);
    socket.setTimeout(TALK_MS_MAX, () => this.end(new RespError('the node does not answer')));
    socket.on('data', (chunk: Buffer) => this.take(chunk));
    socket.on('error', (error) => this.end(new RespError(`the node can't be asked: ${error.message}`)));
    socket.on('close', () =>
      this.end(
        new RespError('the node closed the connection (where clients speak TLS, the board can show no keys)'),
      ),
    );
  }

  /** Runs `talk` on a new connection, and closes that afterwards. */
  static async talk<T>(host: string, port: number, talk: (client: RespClient) => Promise<T>): Promise<T> {
    const client = new RespClient(connect({ host, port }));
    try {
      return await talk(client);
    } finally {
      client.socket.destroy();
    }
  }

  /** Sends a command. Rejects with a RespError. Calls may be pipelined. */
  ask(...words: readonly (string | Buffer)[]): Promise<PlainReply> {
    if (this.over !== undefined) return Promise.reject(this.over);
    const parts = words.flatMap((word) => {
      const bytes = Buffer.from(word as string);
      return [Buffer.from(`$${bytes.length}\r\n`), bytes, CRLF];
    });
    this.socket.write(Buffer.concat([Buffer.from(`*${words.length}\r\n`), ...parts]));
    return new Promise((resolve, reject) => {
      this.waiting.push({ resolve, reject });
    });
  }

  private take(chunk: Buffer): void {
    const { decoder } = this;
    try {
      decoder.feed(chunk);
      for (let reply = decoder.next(); reply !== undefined; reply = decoder.next()) {
        const waiting = this.waiting.shift();
        if (reply.kind === 'error') waiting?.reject(new RespError(reply.text));
        else waiting?.resolve(plainOf(reply));
      }
    } catch (error) {
      if (!(error instanceof FormatError)) throw error;
      const most = `more than ${REPLY_BYTES_MAX / 2 ** 20} MiB, or nothing that a node says`;
      this.end(new RespError(`this page is not shown: ${most} (${error.message})`));
    }
  }

  private end(why: Error): void {
    this.over ??= why;
    this.socket.destroy();
    for (const { reject } of this.waiting.splice(0)) reject(this.over);
  }
}

/** Nodes answer in RESP2 here. */
function plainOf(reply: Reply): PlainReply {
  if ('items' in reply) return reply.items.map(plainOf);
  if (reply.kind === 'bulk') return reply.bytes;
  if (reply.kind === 'integer') return Number(reply.value);
  return reply.kind === 'simple' ? reply.text : null;
}
