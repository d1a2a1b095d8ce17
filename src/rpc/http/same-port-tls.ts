/**
 * Serves HTTP and HTTPS on the same port. The first byte of a connection identifies the protocol, because no
 * HTTP method starts with the same byte as a TLS handshake.
 *
 * Probes and scrapers that are configured for plain HTTP therefore keep working, and no additional port is
 * needed.
 */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { createServer } from 'node:tls';

/** A certificate and its private key, in PEM format. */
export interface ServerCertificate {
  readonly cert: Buffer;
  readonly key: Buffer;
}

const TLS_HANDSHAKE = 0x16;
/**
 * A connection that is idle for this long before or during its handshake is closed, because the server
 * accepts only a limited number of connections.
 */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/**
 * Makes an HTTP server also accept TLS connections. `certificate` is called for each one, so a renewed
 * certificate takes effect immediately. Returns a function that closes all connections.
 */
export function acceptTls(server: Server, certificate: () => ServerCertificate): () => void {
  const [serve] = server.listeners('connection') as [(socket: Socket) => void];
  let installed = certificate();
  const tls = createServer({
    cert: installed.cert,
    key: installed.key,
    handshakeTimeout: HANDSHAKE_TIMEOUT_MS,
  });
  tls.on('secureConnection', (socket) => serve.call(server, socket));
  tls.on('tlsClientError', (_error, socket) => socket.destroy());
  const serveTls = (socket: Socket): void => {
    const latest = certificate();
    if (latest !== installed) tls.setSecureContext({ cert: latest.cert, key: latest.key });
    installed = latest;
    tls.emit('connection', socket);
  };
  const sockets = new Set<Socket>();
  server.removeAllListeners('connection').on('connection', (socket: Socket) => {
    const close = (): void => void socket.destroy();
    sockets.add(socket);
    socket.on('close', () => sockets.delete(socket)).on('error', close);
    socket.setTimeout(HANDSHAKE_TIMEOUT_MS, close).once('end', close);
    socket.once('data', (firstChunk: Buffer) => {
      socket.setTimeout(0, close).off('end', close).pause().unshift(firstChunk);
      if (firstChunk[0] === TLS_HANDSHAKE) return serveTls(socket);
      serve.call(server, socket);
      socket.resume();
    });
  });
  return () => {
    for (const socket of sockets) socket.destroy();
  };
}
