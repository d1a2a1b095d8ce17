/**
 * A lightweight RESP client that pipelines commands and times them.
 *
 * To save CPU time, replies are delimited but not decoded. Errors are counted by their code. If the
 * connection closes, all pending commands are rejected, because an incomplete measurement is invalid.
 */
import { connect, type Socket } from 'node:net';

export type Argument = string | Buffer | number;

/** Encodes a command. */
export function command(...words: readonly Argument[]): Buffer {
  const parts: Buffer[] = [Buffer.from(`*${words.length}\r\n`)];
  for (const word of words) {
    const bytes = Buffer.isBuffer(word) ? word : Buffer.from(String(word));
    parts.push(Buffer.from(`$${bytes.length}\r\n`), bytes, NEWLINE);
  }
  return Buffer.concat(parts);
}

const NEWLINE = Buffer.from('\r\n');
const CR = 0x0d;

/** Finds the boundaries of replies in a RESP stream. */
export class ReplyScanner {
  private rest: Buffer = Buffer.alloc(0);
  /** The number of elements that the current reply still lacks. */
  private remaining = 1;
  /** The remaining bytes of the current bulk string, including its CRLF. */
  private skip = 0;
  private error = '';

  constructor(private readonly onReply: (error: string) => void) {}

  push(chunk: Buffer): void {
    let bytes = chunk;
    if (this.rest.length > 0) bytes = Buffer.concat([this.rest, chunk]);
    let at = 0;
    for (;;) {
      const skipped = Math.min(this.skip, bytes.length - at);
      this.skip -= skipped;
      at += skipped;
      if (this.skip > 0) break;
      if (skipped > 0) this.ended(0);
      const end = bytes.indexOf(CR, at);
      if (end < 0 || end + 1 >= bytes.length) break;
      this.line(bytes, at, end);
      at = end + 2;
    }
    this.rest = bytes.subarray(at);
  }

  private line(bytes: Buffer, from: number, to: number): void {
    const kind = String.fromCharCode(bytes[from]!);
    const text = bytes.toString('latin1', from + 1, to);
    if (kind === '$' && text !== '-1') {
      this.skip = Number(text) + 2;
      return;
    }
    if (kind === '-') this.error ||= text;
    this.ended(kind === '*' && text !== '-1' ? Number(text) : 0);
  }

  /** Handles the end of an element. For an array header, `more` is the length of the array. */
  private ended(more: number): void {
    this.remaining += more - 1;
    if (this.remaining > 0) return;
    const { error } = this;
    this.remaining = 1;
    this.error = '';
    this.onReply(error);
  }
}

interface Waiting {
  readonly sinceMs: number;
  readonly done: (tookMs: number) => void;
  readonly failed: (reason: Error) => void;
}

export class PipelinedClient {
  /** The number of error replies, by error code. */
  readonly errors = new Map<string, number>();
  private waiting: Waiting[] = [];
  private first = 0;
  private outgoing: Buffer[] = [];
  private closeReason: Error | undefined;

  static open(port: number): Promise<PipelinedClient> {
    return new Promise((resolve, reject) => {
      const socket = connect({ host: '127.0.0.1', port, noDelay: true });
      socket.once('error', reject);
      socket.once('connect', () => resolve(new PipelinedClient(socket)));
    });
  }

  private constructor(private readonly socket: Socket) {
    const scanner = new ReplyScanner((error) => this.replied(error));
    socket.on('data', (chunk: Buffer) => scanner.push(chunk));
    socket.on('error', (reason) => this.end(reason));
    socket.on('close', () => this.end(new Error('the connection was closed')));
  }

  /** The number of commands that have no reply yet. */
  get inFlight(): number {
    return this.waiting.length - this.first;
  }

  /** Resolves with the latency in milliseconds, counted from `sinceMs`. */
  send(bytes: Buffer, sinceMs = performance.now()): Promise<number> {
    if (this.closeReason !== undefined) return Promise.reject(this.closeReason);
    if (this.outgoing.length === 0) setImmediate(() => this.flush());
    this.outgoing.push(bytes);
    return new Promise((done, failed) => {
      this.waiting.push({ sinceMs, done, failed });
    });
  }

  /** Keeps `depth` commands in flight until `next` returns undefined. Returns their latencies. */
  async run(depth: number, next: () => Buffer | undefined): Promise<number[]> {
    const times: number[] = [];
    const drive = async (): Promise<void> => {
      for (let bytes = next(); bytes !== undefined; bytes = next()) times.push(await this.send(bytes));
    };
    await Promise.all(Array.from({ length: depth }, drive));
    return times;
  }

  close(): void {
    this.end(new Error('the client was closed'));
  }

  private flush(): void {
    if (this.closeReason !== undefined) return;
    this.socket.write(this.outgoing.length === 1 ? this.outgoing[0]! : Buffer.concat(this.outgoing));
    this.outgoing = [];
  }

  private replied(error: string): void {
    const request = this.waiting[this.first++]!;
    if (this.first >= 1024 || this.first === this.waiting.length) {
      this.waiting.splice(0, this.first);
      this.first = 0;
    }
    if (error !== '') this.count(error);
    request.done(performance.now() - request.sinceMs);
  }

  private count(error: string): void {
    const word = error.split(' ')[0]!;
    this.errors.set(word, (this.errors.get(word) ?? 0) + 1);
  }

  private end(reason: Error): void {
    if (this.closeReason !== undefined) return;
    this.closeReason = reason;
    this.socket.destroy();
    for (const { failed } of this.waiting.splice(0).slice(this.first)) failed(reason);
    this.first = 0;
  }
}

/** Returns a summary such as `ERR 3, TRYAGAIN 1`, or an empty string if there were no errors. */
export function summarizeErrors(clients: readonly PipelinedClient[]): string {
  const all = new Map<string, number>();
  for (const { errors } of clients) {
    for (const [word, count] of errors) all.set(word, (all.get(word) ?? 0) + count);
  }
  return [...all].map(([word, count]) => `${word} ${count}`).join(', ');
}
