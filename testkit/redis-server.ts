/**
 * A real Redis or Valkey on a free loopback port, without persistence, and one connection to it. Replies are
 * decoded into Talus's own `Reply` type, so that tests can compare them with the replies of Talus.
 */
import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import type { TestContext } from 'node:test';
import { ReplyDecoder } from '../src/resp/decoder.js';
import type { Reply } from '../src/resp/reply.js';
import { Child } from './child.js';
import { type FoundProgram, findCondaProgram } from './conda.js';
import { requireDebian } from './debian.js';
import { removeDirectory, temporaryDirectory } from './directories.js';
import { freePort } from './ports.js';
import { encodeRequest } from './resp-client.js';

/** Servers that Debian lacks. The environment variable names a binary to use in place of conda-forge's. */
const SERVERS = {
  'redis-8': { variable: 'TALUS_TEST_REDIS_8', name: 'redis-server', version: '8.8' },
  'valkey-9': { variable: 'TALUS_TEST_VALKEY_9', name: 'valkey-server', version: '9.1' },
} as const;

export type CondaServer = keyof typeof SERVERS;

export class RealRedis {
  private readonly waiting: ((reply: Reply) => void)[] = [];

  /** `settings` are command-line arguments of the server. */
  static async start(
    settings: readonly string[] = [],
    program = requireDebian('redis-server'),
  ): Promise<RealRedis> {
    const port = await freePort();
    const directory = temporaryDirectory();
    const defaults = ['--port', `${port}`, '--bind', '127.0.0.1', '--save', '', '--dir', directory];
    const child = new Child([program, ...defaults, ...settings]);
    const kill = (): void => child.signal('SIGKILL');
    process.once('exit', kill);
    void child.done.then(() => process.off('exit', kill));
    let socket!: Socket;
    await child.waitFor(() => {
      socket = connect({ port, host: '127.0.0.1', noDelay: true });
      return once(socket, 'connect').then(Boolean, () => false);
    });
    return new RealRedis(port, child, directory, socket);
  }

  private constructor(
    readonly port: number,
    private readonly child: Child,
    private readonly directory: string,
    private readonly socket: Socket,
  ) {
    const decoder = new ReplyDecoder();
    socket.on('data', (chunk: Buffer) => {
      decoder.feed(chunk);
      for (let reply = decoder.next(); reply !== undefined; reply = decoder.next())
        this.waiting.shift()!(reply);
    });
  }

  async send(argv: readonly Buffer[]): Promise<Reply> {
    return (await this.sendAll([argv]))[0]!;
  }

  /** Sends the commands in one write, and returns their replies in order. */
  sendAll(commands: readonly (readonly Buffer[])[]): Promise<readonly Reply[]> {
    this.socket.write(Buffer.concat(commands.map(encodeRequest)));
    return Promise.all(commands.map(() => new Promise<Reply>((resolve) => this.waiting.push(resolve))));
  }

  async stop(): Promise<void> {
    this.socket.destroy();
    await this.child.stop();
    removeDirectory(this.directory);
  }
}

export function findServer(server: CondaServer): FoundProgram {
  const { variable, name, version } = SERVERS[server];
  const program = process.env[variable];
  return program === undefined ? findCondaProgram(`${name}-${version}`, name) : { program };
}

/** Runs Debian's Redis, or another binary, until the test ends. */
export async function startRedis(
  context: TestContext,
  settings: readonly string[] = [],
  program?: string,
): Promise<RealRedis> {
  const redis = await RealRedis.start(settings, program);
  context.after(() => redis.stop());
  return redis;
}

/** Runs the server until the test ends. If it is not available, skips the test and returns undefined. */
export async function startServer(
  context: TestContext,
  server: CondaServer,
  settings: readonly string[] = [],
): Promise<RealRedis | undefined> {
  const found = findServer(server);
  return 'program' in found
    ? startRedis(context, settings, found.program)
    : void context.skip(found.reasonMissing);
}
