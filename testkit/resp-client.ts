/**
 * A minimal RESP2 client that never retries, reconnects or follows redirects.
 *
 * Every command has one of three outcomes, and the checkers depend on the distinction:
 * - `ok`: the server replied successfully.
 * - `fail`: the command definitely had no effect, because the server returned an error or it was never sent.
 * - `unknown`: the command may have taken effect, or still may. This covers a timeout, a connection that
 *   closed after sending, and `-UNCERTAIN`.
 *
 * A timeout closes the connection, because replies carry no ID and a late reply would be attributed to the
 * next command. Commands can be pipelined. Those issued in one event loop iteration are sent in one write.
 */
import { connect, type Socket } from 'node:net';
import { RespParser, type RespReply } from './resp-parser.js';

export type Outcome =
  | { readonly kind: 'ok'; readonly reply: Exclude<RespReply, { kind: 'error' }> }
  | { readonly kind: 'fail'; readonly error: string }
  | { readonly kind: 'unknown'; readonly error: string };

export interface Address {
  readonly host: string;
  readonly port: number;
}

export type PlainValue = string | number | null | readonly PlainValue[];

interface Pending {
  readonly settle: (outcome: Outcome) => void;
  readonly deadlineMs: number;
  isSent: boolean;
}

export class RespClient {
  private readonly parser = new RespParser();
  private readonly pending: Pending[] = [];
  /** Number of settled entries at the front of `pending`. They are removed in bulk. */
  private settled = 0;
  private outgoing = '';
  private timer: NodeJS.Timeout | undefined;
  private endedBy: string | undefined;

  /** Rejects if the connection is not established within `timeoutMs`. In that case nothing was sent. */
  static connect(address: Address, timeoutMs: number): Promise<RespClient> {
    return new Promise((resolve, reject) => {
      const socket = connect({ host: address.host, port: address.port, noDelay: true });
      const timer = setTimeout(() => socket.destroy(new Error('ETIMEDOUT')), timeoutMs);
      socket.once('error', (error) => {
        clearTimeout(timer);
        reject(error);
      });
      socket.once('connect', () => {
        clearTimeout(timer);
        socket.removeAllListeners('error');
        resolve(new RespClient(socket, timeoutMs));
      });
    });
  }

  private constructor(
    private readonly socket: Socket,
    private readonly timeoutMs: number,
  ) {
    socket.on('data', (chunk: Buffer) => this.receive(chunk));
    socket.on('error', (error: NodeJS.ErrnoException) => this.end(error.code ?? error.message));
    socket.on('end', () => this.end('EOF'));
    socket.on('close', () => this.end('closed'));
  }

  get isOpen(): boolean {
    return this.endedBy === undefined;
  }

  call(...args: readonly string[]): Promise<Outcome> {
    if (this.endedBy !== undefined) {
      return Promise.resolve({ kind: 'fail', error: `not sent: ${this.endedBy}` });
    }
    if (this.outgoing === '') setImmediate(() => this.flush());
    this.outgoing += encodeCommand(args);
    return new Promise((settle) => {
      this.pending.push({ settle, deadlineMs: performance.now() + this.timeoutMs, isSent: false });
      this.timer ??= setTimeout(() => this.checkDeadline(), this.timeoutMs);
    });
  }

  /** Returns the reply as a plain value. Rejects if the command fails or its outcome is unknown. */
  async query(...args: readonly string[]): Promise<PlainValue> {
    const outcome = await this.call(...args);
    if (outcome.kind !== 'ok') throw new Error(`${args.join(' ').slice(0, 100)}: ${outcome.error}`);
    return plainValue(outcome.reply);
  }

  /** Returns the reply as a plain value, or else the error message. */
  async valueOrError(...args: readonly string[]): Promise<PlainValue> {
    const outcome = await this.call(...args);
    return outcome.kind === 'ok' ? plainValue(outcome.reply) : outcome.error;
  }

  close(): void {
    this.end('closed here');
  }

  private flush(): void {
    if (this.endedBy !== undefined) return;
    for (let index = this.pending.length - 1; index >= this.settled; index--) {
      if (this.pending[index]!.isSent) break;
      this.pending[index]!.isSent = true;
    }
    this.socket.write(this.outgoing);
    this.outgoing = '';
  }

  private receive(chunk: Buffer): void {
    this.parser.push(chunk);
    try {
      for (let reply = this.parser.next(); reply; reply = this.parser.next()) this.settleNext(reply);
    } catch (error) {
      this.end(`protocol: ${(error as Error).message}`);
    }
  }

  private settleNext(reply: RespReply): void {
    const pending = this.pending[this.settled];
    if (!pending?.isSent) throw new Error('received a reply without a pending command');
    this.settled++;
    if (this.settled >= 64 || this.settled === this.pending.length) {
      this.pending.splice(0, this.settled);
      this.settled = 0;
    }
    pending.settle(outcomeOf(reply));
  }

  /** All commands have the same timeout, so only the oldest one needs to be checked. */
  private checkDeadline(): void {
    this.timer = undefined;
    const oldest = this.pending[this.settled];
    if (!oldest) return;
    const leftMs = oldest.deadlineMs - performance.now();
    if (leftMs <= 0) this.end('timeout');
    else this.timer = setTimeout(() => this.checkDeadline(), Math.ceil(leftMs));
  }

  private end(reason: string): void {
    if (this.endedBy !== undefined) return;
    this.endedBy = reason;
    clearTimeout(this.timer);
    this.socket.destroy();
    const left = this.pending.splice(0).slice(this.settled);
    this.settled = 0;
    for (const { settle, isSent } of left) {
      settle(isSent ? { kind: 'unknown', error: reason } : { kind: 'fail', error: `not sent: ${reason}` });
    }
  }
}

/**
 * Sends commands one after the other on a new connection. Returns the first outcome that is not `ok`, or the
 * last.
 */
export async function callOnce(
  address: Address,
  timeoutMs: number,
  ...commands: readonly (readonly string[])[]
): Promise<Outcome> {
  const client = await RespClient.connect(address, timeoutMs).catch((error: Error) => error);
  if (client instanceof Error) return { kind: 'fail', error: `not sent: ${client.message}` };
  let outcome = await client.call(...commands[0]!);
  for (const args of commands.slice(1)) if (outcome.kind === 'ok') outcome = await client.call(...args);
  client.close();
  return outcome;
}

function outcomeOf(reply: RespReply): Outcome {
  if (reply.kind !== 'error') return { kind: 'ok', reply };
  const isUncertain = reply.text.startsWith('UNCERTAIN');
  return { kind: isUncertain ? 'unknown' : 'fail', error: reply.text };
}

export function encodeCommand(args: readonly string[]): string {
  let text = `*${args.length}\r\n`;
  for (const arg of args) text += `$${Buffer.byteLength(arg)}\r\n${arg}\r\n`;
  return text;
}

/** Like `encodeCommand`, for arguments that may be binary. */
export function encodeRequest(args: readonly (string | Buffer)[]): Buffer {
  const parts = args.flatMap((arg) => [`$${Buffer.byteLength(arg)}\r\n`, arg, '\r\n']);
  return Buffer.concat([`*${args.length}\r\n`, ...parts].map((part) => Buffer.from(part)));
}

export function plainValue(reply: RespReply): PlainValue {
  if (reply.kind === 'null') return null;
  if (reply.kind === 'array') return reply.items.map(plainValue);
  return reply.kind === 'integer' ? reply.value : reply.text;
}
