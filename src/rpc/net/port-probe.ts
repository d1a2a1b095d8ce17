/** Tests whether a TCP port accepts connections, without sending any data. */
import { connect } from 'node:net';
import { dnsCache, extractHostName } from '../grpc/dns-cache.js';

export const PROBE_TIMEOUT_MS = 3000;

/** Resolves with the reason why the port is unreachable, or with undefined if it is reachable. */
export function probePort(host: string, port: number): Promise<string | undefined> {
  return new Promise((resolve) => {
    const socket = connect({ host: host.replace(/^\[(.*)\]$/, '$1'), port, timeout: PROBE_TIMEOUT_MS });
    const end = (reason: string | undefined): void => {
      socket.destroy();
      resolve(reason);
    };
    socket.once('connect', () => end(undefined));
    socket.once('timeout', () => end(`connection timed out after ${PROBE_TIMEOUT_MS} ms`));
    socket.once('error', (error: NodeJS.ErrnoException) => end(error.code ?? error.message));
  });
}

/** Resolves the host like the cluster's own connections do, so that a slow DNS server is not taken for a firewall. */
export async function canConnect(host: string, port: number): Promise<boolean> {
  const name = extractHostName(`${host}:${port}`);
  const addresses = name === undefined ? [host] : await dnsCache.resolve(name).catch(() => []);
  return (await Promise.all(addresses.map((address) => probePort(address, port)))).includes(undefined);
}
