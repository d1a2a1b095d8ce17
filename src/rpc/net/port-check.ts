/**
 * Tries a process's ports before anything is written, so that an operator's mistake is reported at once and not halfway through the start. A node
 * opens some of them late (peers: when it has an identity; HTTP: when the node runs).
 *
 * Another process may still take the port in between; opening it then fails with the same message.
 */
import { createServer } from 'node:net';
import { hostPort } from '../security/credentials.js';

const REASONS: Readonly<Record<string, string>> = {
  EADDRINUSE: 'the address is in use by another process',
  EACCES: 'permission denied',
  EADDRNOTAVAIL: 'no such address on this machine',
};

/** Rejects with one line that names `what` and where. Port 0 is any free one. */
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
