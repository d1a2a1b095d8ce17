/**
 * A simulated client connection. It feeds bytes to the real parser and reads bytes from the real encoder.
 * Requests may be split at any offset.
 *
 * The class is both the server connection's `ByteStream` and the client's socket. Each direction is a FIFO
 * queue. The client can still read what the server wrote before it died. Server-side events belong to the
 * server's process.
 */

import type { ByteStream } from '../../src/resp/byte-stream.js';
import { ClientMemory } from '../../src/resp/client-memory.js';
import { Connection, type ConnectionOptions, type RequestHandler } from '../../src/resp/connection.js';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { FairScheduler } from '../../src/resp/fair-scheduler.js';
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { Scheduler } from './scheduler.js';
import type { SimProcess } from './sim-env.js';

export interface ClientEvents {
  reply(reply: Reply): void;
  /** Called once, when the connection has closed. */
  closed(): void;
}

export interface ClientOptions {
  readonly scheduler: Scheduler;
  readonly random: Random;
  readonly proc: SimProcess;
  readonly connectionId: number;
  readonly limits: ConnectionOptions['limits'];
  readonly delayUsMax: number;
  open(connection: Connection): RequestHandler;
}

/** Maximum time until a client notices that the server is dead. */
const NOTICE_US_MAX = 20_000;

export class ClientConnection implements ByteStream {
  unsentBytes = 0;
  private server: Connection | undefined;
  private readonly toServer: Buffer[] = [];
  private readonly toClient: Buffer[] = [];
  private readonly decoder = new ReplyDecoder();
  private paused = false;
  private stalled = 0;
  private ending = false;
  /** True once the client receives no more events. */
  private isClosed = false;

  constructor(
    private readonly options: ClientOptions,
    private readonly events: ClientEvents,
  ) {
    this.atServer('client connect', () => this.accept());
  }

  // --- the client's side
  // -------------------------------------------------------------------------------------

  send(bytes: Buffer): void {
    for (const chunk of this.splitRandomly(bytes)) {
      this.toServer.push(chunk);
      this.atServer('client bytes', () => this.arrive(), chunk.length);
    }
  }

  /** Closes the connection abruptly from the client's side. */
  abort(): void {
    this.isClosed = true;
    this.atServer('client gone', () => this.server?.closed());
  }

  /** The server's process died. */
  serverDied(): void {
    const afterUs = this.options.delayUsMax + this.options.random.below(NOTICE_US_MAX);
    this.options.scheduler.after(afterUs, 'client notices', undefined, () => this.finish());
  }

  // --- the server's ByteStream
  // -------------------------------------------------------------------------------

  write(bytes: Buffer): void {
    this.toClient.push(bytes);
    this.unsentBytes += bytes.length;
    this.atClient('client reply', () => this.read(), bytes.length);
  }

  /** Simulated clients always read, so there is nothing to watch. */
  watch(): void {}

  pause(): void {
    this.paused = true;
  }

  resume(): void {
    this.paused = false;
    for (; this.stalled > 0; this.stalled--) this.atServer('client bytes', () => this.arrive());
  }

  end(): void {
    this.ending = true;
    if (this.toClient.length === 0) this.endBoth();
  }

  destroy(): void {
    this.toClient.length = 0;
    this.endBoth();
  }

  // --- internals
  // ---------------------------------------------------------------------------------------------

  /** Creates the server's connection before the first bytes are read, whichever event runs first. */
  private accept(): void {
    if (this.server !== undefined) return;
    const { connectionId, limits, proc } = this.options;
    const [remoteAddress, localAddress] = ['127.0.0.1:50000', '127.0.0.1:9221'];
    const options = {
      id: connectionId,
      remoteAddress,
      localAddress,
      limits,
      memory: new ClientMemory(proc),
      scheduler: new FairScheduler((run, stage) =>
        stage === undefined ? proc.defer(run) : proc.stages.defer(run, stage),
      ),
    };
    this.server = new Connection(this, options, (connection) => this.options.open(connection));
  }

  private arrive(): void {
    this.accept();
    if (this.paused) {
      this.stalled++;
      return;
    }
    const chunk = this.toServer.shift();
    if (chunk !== undefined) this.server!.received(chunk);
  }

  private read(): void {
    const bytes = this.toClient.shift();
    if (bytes === undefined) return;
    this.unsentBytes -= bytes.length;
    if (this.unsentBytes === 0) this.atServer('client drained', () => this.server!.drained());
    if (!this.isClosed) this.decode(bytes);
    if (this.ending && this.toClient.length === 0) this.endBoth();
  }

  private decode(bytes: Buffer): void {
    this.decoder.feed(bytes);
    for (let reply = this.decoder.next(); reply !== undefined; reply = this.decoder.next()) {
      if (!this.isClosed) this.events.reply(reply);
    }
  }

  private endBoth(): void {
    this.atServer('client gone', () => this.server!.closed());
    this.atClient('client closed', () => this.finish());
  }

  private finish(): void {
    if (this.isClosed) return;
    this.isClosed = true;
    this.events.closed();
  }

  private atServer(kind: string, run: () => void, size = 0): void {
    const { scheduler, random, delayUsMax, proc } = this.options;
    scheduler.after(random.below(delayUsMax), kind, proc, run, size);
  }

  private atClient(kind: string, run: () => void, size = 0): void {
    const { scheduler, random, delayUsMax } = this.options;
    scheduler.after(random.below(delayUsMax), kind, undefined, run, size);
  }

  /** Sometimes splits the bytes in two at a random offset. */
  private splitRandomly(bytes: Buffer): Buffer[] {
    const { random } = this.options;
    if (bytes.length < 2 || random.below(4) !== 0) return [bytes];
    const offset = 1 + random.below(bytes.length - 1);
    return [bytes.subarray(0, offset), bytes.subarray(offset)];
  }
}
