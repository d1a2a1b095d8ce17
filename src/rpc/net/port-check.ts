/**
 * Checks that a process's ports are free before it writes anything, so that a configuration mistake is
 * reported immediately instead of partway through startup. A node opens some ports late: the peer port once
 * it has an identity, and the HTTP port once it is running.
 *
 * Another process can still take a port after the check. Listening then fails with the same kind of message.
 */
import { createServer } from 'node:net';
import { hostPort } from '../security/credentials.js';

const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the address is in use by another process',
  EACCES: 'permission denied',
  EADDRNOTAVAIL: 'no such address on this machine',
};

/**
 * Rejects with a one-line error that names the port and its address if it cannot be listened on. Port 0
 * selects any free port, so it always passes.
 */
export async function requireFreePort(portName: string, host: string, port: number): Promise<void> {
  if (port === 0) return;
  try {
    await tryListen(host, port);
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException;
    const reason = code !== undefined && REASONS[code] ? `${REASONS[code]} (${code})` : message;
    throw new Error(`${portName}: cannot listen on ${hostPort(host, port)}: ${reason}`);
  }
}

function tryListen(host: string, port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(port, host.replace(/^\[(.*)\]$/, '$1'), () => server.close(() => resolve()));
  });
}
