/** Starts the protocol-only baseline (protocol-only-main.ts). */
import { fileURLToPath } from 'node:url';
import type { Child } from '../../testkit/child.js';
import { freePorts } from '../../testkit/ports.js';
import { startServer } from './start-server.js';
import type { Servers, System } from './system.js';

const SERVER = fileURLToPath(new URL('./protocol-only-main.js', import.meta.url));

export class ProtocolOnlyServer implements Servers {
  private child: Child | undefined;

  async system(name: string): Promise<System | undefined> {
    if (name !== 'protocol-only') return undefined;
    const port = await freePorts([0]);
    const child = await startServer(process.execPath, [SERVER, `${port}`], /ready/);
    this.child = child;
    return {
      name,
      guarantee: "no guarantee: Talus' RESP layer on a Map",
      protocol: 'resp',
      supportedCommands: ['set', 'get', 'incr'],
      wait: false,
      targets: async () => [{ host: '127.0.0.1', port }],
      pids: () => [child.pid],
    };
  }

  async stop(): Promise<void> {
    await this.child?.stop();
  }
}
