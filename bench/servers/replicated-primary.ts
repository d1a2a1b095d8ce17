/** A primary and two replicas that speak Redis' protocol, each a process with a folder and a port of its own. */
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
  /** Arguments beside port, address and folder. `primaryPort` is undefined for the primary itself. */
  args(primaryPort: number | undefined): readonly string[];
  /** Matches its output once it takes clients. */
  readonly ready: RegExp;
  /** Matches the primary's INFO once all replicas follow it. */
  readonly linked: RegExp;
}

export class ReplicatedPrimary {
  private readonly children: Child[] = [];
  private port = 0;

  /** The servers' folders are `directoryPrefix` with a number. */
  constructor(
    private readonly directoryPrefix: string,
    private readonly program: Program,
  ) {}

  /** Starts the servers when they are first asked for. */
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
      const place = ['--port', `${this.port + offset}`, '--bind', '127.0.0.1', '--dir', directory];
      const own = args(offset === 0 ? undefined : this.port);
      this.children.push(await startServer(name, [...place, ...own], ready));
    }
    if (!(await waitUntil(() => this.isLinked(), LINKED_MS_MAX, 200)))
      throw new Error(`${name}: the replicas are not linked after ${LINKED_MS_MAX} ms`);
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
