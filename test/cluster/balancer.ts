/**
 * A TCP balancer in front of the nodes, as LVS or HAProxy would be set up: round robin over the nodes whose /readyz says so,
 * asked every 100 ms. A connection stays where it was put; nothing is tried twice.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { listen, portOf } from '../../testkit/ports.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';

const CHECK_MS = 100;

export class Balancer {
  private readonly ready = new Set<number>();
  private readonly sockets = new Set<Socket>();
  private turn = 0;
  private timer: NodeJS.Timeout | undefined;
  private closed = false;
  private readonly server: Server;

  static async start(cluster: TalusCluster): Promise<Balancer> {
    const balancer = new Balancer(cluster);
    await balancer.check();
    await listen(balancer.server);
    return balancer;
  }

  private constructor(private readonly cluster: TalusCluster) {
    this.server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.carry(socket));
  }

  get port(): number {
    return portOf(this.server);
  }

  /** RESP ports of the nodes that get new connections. */
  get readyPorts(): readonly number[] {
    return [...this.ready].map((node) => this.cluster.respPort(node)).sort();
  }

  close(): void {
    this.closed = true;
    clearTimeout(this.timer);
    this.server.close();
    for (const socket of this.sockets) socket.destroy();
  }

  private async check(): Promise<void> {
    await Promise.all(this.cluster.numbers.map((node) => this.checkOne(node)));
    // Closed while they were asked: one more look would be followed by another, for ever.
    if (!this.closed) this.timer = setTimeout(() => void this.check(), CHECK_MS);
  }

  private async checkOne(node: number): Promise<void> {
    if (await this.cluster.isReady(node)) this.ready.add(node);
    else this.ready.delete(node);
  }

  private carry(client: Socket): void {
    const backends = this.cluster.numbers.filter((node) => this.ready.has(node));
    const backend = backends[this.turn++ % Math.max(1, backends.length)];
    if (backend === undefined) return void client.resetAndDestroy();
    const port = this.cluster.respPort(backend);
    const upstream = connect({ port, host: '127.0.0.1', allowHalfOpen: true, noDelay: true });
    for (const [from, to] of [
      [client, upstream],
      [upstream, client],
    ] as const) {
      this.sockets.add(from);
      from.on('error', () => to.resetAndDestroy());
      from.on('close', () => this.sockets.delete(from));
      from.pipe(to);
    }
  }
}
