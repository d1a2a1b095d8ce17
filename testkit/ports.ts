/**
 * Finds free loopback TCP ports for a cluster, whose ports are at fixed offsets from a base port.
 *
 * The ports are below the ephemeral range, so that no outgoing connection takes a killed node's port while
 * the node is down. Another program can still take a port before the cluster binds it; the start then fails
 * with an error.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server } from 'node:net';

const BLOCKS_FROM = 10_000;
const BLOCKS = 20;
const BLOCK_PORTS = 1000;
const ATTEMPTS_MAX = 200;

/**
 * First port of the block that this process has reserved. Clusters start concurrently, and bind their ports
 * seconds after probing them.
 */
let block: Promise<number> | undefined;
/** The ports that have been handed out. They look free until their server has started. */
const promised = new Set<number>();

/** Returns a port P such that P + offset is free for each offset. Offsets must be below `BLOCK_PORTS` - 1. */
export async function freePorts(offsets: readonly number[]): Promise<number> {
  block ??= claimBlock();
  const from = await block;
  // The block's last port holds the reservation.
  const choices = BLOCK_PORTS - 1 - Math.max(...offsets);
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const first = from + Math.floor(Math.random() * choices);
    const ports = offsets.map((offset) => first + offset);
    // A crowded block must reuse the ports of servers that have stopped.
    if (attempt < ATTEMPTS_MAX / 2 && ports.some((port) => promised.has(port))) continue;
    for (const port of ports) promised.add(port);
    if ((await Promise.all(ports.map(isFree))).every(Boolean)) return first;
  }
  throw new Error(`could not find ${offsets.length} free ports at the required offsets`);
}

async function claimBlock(): Promise<number> {
  for (let attempt = 0; attempt < ATTEMPTS_MAX; attempt++) {
    const from = BLOCKS_FROM + BLOCK_PORTS * Math.floor(Math.random() * BLOCKS);
    const claim = await tryListen(from + BLOCK_PORTS - 1);
    if (claim === undefined) continue;
    claim.unref();
    return from;
  }
  throw new Error(`all ${BLOCKS} port blocks are in use`);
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
export async function listen(server: Server, port = 0): Promise<number> {
  await once(server.listen(port, '127.0.0.1'), 'listening');
  return portOf(server);
}

export function portOf(server: Server): number {
  return (server.address() as AddressInfo).port;
}

export function freePort(): Promise<number> {
  return freePorts([0]);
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
