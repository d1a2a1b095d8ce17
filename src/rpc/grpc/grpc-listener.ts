/**
 * Runs a gRPC server on Talus's own TCP listener, instead of using `bindAsync` from grpc-js.
 *
 * This has two advantages: a listen failure produces a one-line error with the system's reason, and `close`
 * always completes. Even the forced shutdown of grpc-js closes each HTTP/2 session gracefully, and Node.js
 * then waits for a FIN that an unresponsive peer never sends. This listener tracks its sockets and destroys
 * them.
 *
 * TLS is also terminated here rather than in grpc-js. Renewed certificates therefore apply from the next
 * connection on, and callers without a certificate can be routed to a separate server that exposes no
 * member-only services.
 */
import { createServer, type Socket, type Server as TcpServer } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { type Server, ServerCredentials } from '@grpc/grpc-js';
import { hostPort, requireSafeListen, type Security } from '../security/credentials.js';
import { widenConnectionWindows, widenStreamWindows } from './server-window.js';

export interface ListenOptions {
  readonly host: string;
  /** 0 selects any free port. */
  readonly port: number;
  readonly security: Security;
  /** Describes the port in error messages, for example `the peer port`. */
  readonly portName: string;
  /** The HTTP/2 flow control window for each stream and each connection. Defaults to 64 KiB. */
  readonly windowBytes?: number;
  /**
   * The server for TLS callers that have no certificate from the cluster's CA. If it is absent, they are
   * rejected.
   */
  readonly uncertified?: Server | undefined;
}

export interface GrpcListener {
  readonly port: number;
  /** Stops listening and closes all connections, including those with calls in progress. */
  close(): Promise<void>;
}

/** Starts listening. Rejects with a one-line error that names the host and port if that fails. */
export async function listenGrpc(server: Server, options: ListenOptions): Promise<GrpcListener> {
  const { host, port, security, portName, windowBytes } = options;
  requireSafeListen(security, host, portName);
  if (windowBytes !== undefined) widenStreamWindows(server, windowBytes);
  const handleConnection =
    security.tls === undefined ? createPlaintextHandler(server) : createTlsHandler(server, options);
  if (windowBytes !== undefined) widenConnectionWindows(server, windowBytes);
  const sockets = new Set<Socket>();
  const tcp = createServer({ noDelay: true }, (socket) => {
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket));
    handleConnection(socket);
  });
  const servers = options.uncertified === undefined ? [server] : [server, options.uncertified];
  try {
    return { port: await listen(tcp, host, port), close: () => close(servers, tcp, sockets) };
  } catch (error) {
    for (const each of servers) each.forceShutdown();
    throw new Error(`${portName}: cannot listen on ${hostPort(host, port)}: ${describeListenError(error)}`);
  }
}

type ConnectionHandler = (socket: Socket) => void;

function createPlaintextHandler(server: Server): ConnectionHandler {
  const injector = server.createConnectionInjector(ServerCredentials.createInsecure());
  return (socket) => injector.injectConnection(socket);
}

function createTlsHandler(server: Server, { security, uncertified }: ListenOptions): ConnectionHandler {
  const handleCertified = createPlaintextHandler(server);
  const handleUncertified: ConnectionHandler =
    uncertified === undefined ? (socket) => socket.destroy() : createPlaintextHandler(uncertified);
  let currentIdentity = security.tls!;
  const tls = createTlsServer({
    ...currentIdentity,
    requestCert: true,
    // Without an `uncertified` server, the handshake itself fails, so the caller learns the reason.
    rejectUnauthorized: uncertified === undefined,
    ALPNProtocols: ['h2'],
  });
  tls.on('secureConnection', (socket) => {
    if (!socket.authorized) handleUncertified(socket);
    else if (security.connections.admit(socket)) handleCertified(socket);
  });
  return (socket) => {
    if (security.tls !== currentIdentity) {
      currentIdentity = security.tls!;
      tls.setSecureContext(currentIdentity);
    }
    tls.emit('connection', socket);
  };
}

function listen(tcp: TcpServer, host: string, port: number): Promise<number> {
  return new Promise((resolve, reject) => {
    tcp.once('error', reject);
    tcp.listen(port, host.replace(/^\[(.*)\]$/, '$1'), () => {
      tcp.off('error', reject);
      const address = tcp.address();
      resolve(typeof address === 'object' && address !== null ? address.port : port);
    });
  });
}

function close(servers: readonly Server[], tcp: TcpServer, sockets: ReadonlySet<Socket>): Promise<void> {
  return new Promise((resolve) => {
    tcp.close(() => resolve());
    for (const server of servers) server.forceShutdown();
    for (const socket of sockets) socket.destroy();
  });
}

function describeListenError(error: unknown): string {
  const { code, message } = error as NodeJS.ErrnoException;
  switch (code) {
    case 'EADDRINUSE':
      return 'the address is already in use (EADDRINUSE)';
    case 'EADDRNOTAVAIL':
      return 'no such address on this machine (EADDRNOTAVAIL)';
    case 'EACCES':
      return 'permission denied (EACCES)';
    default:
      return message;
  }
}
