/**
 * Listens for a gRPC server with a TCP listener of our own instead of grpc-js' `bindAsync`.
 *
 * It adds two things to `bindAsync`: a one-line error with the system's reason, and a close that always finishes. The forced shutdown of grpc-js
 * closes each HTTP/2 session gracefully first, and Node then waits for the other side's FIN, which a silent peer never sends; here the sockets are
 * known, and are destroyed.
 *
 * TLS is terminated here, too, and not in grpc-js: so new certificates apply from the next connection on, and callers without a certificate can be
 * sent to a server of their own, which has nothing that only members may use.
 */
import { createServer, type Socket, type Server as TcpServer } from 'node:net';
import { createServer as createTlsServer } from 'node:tls';
import { type Server, ServerCredentials } from '@grpc/grpc-js';
import { hostPort, requireSafeListen, type Security } from '../security/credentials.js';
import { widenConnectionWindows, widenStreamWindows } from './server-window.js';

export interface ListenOptions {
  readonly host: string;
  /** 0: any free port. */
  readonly port: number;
  readonly security: Security;
  /** Names the port in error messages, e.g. `the peer port`. */
  readonly portName: string;
  /** HTTP/2's window of a stream and of a connection; 64 KiB if absent. */
  readonly windowBytes?: number;
  /** The server for TLS callers without a certificate of the cluster's authority. Absent: they are refused. */
  readonly uncertified?: Server | undefined;
}

export interface GrpcListener {
  readonly port: number;
  /** Stops listening and ends every connection, answered or not. */
  close(): Promise<void>;
}

/** Rejects with an Error of one line that names host and port when it can't listen there. */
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
    // Without an `uncertified` server the handshake itself fails, and the caller gets the reason.
    rejectUnauthorized: uncertified === undefined,
    ALPNProtocols: ['h2'],
  });
  tls.on('secureConnection', (socket) => (socket.authorized ? handleCertified : handleUncertified)(socket));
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
