/** A primary and two replicas of a Redis-compatible server, each with its own process, directory and port. */
import { mkdirSync } from 'node:fs';
import type { Child } from '../../testkit/child.js';
import { freePorts } from '../../testkit/ports.js';
import { waitUntil } from '../../testkit/processes.js';
import { RespClient } from '../../testkit/resp-client.js';
import { startServer } from './start-server.js';
import type { System } from './system.js';

export const REPLICAS = 2;
const LINKED_MS_MAX = 30_000;

export interface Program {
  readonly name: string;
  /**
   * Returns the arguments other than port, address and directory. `primaryPort` is undefined for the primary.
   */
  args(primaryPort: number | undefined): readonly string[];
  /** Matches the server's output once it accepts connections. */
  readonly ready: RegExp;
  /** Matches the primary's INFO output once all replicas are connected. */
  readonly linked: RegExp;
}

export class ReplicatedPrimary {
  private readonly children: Child[] = [];
  private port = 0;

  /** Each server's directory is `directoryPrefix` followed by a number. */
  constructor(
    private readonly directoryPrefix: string,
    private readonly program: Program,
  ) {}

  /** Starts the servers on first use. */
  async system(name: string, guarantee: string, wait: boolean): Promise<System> {
    if (this.children.length === 0) await this.start();
    return {
      name,
      guarantee,
      protocol: 'resp',
      wait,
      targets: async () => [{ host: '127.0.0.1', port: this.port }],
      pids: () => this.children.map(({ pid }) => pid),
    };
  }

  async stop(): Promise<void> {
    await Promise.all(this.children.map((child) => child.stop()));
  }

  private async start(): Promise<void> {
    const { name, args, ready } = this.program;
    const offsets = Array.from({ length: 1 + REPLICAS }, (_, i) => i);
    this.port = await freePorts(offsets);
    for (const offset of offsets) {
      const directory = `${this.directoryPrefix}-${offset}`;
      mkdirSync(directory);
      const common = ['--port', `${this.port + offset}`, '--bind', '127.0.0.1', '--dir', directory];
      const own = args(offset === 0 ? undefined : this.port);
      this.children.push(await startServer(name, [...common, ...own], ready));
    }
    if (!(await waitUntil(() => this.isLinked(), LINKED_MS_MAX, 200)))
      throw new Error(`${name}: the replicas did not connect within ${LINKED_MS_MAX} ms`);
  }

  private async isLinked(): Promise<boolean> {
    const client = await RespClient.connect({ host: '127.0.0.1', port: this.port }, 5000);
    const outcome = await client.call('INFO', 'replication');
    client.close();
    return (
      outcome.kind === 'ok' && outcome.reply.kind === 'bulk' && this.program.linked.test(outcome.reply.text)
    );
  }
}
