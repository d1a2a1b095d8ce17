/** One connection of the load generator. It only counts replies, to keep the generator's CPU usage low. */
import { connect, type Socket } from 'node:net';
import { encodeCommand } from '../../testkit/resp-client.js';
import type { LoadPlan, Target } from './plan.js';
import { ReplyScanner } from './reply-scanner.js';

const READ_BYTES = 65_536;
/** All connections share this buffer. Each read is processed before the next one starts. */
const readBuffer = Buffer.allocUnsafeSlow(READ_BYTES);

export class RespSocket {
  /** Must be set before the first write. */
  onReplies: (count: number) => void = () => {};
  readonly scanner = new ReplyScanner();

  /** Connects and sends the plan's setup commands. Rejects if one of them fails. */
  static async open(
    target: Target,
    plan: Pick<LoadPlan, 'setupCommands'>,
    broken: (reason: Error) => void,
  ): Promise<RespSocket> {
    const opened = new RespSocket(target, broken);
    for (const words of plan.setupCommands ?? []) {
      const replied = new Promise<void>((resolve) => {
        opened.onReplies = () => resolve();
      });
      opened.write(Buffer.from(encodeCommand(words)));
      await replied;
      const { firstError } = opened.scanner;
      if (firstError !== undefined) throw new Error(`${words.join(' ')}: ${firstError}`);
    }
    return opened;
  }

  private readonly socket: Socket;
  private ended = false;

  private constructor({ host, port }: Target, broken: (reason: Error) => void) {
    const onread = {
      buffer: readBuffer,
      callback: (bytes: number): boolean => {
        const replies = this.scanner.feed(readBuffer, bytes);
        if (replies > 0) this.onReplies(replies);
        return true;
      },
    };
    this.socket = connect({ host, port, noDelay: true, onread });
    this.socket.on('error', (reason) => broken(new Error(`${host}:${port}: ${reason.message}`)));
    this.socket.on('close', () => {
      if (!this.ended) broken(new Error(`${host}:${port} closed the connection`));
    });
  }

  write(bytes: Buffer): void {
    this.socket.write(bytes);
  }

  close(): void {
    this.ended = true;
    this.socket.destroy();
  }
}
