/**
 * Free TCP ports on loopback for a whole cluster, whose ports lie at fixed distances from a first one.
 *
 * Below the range that kernels give to outgoing connections, or a killed node's port may be taken while it is
 * down. Another program may still come first between this and the start; the start then fails and says so.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';

const BLOCKS_FROM = 10_000;
const BLOCKS = 20;
const BLOCK_PORTS = 1000;
const ATTEMPTS_MAX = 200;

/** The ports from this one on are this process's while it lives: clusters are made side by side, and bind seconds after they have looked. */
let block: Promise<number> | undefined;

/** A port P such that P + each offset is free; offsets are below `BLOCK_PORTS` - 1. */
export async function freePorts(offsets: readonly number[]): Promise<number> {
  block ??= claimBlock();
  const from = await block;
  // The last one is the claim.
  const choices = BLOCK_PORTS - 1 - Math.max(...offsets);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const first = from + Math.floor(Math.random() * choices);
    const free = await Promise.all(offsets.map((offset) => isFree(first + offset)));
    if (free.every(Boolean)) return first;
  }
  throw new Error(`no ${offsets.length} free ports at the wanted distances`);
}

async function claimBlock(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const from = BLOCKS_FROM + BLOCK_PORTS * Math.floor(Math.random() * BLOCKS);
    const claim = await tryListen(from + BLOCK_PORTS - 1);
    if (claim === undefined) continue;
    claim.unref();
    return from;
  }
  throw new Error(`each of ${BLOCKS} blocks of ports is taken`);
}

async function isFree(port: number): Promise<boolean> {
  const server = await tryListen(port);
  if (server === undefined) return false;
  await new Promise((resolve) => server.close(resolve));
  return true;
}

/** Returns undefined if the port is in use. */
function tryListen(port: number): Promise<Server | undefined> {
  const server = createServer().listen(port, '127.0.0.1');
  return once(server, 'listening').then(
    () => server,
    () => undefined,
  );
}

/** Listens on a loopback port that the kernel chooses, and returns that port. */
export async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return portOf(server);
}

export function portOf(server: Server): number {
  return (server.address() as AddressInfo).port;
}

/** Returns a port that the kernel chose and that was free a moment ago. */
export async function freePort(): Promise<number> {
  const server = createServer();
  const port = await listen(server);
  await once(server.close(), 'close');
  return port;
}

/** Reports whether a GET request succeeds within a second. */
export async function isHttpOk(url: string): Promise<boolean> {
  try {
    const response = await fetch(url, { signal: AbortSignal.timeout(1000) });
    await response.arrayBuffer();
    return response.ok;
  } catch {
    return false;
  }
}
