/**
 * A real Redis of one test's own: a process on a free loopback port that keeps nothing, and one connection to it.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { connect, createServer, type Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import type { Reply } from '../../src/resp/reply.js';
import { requireDebian } from '../../testkit/debian.js';

const CONNECT_ATTEMPTS = 200;
const CONNECT_PAUSE_MS = 25;

const NEWLINE = Buffer.from('\r\n');

/** Commands that were sent together, with the replies that have come. */
interface Asked {
  readonly count: number;
  readonly replies: Reply[];
  readonly resolve: (replies: readonly Reply[]) => void;
}

export class RealRedis {
  private readonly decoder = new ReplyDecoder();
  private readonly waiting: Asked[] = [];

  private constructor(
    readonly port: number,
    private readonly process: ChildProcess,
    private readonly directory: string,
    private readonly socket: Socket,
  ) {
    socket.on('data', (chunk) => this.received(chunk));
  }

  /** `more`: settings as on its command line. */
  static async start(
    more: readonly string[] = [],
    program = requireDebian('redis-server'),
  ): Promise<RealRedis> {
    const port = await freePort();
    const directory = mkdtempSync(join(tmpdir(), 'talus-conformance-'));
    const options = [
      '--port',
      String(port),
      '--bind',
      '127.0.0.1',
      '--save',
      '',
      '--dir',
      directory,
      ...more,
    ];
    const child = spawn(program, options, { stdio: 'ignore' });
    endWithThisProcess(child);
    try {
      return new RealRedis(port, child, directory, await connected(port));
    } catch (thrown) {
      child.kill('SIGKILL');
      throw thrown;
    }
  }

  async send(argv: readonly Buffer[]): Promise<Reply> {
    const [reply] = await this.sendAll([argv]);
    return reply!;
  }

  /** In one write. Replies come in the order of the commands. */
  sendAll(commands: readonly (readonly Buffer[])[]): Promise<readonly Reply[]> {
    const parts: Buffer[] = [];
    for (const argv of commands) {
      parts.push(Buffer.from(`*${argv.length}\r\n`));
      for (const word of argv) parts.push(Buffer.from(`$${word.length}\r\n`), word, NEWLINE);
    }
    this.socket.write(Buffer.concat(parts));
    return new Promise((resolve) => {
      this.waiting.push({ count: commands.length, replies: [], resolve });
    });
  }

  async stop(): Promise<void> {
    this.socket.destroy();
    const exited = once(this.process, 'exit');
    this.process.kill('SIGTERM');
    await exited;
    rmSync(this.directory, { recursive: true, force: true });
  }

  private received(chunk: Buffer): void {
    this.decoder.feed(chunk);
    for (let reply = this.decoder.next(); reply !== undefined; reply = this.decoder.next()) {
      const { count, replies, resolve } = this.waiting[0]!;
      replies.push(reply);
      if (replies.length < count) continue;
      this.waiting.shift();
      resolve(replies);
    }
  }
}

/** However this process ends, unless it is killed outright: then nobody is left to do it. */
function endWithThisProcess(child: ChildProcess): void {
  const end = (): void => void child.kill('SIGKILL');
  process.once('exit', end);
  child.once('exit', () => process.off('exit', end));
}

async function freePort(): Promise<number> {
  const probe = createServer();
  probe.listen(0, '127.0.0.1');
  await once(probe, 'listening');
  const address = probe.address();
  probe.close();
  await once(probe, 'close');
  if (address === null || typeof address === 'string') throw new Error('a TCP server without a port');
  return address.port;
}

async function connected(port: number): Promise<Socket> {
  for (let attempt = 0; attempt < CONNECT_ATTEMPTS; attempt++) {
    const socket = connect(port, '127.0.0.1').setNoDelay(true);
    try {
      await once(socket, 'connect');
      return socket;
    } catch {
      await sleep(CONNECT_PAUSE_MS);
    }
  }
  throw new Error(`redis-server did not listen on ${port}`);
}
