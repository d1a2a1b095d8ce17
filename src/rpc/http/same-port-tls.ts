/**
 * Lets an HTTP server take HTTPS on the same port. The first byte of a connection tells which it is: no HTTP method begins as a TLS handshake does.
 *
 * So probes and scrapers that were set up for plain HTTP go on working, and no further port has to be opened.
 */
import type { Server } from 'node:http';
import type { Socket } from 'node:net';
import { createServer } from 'node:tls';

/** In PEM. */
export interface ServerCertificate {
  readonly cert: Buffer;
  readonly key: Buffer;
}

const TLS_HANDSHAKE = 0x16;
/** A connection that stays silent for so long, before or during its handshake, is closed: the server takes only so many. */
const HANDSHAKE_TIMEOUT_MS = 10_000;

/** `certificate` is asked for each connection, so a renewed one counts at once. Returns a function that closes all connections. */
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
