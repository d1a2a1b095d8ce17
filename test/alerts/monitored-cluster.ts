/** A cluster whose nodes have individual settings, and whose HTTP ports are all scraped. */
import assert from 'node:assert/strict';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { runCli } from '../../testkit/in-process-cli.js';
import { NodeGroup, type NodeGroupOptions } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';
import { type PlainValue, RespClient } from '../../testkit/resp-client.js';
import { eventually } from '../../testkit/wait.js';
import { Prometheus } from './prometheus.js';

type Settings = Readonly<Record<string, string | number | boolean>>;

interface Options extends NodeGroupOptions {
  readonly nodes: number;
  readonly separatePm?: boolean;
  readonly pmSettings?: Settings;
}

const PORTS = [
  'port',
  'cluster-port',
  'peer-port',
  'http-port',
  'manager-port',
  'manager-http-port',
] as const;
const REPLICAS = 3;

export class MonitoredCluster {
  readonly group: NodeGroup;
  readonly prometheus: Prometheus;
  private readonly tokenFile: string;

  /** Starts no node. Nodes 1 to 3 form the cluster, and later ones join it. */
  static async prepare(context: TestContext, options: Options): Promise<MonitoredCluster> {
    const cluster = new MonitoredCluster(
      await freePorts([...Array(options.nodes * PORTS.length).keys()]),
      options,
    );
    context.after(() => cluster.group.stop());
    if (options.separatePm) cluster.startPm();
    return cluster;
  }

  private constructor(
    private readonly firstPort: number,
    private readonly options: Options,
  ) {
    this.group = new NodeGroup(options);
    this.tokenFile = join(this.group.directory, 'token');
    writeFileSync(this.tokenFile, 'a-token-for-the-alert-tests', { mode: 0o600 });
    const nodes = Array.from({ length: options.nodes }, (_, at) => at + 1);
    this.prometheus = new Prometheus([
      ...nodes.map((node) => this.port(node, 'http-port')),
      ...(options.separatePm ? [1] : nodes).map((node) => this.port(node, 'manager-http-port')),
    ]);
  }

  port(node: number, name: (typeof PORTS)[number]): number {
    return this.firstPort + (node - 1) * PORTS.length + PORTS.indexOf(name);
  }

  start(node: number, settings: Settings = {}): void {
    const { separatePm, pmSettings } = this.options;
    const file = this.group.writeConfig(node, {
      name: `node-${node}`,
      pm: `[${this.pmAddresses}]`,
      'cluster-token-file': this.tokenFile,
      'drain-notice-ms': 0,
      'election-timeout-ms': 2000,
      'peer-silence-ms': 3000,
      ...Object.fromEntries(PORTS.map((name) => [name, this.port(node, name)])),
      ...(!separatePm && { manager: true, bootstrap: node <= REPLICAS, ...pmSettings }),
      ...settings,
    });
    this.group.start(node, [
      'node',
      '--config',
      file,
      '--data-dir',
      String(settings['data-dir'] ?? this.group.dataDir(node)),
    ]);
  }

  /** Waits until this many nodes are ready. */
  async ready(nodes = this.options.nodes): Promise<void> {
    await eventually(
      `${nodes} ready nodes`,
      async () => (await this.prometheus.values('talus_ready')).filter(Boolean).length === nodes,
      120_000,
      500,
    );
  }

  async talus(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await runCli(
      ...args,
      '--pm',
      this.pmAddresses,
      '--cluster-token-file',
      this.tokenFile,
    );
    assert.equal(code, 0, stderr);
    return stdout;
  }

  async query(node: number, ...command: readonly string[]): Promise<PlainValue> {
    const client = await RespClient.connect({ host: '127.0.0.1', port: this.port(node, 'port') }, 60_000);
    return client.query(...command).finally(() => client.close());
  }

  get clientOptions(): Record<string, unknown> {
    return { pm: this.pmAddresses.split(','), clusterTokenFile: this.tokenFile };
  }

  private get pmAddresses(): string {
    const length = this.options.separatePm ? 1 : Math.min(REPLICAS, this.options.nodes);
    return Array.from({ length }, (_, at) => `127.0.0.1:${this.port(at + 1, 'manager-port')}`).join();
  }

  private startPm(): void {
    const file = this.group.writeConfig('pm', {
      port: this.port(1, 'manager-port'),
      'cluster-token-file': this.tokenFile,
      ...this.options.pmSettings,
    });
    this.group.start('pm', ['pm', '--config', file]);
  }
}
