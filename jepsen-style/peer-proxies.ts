/**
 * TCP proxies for injecting network faults between nodes. Each node advertises a proxy's port instead of its
 * own peer port.
 *
 * A reset sends RST to both ends and drops the data in flight, but the next connection attempt succeeds
 * immediately. A partition silently holds back all traffic to and from one node, including new connections.
 * When the partition heals, that traffic is either delivered late or dropped. All peers dial the same
 * advertised address, so the origin of a connection is looked up in the kernel's socket table.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';

interface Link {
  readonly incoming: Socket;
  readonly outgoing: Socket;
  /** Number of the node behind the proxy, starting at 1. */
  readonly targetNode: number;
  isHeld: boolean;
}

/**
 * Returns the number of the node that opened the connection from `port`, or undefined if the connection is
 * gone.
 */
export type DialerLookup = (port: number, proxyPort: number) => number | undefined;

export class PeerProxies {
  private readonly servers: Server[] = [];
  private readonly links = new Set<Link>();
  private isolated: number | undefined;
  private findDialer: DialerLookup = () => undefined;
  private resets = 0;

  /** Starts one proxy per node, in node order. */
  static async start(
    routes: readonly { readonly port: number; readonly target: number }[],
  ): Promise<PeerProxies> {
    const proxies = new PeerProxies();
    await Promise.all(routes.map(({ port, target }, at) => proxies.listen(port, target, at + 1)));
    return proxies;
  }

  /** Number of connections that were reset so far. */
  get resetCount(): number {
    return this.resets;
  }

  /** Resets every connection to one of these nodes. */
  reset(nodes: readonly number[]): void {
    for (const link of this.links) if (nodes.includes(link.targetNode)) this.resetOne(link);
  }

  /** Partitions the node from all others until `heal` is called. */
  isolate(node: number, findDialer: DialerLookup): void {
    this.isolated = node;
    this.findDialer = findDialer;
    for (const link of this.links) this.holdIfPartitioned(link);
  }

  /** Heals the partition. If `isLost` is true, the held connections are reset instead of resumed. */
  heal(isLost: boolean): void {
    this.isolated = undefined;
    for (const link of [...this.links].filter(({ isHeld }) => isHeld)) {
      link.isHeld = false;
      if (isLost) this.resetOne(link);
      else join(link);
    }
  }

  close(): void {
    for (const server of this.servers) server.close();
    for (const { incoming, outgoing } of this.links)
      for (const socket of [incoming, outgoing]) socket.destroy();
  }

  private resetOne({ incoming, outgoing }: Link): void {
    this.resets += 1;
    incoming.resetAndDestroy();
    outgoing.resetAndDestroy();
  }

  private holdIfPartitioned(link: Link): void {
    const { incoming, outgoing, targetNode } = link;
    if (this.isolated === undefined) return;
    const isAffected =
      targetNode === this.isolated ||
      this.findDialer(incoming.remotePort!, incoming.localPort!) === this.isolated;
    if (!isAffected) return;
    link.isHeld = true;
    incoming.unpipe(outgoing);
    outgoing.unpipe(incoming);
  }

  private listen(port: number, target: number, targetNode: number): Promise<void> {
    const server = createServer({ allowHalfOpen: true, noDelay: true }, (incoming) => {
      const outgoing = connect({ host: '127.0.0.1', port: target, allowHalfOpen: true, noDelay: true });
      const link: Link = { incoming, outgoing, targetNode, isHeld: false };
      this.links.add(link);
      for (const [from, to] of [
        [incoming, outgoing],
        [outgoing, incoming],
      ] as const) {
        // If the node is down, the dialer must see a broken connection, as it would without the proxy.
        from.on('error', () => to.resetAndDestroy());
        from.on('close', () => {
          this.links.delete(link);
          to.destroy();
        });
      }
      join(link);
      this.holdIfPartitioned(link);
    });
    this.servers.push(server);
    return new Promise((resolve, reject) => {
      server.once('error', reject);
      server.listen(port, '127.0.0.1', resolve);
    });
  }
}

function join({ incoming, outgoing }: Link): void {
  incoming.pipe(outgoing);
  outgoing.pipe(incoming);
}
