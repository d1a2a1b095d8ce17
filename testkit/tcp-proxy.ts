/** A TCP proxy whose current connections can be silenced or broken. */
import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { listen, portOf } from './ports.js';

export class TcpProxy {
  private readonly sockets = new Set<Socket>();
  private readonly server = createServer();

  /** By default, the proxy listens on a free port. */
  static async to(port: number, { host = '127.0.0.1', listenPort = 0 } = {}): Promise<TcpProxy> {
    const proxy = new TcpProxy();
    proxy.server.on('connection', (near) => {
      const far = connect(port, host);
      proxy.forward(near, far);
      proxy.forward(far, near);
    });
    await listen(proxy.server, listenPort);
    return proxy;
  }

  get port(): number {
    return portOf(this.server);
  }

  get connections(): number {
    return this.sockets.size / 2;
  }

  /** Stops forwarding but keeps the sockets open, so each end appears alive and silent to the other. */
  silence(): void {
    for (const socket of this.sockets) socket.unpipe().pause();
  }

  /** Closes all connections without a reset. */
  disconnect(): void {
    for (const socket of this.sockets) socket.destroy();
  }

  /** Keeps the current connections, as a new firewall rule does. */
  refuseNewConnections(): void {
    this.server.close();
  }

  /** Resets all connections. */
  cut(): void {
    for (const socket of this.sockets) socket.resetAndDestroy();
  }

  /** Resets only the newest connection. */
  cutOne(): void {
    [...this.sockets].at(-1)?.resetAndDestroy();
  }

  async close(): Promise<void> {
    this.cut();
    await once(this.server.close(), 'close');
  }

  private forward(from: Socket, to: Socket): void {
    this.sockets.add(from);
    from.on('error', () => {});
    from.on('close', () => {
      this.sockets.delete(from);
      to.destroy();
    });
    from.pipe(to);
  }
}
