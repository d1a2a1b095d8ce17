/**
 * Nodes that carry their placement manager: each a process with a file of its own, as on machines of their own. The first founds the cluster, the
 * others join by the address of any that lives.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type NodeConfig, nodeConfigSchema } from '../../src/node/config/config.js';
import { initCluster } from '../../src/node/disk/init-cluster.js';
import { AdminClient } from '../../src/rpc/admin/admin-client.js';
import { loadSecurity } from '../../src/rpc/security/credentials.js';
import { loadConfig } from '../../src/runtime/config.js';
import { silentLog } from '../../src/runtime/env.js';
import { systemEnv } from '../../src/runtime/system-env.js';
import { freePorts } from '../../testkit/ports.js';
import { type Outcome, run } from '../../testkit/programs.js';
import { RespClient } from '../../testkit/resp-client.js';
import { TALUS } from '../../testkit/talus-cluster.js';

/** Each node has so many ports, from its RESP port on. */
const PORTS = 10;

export class CarriedCluster {
  private readonly children = new Map<number, ChildProcess>();

  static async prepare(nodes: number): Promise<CarriedCluster> {
    const port = await freePorts(Array.from({ length: nodes * PORTS }, (_, at) => at));
    return new CarriedCluster(await mkdtemp(join(tmpdir(), 'talus-carried-')), port);
  }

  private constructor(
    readonly directory: string,
    private readonly port: number,
  ) {}

  respPort(node: number): number {
    return this.port + (node - 1) * PORTS;
  }

  managerAddress(node: number): string {
    return `127.0.0.1:${this.respPort(node) + 4}`;
  }

  dataDir(node: number): string {
    return join(this.directory, `node-${node}`);
  }

  /** `pm`: whom the node asks first. */
  async configure(node: number, pm: string, more: readonly string[] = []): Promise<NodeConfig> {
    const port = this.respPort(node);
    const lines = [
      ...[`name: node-${node}`, `data-dir: ${this.dataDir(node)}`, `machine: machine-${node}`],
      ...[`port: ${port}`, `cluster-port: ${port + 1}`, `peer-port: ${port + 2}`, `http-port: ${port + 3}`],
      ...['manager: true', `manager-port: ${port + 4}`, `pm: [${pm}]`, 'drain-notice-ms: 0', ...more],
    ];
    await mkdir(this.directory, { recursive: true });
    await writeFile(this.configFile(node), `${lines.join('\n')}\n`);
    return loadConfig(nodeConfigSchema, { file: this.configFile(node) });
  }

  async found(): Promise<void> {
    await initCluster(await this.configure(1, this.managerAddress(1)));
  }

  start(node: number): void {
    const args = [TALUS, 'node', '--config', this.configFile(node)];
    const child = spawn(process.execPath, args, {
      stdio: ['pipe', 'ignore', 'inherit'],
      env: { ...process.env, TALUS_STOP_WITH_STDIN: '1' },
    });
    this.children.set(node, child);
  }

  async join(node: number, by: number): Promise<void> {
    await this.configure(node, this.managerAddress(by));
    this.start(node);
  }

  /** Resolves when the process is gone. */
  async end(node: number, signal: 'SIGKILL' | 'SIGTERM'): Promise<void> {
    const child = this.children.get(node);
    this.children.delete(node);
    if (child === undefined || child.exitCode !== null) return;
    const gone = new Promise((resolve) => child.once('exit', resolve));
    child.kill(signal);
    await gone;
  }

  /** Asks the manager of this node, and no other. */
  async admin<Reply>(node: number, ask: (client: AdminClient) => Promise<Reply>): Promise<Reply> {
    const addresses = [this.managerAddress(node)];
    const client = new AdminClient({ addresses, security: loadSecurity({}), env: systemEnv(silentLog) });
    try {
      return await ask(client);
    } finally {
      client.close();
    }
  }

  talus(node: number, ...words: readonly string[]): Promise<Outcome> {
    return run(process.execPath, [TALUS, ...words, '--pm', this.managerAddress(node)]);
  }

  connect(node: number): Promise<RespClient> {
    return RespClient.connect({ host: '127.0.0.1', port: this.respPort(node) }, 30_000);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.children.keys()].map((node) => this.end(node, 'SIGTERM')));
    if (existsSync(this.directory)) await rm(this.directory, { recursive: true, force: true });
  }

  private configFile(node: number): string {
    return join(this.directory, `node-${node}.yaml`);
  }
}
