/**
 * A socket that sends arbitrary bytes and records what it receives, for tests at the level of the protocol.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { encodeRequest } from './resp-client.js';
import { eventually } from './wait.js';

const TIMEOUT_MS = 30_000;
const POLL_MS = 2;

export class RawSocket {
  /** Everything received so far, as Latin-1. */
  text = '';
  /** The other side has closed the connection, or the connection has failed. */
  isOver = false;

  static async connect(port: number, allowHalfOpen = true): Promise<RawSocket> {
    const raw = new RawSocket(connect({ port, host: '127.0.0.1', allowHalfOpen, noDelay: true }));
    await once(raw.socket, 'connect');
    return raw;
  }

  constructor(readonly socket: Socket) {
    socket.setEncoding('latin1').on('data', (text: string) => {
      this.text += text;
    });
    for (const event of ['error', 'end', 'close'])
      socket.on(event, () => {
        this.isOver = true;
      });
  }

  get bytes(): number {
    return this.text.length;
  }

  write(data: string | Buffer): void {
    if (!this.socket.destroyed) this.socket.write(data, () => {});
  }

  /** Resolves when the kernel has accepted all the data. */
  async written(data: Buffer): Promise<void> {
    await new Promise((resolve) => this.socket.write(data, resolve));
  }

  /** Closes the sending side only. */
  end(): void {
    this.socket.end();
  }

  destroy(): void {
    this.socket.destroy();
  }

  /** Waits until the condition holds or the connection is over, and returns the text received. */
  async until(condition: (socket: RawSocket) => boolean): Promise<string> {
    await this.wait(`${condition}`, () => condition(this) || this.isOver);
    return this.text;
  }

  untilText(pattern: RegExp): Promise<void> {
    return this.wait(`${pattern}`, () => pattern.test(this.text));
  }

  async untilOver(): Promise<string> {
    await this.wait('the end of the connection', () => this.isOver);
    return this.text;
  }

  private async wait(what: string, condition: () => boolean): Promise<void> {
    await eventually(
      () => `${what}; received ${JSON.stringify(this.text.slice(-200))}`,
      condition,
      TIMEOUT_MS,
      POLL_MS,
    );
  }
}

export function request(...args: readonly (string | Buffer)[]): Buffer {
  return encodeRequest(args);
}
