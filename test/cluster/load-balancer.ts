/**
 * A TCP load balancer for tests, similar to a typical LVS or HAProxy setup. It polls `/readyz` every 100 ms
 * and assigns connections round robin to the ready nodes. It never moves a connection and never retries.
 */
import { connect, createServer, type Server, type Socket } from 'node:net';
import { listen, portOf } from '../../testkit/ports.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';

const CHECK_MS = 100;

export class Balancer {
  private readonly ready = new Set<number>();
  private readonly sockets = new Set<Socket>();
  private nextBackend = 0;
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
    this.server = createServer({ allowHalfOpen: true, noDelay: true }, (socket) => this.proxy(socket));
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
    await Promise.all(this.cluster.numbers.map((node) => this.checkBackend(node)));
    // The balancer may have been closed during the checks. Scheduling another one would then keep the timer
    // running forever.
    if (!this.closed) this.timer = setTimeout(() => void this.check(), CHECK_MS);
  }

  private async checkBackend(node: number): Promise<void> {
    if (await this.cluster.isReady(node)) this.ready.add(node);
    else this.ready.delete(node);
  }

  private proxy(client: Socket): void {
    const backends = this.cluster.numbers.filter((node) => this.ready.has(node));
    const backend = backends[this.nextBackend++ % Math.max(1, backends.length)];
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
