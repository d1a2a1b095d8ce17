/**
 * The RESP server. It accepts TCP or TLS connections and creates a `Connection` for each. This file,
 * resp/shared-reads.ts and resp/socket-stream.ts are the only ones in resp/ that use the network.
 *
 * A client that closes its sending side still gets its replies. A client beyond the connection limit gets an
 * error and is disconnected. When the server closes a connection, it keeps reading and discarding input for a
 * moment, because closing a socket with unread bytes sends a TCP reset, which may overtake the last reply.
 * Authentication, protected mode and command execution are left to the handler.
 */

import net from 'node:net';
import tls from 'node:tls';
import type { Env } from '../runtime/env.js';
import { clientDescriptorMax } from '../runtime/open-files.js';
import { sumOf } from '../util/lists.js';
import type { ClientMemory } from './client-memory.js';
import { Connection, type RequestHandler } from './connection.js';
import { FairScheduler } from './fair-scheduler.js';
import type { ConnectionLimits } from './limits.js';
import { type ReadSocket, readAsStream, readShared, socketFromHandle } from './shared-reads.js';
import { closeGracefully, descriptorOf, SocketStream } from './socket-stream.js';
import { ReplyWriter } from './writer.js';

export interface RespServerOptions {
  readonly host: string;
  /** 0 selects any free port, which `RespServer.port` then returns. */
  readonly port: number;
  readonly maxClients: number;
  /** The servers of all client ports, whose connections count toward the same `maxClients`. */
  readonly siblings?: readonly RespServer[];
  readonly limits: ConnectionLimits;
  readonly memory: ClientMemory;
  /**
   * If set, only TLS is accepted. A function is called for each connection, and returns a new object once the
   * certificate has changed.
   */
  readonly tls?: tls.TlsOptions | (() => tls.TlsOptions);
  readonly env: Pick<Env, 'after' | 'defer' | 'log' | 'loopIterationMs' | 'pollAgain' | 'stages'>;
  /** Returns a connection id that is unique across all listeners of the process. */
  readonly nextConnectionId: () => number;
  readonly writer?: ReplyWriter;
  readonly open: (connection: Connection) => RequestHandler;
}

/** Totals since startup, for INFO and metrics. */
export interface RespCounters {
  readonly connectionsAccepted: number;
  readonly connectionsRejected: number;
  readonly bytesReceived: number;
  readonly bytesSent: number;
  readonly requests: number;
}

export const BACKLOG_CONNECTIONS = 511;
/** The default of Redis' `tcp-keepalive`. */
const KEEP_ALIVE_MS = 300_000;
export const SOCKET_OPTIONS = {
  allowHalfOpen: true,
  noDelay: true,
  keepAlive: true,
  keepAliveInitialDelay: KEEP_ALIVE_MS,
};
const TLS_HANDSHAKE_MS = 10_000;
const MAX_CLIENTS_ERROR = '-ERR max number of clients reached\r\n';

const LISTEN_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the address is already in use',
  EACCES: 'permission denied for this port',
  EADDRNOTAVAIL: 'the address is not available on this host',
  ENOTFOUND: 'the host name is unknown',
};

export class RespServer {
  private readonly options: RespServerOptions;
  private readonly listener: net.Server;
  private readonly writer: ReplyWriter;
  private readonly scheduler: FairScheduler;
  private readonly descriptorMax = clientDescriptorMax();
  /**
   * All accepted sockets, including those still in a TLS handshake. All of them count toward `maxClients`.
   */
  private readonly sockets = new Set<net.Socket>();
  private readonly openConnections = new Map<Connection, SocketStream>();
  private accepted = 0;
  private rejected = 0;
  /** Totals of closed connections. */
  private readonly closedTotals = { bytesReceived: 0, bytesSent: 0, requests: 0 };
  private whenEmpty: (() => void) | undefined;
  /** During `stop`, the open connections other than subscribers. */
  private draining: Set<Connection> | undefined;

  constructor(options: RespServerOptions) {
    this.options = options;
    this.writer = options.writer ?? new ReplyWriter();
    this.scheduler = new FairScheduler(
      (run, stage) => (stage === undefined ? options.env.defer(run) : options.env.stages.defer(run, stage)),
      undefined,
      queueMicrotask,
      () => options.env.loopIterationMs(),
      (delayMs, run) => options.env.after(delayMs, run),
    );
    // More connections may be waiting.
    this.listener = this.createListener().on('connection', () => options.env.pollAgain?.());
  }

  /** Starts listening. On failure, rejects with a one-line message that names the address and the reason. */
  listen(): Promise<void> {
    const { host, port } = this.options;
    return new Promise((resolve, reject) => {
      const failed = (failure: NodeJS.ErrnoException): void => reject(listenError(host, port, failure));
      this.listener.once('error', failed);
      this.listener.listen({ host, port, backlog: BACKLOG_CONNECTIONS }, () => {
        this.listener.off('error', failed);
        // Later errors are accept failures caused by a lack of file descriptors. Existing clients are still
        // served.
        this.listener.on('error', (failure) =>
          this.options.env.log.warn('accept failed', { reason: failure.message }),
        );
        resolve();
      });
    });
  }

  /**
   * Serves a connection that another process accepted, as if it had arrived on this server's port. `handle` is
   * its libuv handle, from which nothing has been read.
   */
  adopt(handle: object): void {
    const options = { allowHalfOpen: true, pauseOnCreate: true, readable: true, writable: true };
    this.listener.emit('connection', socketFromHandle(handle, options));
  }

  /** The port that the server listens on, or 0 if it is not listening. */
  get port(): number {
    const address = this.listener.address();
    return address !== null && typeof address === 'object' ? address.port : 0;
  }

  connections(): IterableIterator<Connection> {
    return this.openConnections.keys();
  }

  get connectionCount(): number {
    return this.openConnections.size;
  }

  counters(): RespCounters {
    const total = { ...this.closedTotals };
    for (const connection of this.connections()) addCounts(total, connection);
    return { connectionsAccepted: this.accepted, connectionsRejected: this.rejected, ...total };
  }

  /** Closes the listener, but leaves existing connections open. */
  stopAccepting(): void {
    if (this.listener.listening) this.listener.close();
  }

  /**
   * Stops accepting connections, and closes the open ones without interrupting a request:
   *
   * 1. Each connection is closed as soon as it is idle, so that pipelines and transactions are not cut in two.
   *    Subscribers are closed after all others, because a Sentinel client that loses its subscription may
   *    drop the commands that it has in flight on another connection.
   * 2. After `idleWaitMs`, the remaining connections start no more requests, and are closed once they have
   *    sent the replies to those already started.
   * 3. After `timeoutMs`, all connections are killed.
   */
  async stop(timeoutMs: number, idleWaitMs = timeoutMs / 2): Promise<void> {
    this.stopAccepting();
    if (this.sockets.size === 0) return;
    this.draining = new Set();
    for (const [connection, stream] of this.openConnections) this.drain(connection, stream);
    if (this.draining.size === 0) this.closeAllWhenIdle();
    const emptied = new Promise<void>((resolve) => {
      this.whenEmpty = resolve;
    });
    const idleDeadline = this.options.env.after(idleWaitMs, () => {
      for (const connection of this.connections()) connection.closeAfterReplies();
    });
    const deadline = this.options.env.after(timeoutMs, () => this.killAll());
    await emptied;
    idleDeadline.cancel();
    deadline.cancel();
  }

  private drain(connection: Connection, stream: SocketStream): void {
    // A reset would discard the replies that a busy client has not read yet, so wait for it to disconnect.
    stream.waitsForClient = !connection.isIdle || connection.unsentBytes > 0;
    if (connection.isSubscriber) return;
    this.draining?.add(connection);
    connection.closeWhenIdle();
  }

  private closeAllWhenIdle(): void {
    for (const connection of this.connections()) connection.closeWhenIdle();
  }

  private killAll(): void {
    for (const connection of this.connections()) connection.kill();
    for (const socket of this.sockets) socket.destroy();
  }

  private createListener(): net.Server {
    const secure = this.options.tls;
    if (secure === undefined)
      return net.createServer({ ...SOCKET_OPTIONS, pauseOnConnect: true }, (accepted) => {
        const reading = readShared(accepted);
        if (this.admit(reading.socket)) this.serve(reading);
      });
    const current = typeof secure === 'function' ? secure : () => secure;
    let certificate = current();
    const listener = tls.createServer({
      handshakeTimeout: TLS_HANDSHAKE_MS,
      ...certificate,
      ...SOCKET_OPTIONS,
    });
    // This must run before the server's own listener, which starts the handshake.
    listener.prependListener('connection', () => {
      if (current() === certificate) return;
      certificate = current();
      listener.setSecureContext(certificate);
    });
    // This event delivers the raw socket, before the TLS handshake.
    listener.on('connection', (socket: net.Socket) => this.admit(socket));
    listener.on('secureConnection', (socket: tls.TLSSocket) => this.serve(readAsStream(socket)));
    listener.on('tlsClientError', (_failure, socket: tls.TLSSocket) => socket.destroy());
    return listener;
  }

  /** Returns false if the socket is rejected because of the connection limit. */
  private admit(socket: net.Socket): boolean {
    socket.on('error', ignore);
    const isReserved = descriptorOf(socket) > this.descriptorMax;
    const others = sumOf(this.options.siblings ?? [], (server) =>
      server === this ? 0 : server.sockets.size,
    );
    if (isReserved || this.sockets.size + others >= this.options.maxClients) {
      this.rejected += 1;
      if (this.options.tls === undefined) this.reject(socket);
      if (this.options.tls !== undefined || isReserved) socket.destroy();
      return false;
    }
    this.accepted += 1;
    this.track(socket);
    return true;
  }

  private reject(socket: net.Socket): void {
    socket.write(MAX_CLIENTS_ERROR);
    closeGracefully(socket, this.options.env);
  }

  private track(socket: net.Socket): void {
    this.sockets.add(socket);
    socket.on('close', () => {
      this.sockets.delete(socket);
      if (this.sockets.size === 0) this.whenEmpty?.();
    });
  }

  private serve({ socket, read }: ReadSocket): void {
    const { env, limits, nextConnectionId, open } = this.options;
    socket.on('error', ignore);
    const stream = new SocketStream(socket, env);
    const connection = new Connection(
      stream,
      {
        id: nextConnectionId(),
        remoteAddress: endpoint(socket.remoteAddress, socket.remotePort),
        localAddress: endpoint(socket.localAddress, socket.localPort),
        limits,
        scheduler: this.scheduler,
        memory: this.options.memory,
        writer: this.writer,
        onOutputLimit: ({ id, remoteAddress, unsentBytes }, reason, isInput) =>
          env.log.warn(
            `disconnected client with ${isInput ? 'an incomplete request' : 'too much unread output'}`,
            {
              id,
              from: remoteAddress,
              unsentBytes,
              why: reason,
            },
          ),
      },
      open,
    );
    this.openConnections.set(connection, stream);
    // A TLS handshake may complete after `stop` was called.
    if (this.draining !== undefined) this.drain(connection, stream);
    stream.drained = () => connection.drained();
    socket.on('timeout', () => connection.onStallTimeout());
    socket.on('end', () => connection.ended());
    socket.on('close', () => this.removeConnection(connection));
    read((chunk) => connection.received(chunk));
  }

  private removeConnection(connection: Connection): void {
    connection.closed();
    this.openConnections.delete(connection);
    addCounts(this.closedTotals, connection);
    if (this.draining?.delete(connection) && this.draining.size === 0) this.closeAllWhenIdle();
  }
}

function addCounts(
  total: { bytesReceived: number; bytesSent: number; requests: number },
  from: Connection,
): void {
  total.bytesReceived += from.bytesReceived;
  total.bytesSent += from.bytesSent;
  total.requests += from.requests;
}

function endpoint(host: string | undefined, port: number | undefined): string {
  const name = host ?? '?';
  return `${name.includes(':') ? `[${name}]` : name}:${port ?? 0}`;
}

function listenError(host: string, port: number, failure: NodeJS.ErrnoException): Error {
  const code = failure.code ?? failure.message;
  const reason = LISTEN_ERROR_MESSAGES[code];
  return new Error(
    `cannot listen on ${endpoint(host, port)}: ${reason === undefined ? code : `${reason} (${code})`}`,
  );
}

/** Ignores a socket error. A `close` event follows every error, and handling that is sufficient. */
function ignore(): void {}
