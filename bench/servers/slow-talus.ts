/**
 * A Talus cluster with a slow network or slow disks.
 *
 * The cluster starts with a delay proxy in front of each peer port. For slow disks, each node is then
 * restarted as slow-disk-node.ts with the same configuration file.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Child } from '../../testkit/child.js';
import { freePorts } from '../../testkit/ports.js';
import { signal, waitForExit, waitUntil } from '../../testkit/processes.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import type { DelayedLink } from './delay-proxies.js';
import { startServer } from './start-server.js';
import { type TalusOptions, TalusServers } from './talus.js';

export interface Delays {
  /** The one-way delay of each node's incoming peer connections. A delay of 0 still goes through a proxy. */
  readonly linkMs: readonly number[];
  readonly syncMs: number;
}

const PROXIES = fileURLToPath(new URL('./delay-proxies.js', import.meta.url));
const SLOW_NODE = fileURLToPath(new URL('./slow-disk-node.js', import.meta.url));
const READY_MS_MAX = 60_000;

export class SlowTalus extends TalusServers {
  private proxies: Child | undefined;
  private readonly nodes: ChildProcess[] = [];

  constructor(
    options: TalusOptions,
    private readonly delays: Delays,
  ) {
    super(options);
  }

  override async stop(): Promise<void> {
    for (const node of this.nodes) node.kill('SIGTERM');
    await Promise.all(this.nodes.map((node) => waitForExit(node.pid!, READY_MS_MAX)));
    await super.stop();
    await this.proxies?.stop();
  }

  protected override async launch(cluster: TalusCluster): Promise<void> {
    await this.startProxies(cluster);
    await cluster.launch();
    if (this.delays.syncMs === 0) return;
    for (let node = 1; node <= cluster.nodes; node++) await this.restartWithSlowDisk(cluster, node);
  }

  /** Starts the proxies and advertises them in each node.yaml. The launcher preserves existing settings. */
  private async startProxies(cluster: TalusCluster): Promise<void> {
    const { linkMs } = this.delays;
    const port = await freePorts(linkMs.map((_, at) => at));
    const links = linkMs.map(
      (delayMs, at): DelayedLink => ({ port: port + at, target: cluster.port + 200 + at, delayMs }),
    );
    const args = [PROXIES, JSON.stringify(links)];
    this.proxies = await startServer(process.execPath, args, /ready/);
    for (const [at, link] of links.entries()) {
      const directory = join(cluster.dataDir, `node-${at + 1}`);
      mkdirSync(directory, { recursive: true });
      writeFileSync(join(directory, 'node.yaml'), `advertise-peer-port: ${link.port}\n`);
    }
  }

  private async restartWithSlowDisk(cluster: TalusCluster, node: number): Promise<void> {
    const pid = cluster.pidOf(`node-${node}`);
    signal(pid, 'SIGTERM');
    if (!(await waitForExit(pid, READY_MS_MAX))) throw new Error(`node-${node} did not stop`);
    const config = join(cluster.dataDir, `node-${node}`, 'node.yaml');
    const env = { ...process.env, TALUS_SYNC_DELAY_MS: `${this.delays.syncMs}` };
    this.nodes.push(spawn(process.execPath, [SLOW_NODE, '--config', config], { stdio: 'ignore', env }));
    if (!(await waitUntil(() => cluster.isReady(node), READY_MS_MAX, 100)))
      throw new Error(`node-${node} did not become ready after the restart`);
  }
}
