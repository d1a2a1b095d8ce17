/**
 * Test harness for a `Connection`: a fake `ByteStream`, a handler that replies when the test tells it to, and
 * a manually driven event loop.
 */

import type { ByteStream } from '../../src/resp/byte-stream.js';
import { ClientMemory } from '../../src/resp/client-memory.js';
import type { RequestHandler } from '../../src/resp/connection.js';
import { Connection } from '../../src/resp/connection.js';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import type { ReplyCallback } from '../../src/resp/handler.js';
import type { ConnectionLimits } from '../../src/resp/limits.js';
import { DEFAULT_CONNECTION_LIMITS } from '../../src/resp/limits.js';
import { bulk } from '../../src/resp/reply.js';
import { realEnv } from '../../testkit/real-env.js';

export class FakeStream implements ByteStream {
  readonly writes: Buffer[] = [];
  unsentBytes = 0;
  paused = false;
  /** The timeout of each call to `watch`. */
  readonly watched: number[] = [];
  ended = false;
  destroyed = false;
  /** If true, written bytes count as unsent until the client reads them. */
  holding = false;

  write(bytes: Buffer): void {
    this.writes.push(bytes);
    if (this.holding) this.unsentBytes += bytes.length;
  }

  watch(timeoutMs: number): void {
    this.watched.push(timeoutMs);
  }

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
  }

  end(): void {
    this.ended = true;
  }

  destroy(): void {
    this.destroyed = true;
  }

  get text(): string {
    return Buffer.concat(this.writes).toString('latin1');
  }
}

export interface ReceivedRequest {
  readonly argv: readonly string[];
  readonly reply: ReplyCallback;
}

export interface ConnectionHarness {
  readonly stream: FakeStream;
  readonly connection: Connection;
  /** The requests passed to the handler, in order. */
  readonly requests: ReceivedRequest[];
  readonly closeEvents: { count: number };
  /** The reasons for which the connection hit an output limit. */
  readonly disconnectReasons: string[];
  send(text: string): void;
  /** Runs deferred callbacks until none is left. */
  settle(): void;
  /** Runs only the callbacks that are deferred now. Returns false if there were none. */
  runIteration(): boolean;
  /** Simulates the client reading all written bytes. */
  clientReads(): void;
}

export type Script = (requests: ReceivedRequest, connection: Connection) => 'resume' | 'hold' | undefined;

/**
 * Creates a harness. By default each request waits for the test to reply, and a command whose name starts
 * with `hold` blocks later requests.
 */
export function createHarness(
  limits: Partial<ConnectionLimits> = {},
  script: Script = () => undefined,
  memory = new ClientMemory(realEnv),
): ConnectionHarness {
  const stream = new FakeStream();
  const requests: ReceivedRequest[] = [];
  const closeEvents = { count: 0 };
  const disconnectReasons: string[] = [];
  let deferred: (() => void)[] = [];
  const runIteration = (): boolean => {
    const due = deferred;
    deferred = [];
    for (const run of due) run();
    return due.length > 0;
  };
  const settle = (): void => {
    while (runIteration());
  };
  const open = (connection: Connection): RequestHandler => ({
    execute: (argv, reply) => {
      const one: ReceivedRequest = { argv: argv.map(String), reply };
      requests.push(one);
      return script(one, connection) ?? (one.argv[0]!.startsWith('hold') ? 'hold' : 'resume');
    },
    closed: () => {
      closeEvents.count += 1;
    },
  });
  const connection = new Connection(
    stream,
    {
      id: 1,
      remoteAddress: '127.0.0.1:50000',
      localAddress: '127.0.0.1:9221',
      limits: { ...DEFAULT_CONNECTION_LIMITS, ...limits },
      memory,
      scheduler: new FairScheduler((run) => void deferred.push(run)),
      onOutputLimit: (_connection, reason) => void disconnectReasons.push(reason),
    },
    open,
  );
  const clientReads = (): void => {
    stream.unsentBytes = 0;
    connection.drained();
  };
  return {
    stream,
    connection,
    requests,
    closeEvents,
    disconnectReasons,
    send: (text) => connection.received(Buffer.from(text)),
    settle,
    runIteration,
    clientReads,
  };
}

/** Replies immediately with the command's name. */
export const echo: Script = ({ argv, reply }) => {
  reply(bulk(argv[0]!));
  return 'resume';
};
