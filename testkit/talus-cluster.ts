/**
 * A cluster that runs under `talus start`, in its own directory and on its own ports.
 *
 * No process outlives the test. The launcher stops, with its children, when its standard input closes. `stop`
 * also kills any remaining process whose command line contains the directory, and reports it as an error.
 */
import assert from 'node:assert/strict';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runTalus, TALUS } from './admin.js';
import { Child, type Outcome } from './child.js';
import { removeDirectory, temporaryDirectory } from './directories.js';
import { freePorts, isHttpOk } from './ports.js';
import { isAlive, signal, waitForExit, waitUntil } from './processes.js';
import { processesNaming } from './programs.js';
import { type Address, RespClient } from './resp-client.js';
import { eventually } from './wait.js';

export { TALUS };

export interface ClusterOptions {
  readonly nodes?: number;
  /** Additional arguments for `talus start`. */
  readonly args?: readonly string[];
  /** Settings for all processes. Environment variables take precedence over configuration files. */
  readonly environment?: Readonly<Record<string, string>>;
  /** Turns off `TEST_SETTINGS`. */
  readonly useDefaultSettings?: boolean;
  readonly withSentinelPorts?: boolean;
  readonly readyMsMax?: number;
  /** A directory that the caller owns. The cluster resumes from any data in it and does not remove it. */
  readonly directory?: string;
  /** If set, the output of each process that is started from here is appended to a file in this directory. */
  readonly logDirectory?: string;
  /** The `bin/talus.js` of another build. */
  readonly program?: string;
  /** The Node.js binary that runs `program`. All other programs use the one that runs this process. */
  readonly runtime?: string;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | null;
}

/** Arguments for a default table whose keys and leaders are spread over all nodes. */
export const SEVERAL_SLOTS = ['--slots', '16'] as const;
/** The distance of each of a node's ports from its RESP port. `proxy` is left free for a peer proxy. */
export const PORT_OFFSETS = {
  resp: 0,
  cluster: 100,
  peer: 200,
  proxy: 300,
  http: 400,
  sentinel: 450,
  replica: 550,
} as const;
const PM_PORT_OFFSET = 600;
/** Each node that runs the built-in PM has both of its ports. */
const PM_HTTP_PORT_OFFSET = PM_PORT_OFFSET + 100;
const READY_TIMEOUT_MS = 300_000;
const STOP_TIMEOUT_MS = 30_000;
const OUTPUT_LENGTH_MAX = 65_536;

/**
 * Most tests have no load balancer to notify before a shutdown, and a busy machine must not split their
 * slots. Leaders on different nodes exercise more of the code than leaders on one.
 */
const TEST_SETTINGS = { TALUS_DRAIN_NOTICE_MS: '0', TALUS_SPLIT_BUSY: '0', TALUS_SPREAD_LEADERS: 'true' };

/** An `environment` for published figures, which must show what users get by default. */
export const HOME_NODES = { TALUS_SPREAD_LEADERS: 'false' };

export class TalusCluster {
  /** The most recent output of all processes since the launcher was last started. */
  output = '';
  /** Every launcher and restarted process, including those that have exited. */
  readonly children: Child[] = [];
  private launcher: Child | undefined;

  /** Resolves when the launcher prints `ready`. */
  static async start(options: ClusterOptions = {}): Promise<TalusCluster> {
    const cluster = await TalusCluster.prepare(options);
    await cluster.launch().catch(async (error) => {
      await cluster.stop();
      throw error;
    });
    return cluster;
  }

  /** Chooses a directory and ports, but starts nothing. */
  static async prepare(options: ClusterOptions = {}): Promise<TalusCluster> {
    const nodes = options.nodes ?? 3;
    const offsets = [...Object.values(PORT_OFFSETS), PM_PORT_OFFSET, PM_HTTP_PORT_OFFSET].flatMap((base) =>
      Array.from({ length: nodes }, (_, i) => base + i),
    );
    const port = await freePorts([...new Set([...offsets, PM_PORT_OFFSET + 1])]);
    return new TalusCluster(options.directory ?? temporaryDirectory(), port, nodes, options);
  }

  private constructor(
    readonly directory: string,
    /** The RESP port of node 1. */
    readonly port: number,
    readonly nodes: number,
    private readonly options: ClusterOptions,
  ) {}

  get program(): string {
    return this.options.program ?? TALUS;
  }

  get dataDir(): string {
    return join(this.directory, 'data');
  }

  get pmPort(): number {
    return this.port + PM_PORT_OFFSET;
  }

  get pmAddress(): string {
    return `127.0.0.1:${this.pmPort}`;
  }

  /** The node numbers, from 1. */
  get numbers(): readonly number[] {
    return Array.from({ length: this.nodes }, (_, i) => i + 1);
  }

  get names(): readonly string[] {
    return ['pm-1', ...this.numbers.map((node) => `node-${node}`)];
  }

  nodeDirectory(node: number): string {
    return join(this.dataDir, `node-${node}`);
  }

  respPort(node: number): number {
    return this.port + node - 1;
  }

  sentinelPort(node: number): number {
    return this.respPort(node) + PORT_OFFSETS.sentinel;
  }

  httpPort(node: number): number {
    return this.respPort(node) + PORT_OFFSETS.http;
  }

  get addresses(): readonly Address[] {
    return this.numbers.map((node) => ({ host: '127.0.0.1', port: this.respPort(node) }));
  }

  /** The addresses that the nodes advertise to Redis Cluster clients. */
  get clusterAddresses(): readonly string[] {
    return this.addresses.map(({ host, port }) => `${host}:${port + PORT_OFFSETS.cluster}`);
  }

  isReady(node: number): Promise<boolean> {
    return isHttpOk(`http://127.0.0.1:${this.httpPort(node)}/readyz`);
  }

  get launcherPid(): number {
    return this.launcher!.pid;
  }

  /** Starts the launcher and waits until it is ready. Rejects with its output if it exits first. */
  async launch(): Promise<void> {
    await this.spawnLauncher().waitFor(/(?<!not )ready$/m, this.options.readyMsMax ?? READY_TIMEOUT_MS);
  }

  /** Starts a launcher that is expected to fail, and waits for its exit. */
  launchToItsEnd(): Promise<Exit> {
    this.spawnLauncher();
    return this.launcherExit();
  }

  async launcherExit(): Promise<Exit> {
    const { done, process } = this.launcher!;
    await done;
    return { code: process.exitCode, signal: process.signalCode };
  }

  /** Restarts one process with the configuration file that the launcher wrote for it. */
  startAgain(name: string, program = this.program): Child {
    const kind = name.startsWith('pm') ? 'pm' : 'node';
    return this.spawn(name, [program, kind, '--config', join(this.dataDir, name, `${kind}.yaml`)]);
  }

  /** Restarts a node under another script, which gets the configuration file and an IPC channel. */
  startOther(script: string, name: string, ...args: readonly string[]): Child {
    return this.spawn(name, [script, join(this.dataDir, name, 'node.yaml'), ...args], true);
  }

  /** Reads a pid file. Throws if that process is not running. */
  pidOf(name: string): number {
    const pid = Number(readFileSync(join(this.dataDir, name, 'pid'), 'utf8'));
    if (!isAlive(pid)) throw new Error(`${name}, pid ${pid}, is not running`);
    return pid;
  }

  pids(): Readonly<Record<string, number>> {
    return Object.fromEntries(this.names.map((name) => [name, this.pidOf(name)]));
  }

  /** Returns the names of the processes that have a pid file. */
  pidFiles(): readonly string[] {
    return this.names.filter((name) => existsSync(join(this.dataDir, name, 'pid')));
  }

  /**
   * Returns the pids of all processes, including the launcher. A caller's directory may be in its own command
   * line.
   */
  processes(): readonly number[] {
    return processesNaming(this.options.directory === undefined ? this.directory : this.dataDir);
  }

  /** Signals one process and waits until it has exited. */
  async kill(name: string, signalName: NodeJS.Signals = 'SIGKILL', timeoutMs = 90_000): Promise<void> {
    const pid = this.pidOf(name);
    signal(pid, signalName);
    assert.ok(await waitForExit(pid, timeoutMs), `${name} did not exit after ${signalName}`);
  }

  /** Sends SIGINT to all processes, as Ctrl-C in a terminal does. */
  interrupt(): void {
    for (const pid of this.processes()) signal(pid, 'SIGINT');
  }

  /** Reads one value from the node's /metrics. */
  async metric(node: number, name: string): Promise<number> {
    const text = await (await fetch(`http://127.0.0.1:${this.httpPort(node)}/metrics`)).text();
    const value = new RegExp(`^${name} (\\S+)$`, 'm').exec(text)?.[1];
    if (value === undefined) throw new Error(`node-${node} does not export ${name}`);
    return Number(value);
  }

  /** Reads one value from every node. */
  metrics(name: string): Promise<number[]> {
    return Promise.all(this.numbers.map((node) => this.metric(node, name)));
  }

  /** Waits until the nodes have deleted the rows of flushed, replaced and removed states, and of deleted keys. */
  async waitForGarbageCollection(): Promise<void> {
    for (const kind of ['snapshot', 'replica-gc', 'state-gc', 'page-gc'])
      await eventually(`the end of all ${kind} jobs`, async () =>
        (await this.metrics(`talus_jobs{kind="${kind}"}`)).every((count) => count === 0),
      );
  }

  connect(node = 1, timeoutMs = 10_000): Promise<RespClient> {
    return RespClient.connect({ host: '127.0.0.1', port: this.respPort(node) }, timeoutMs);
  }

  /** Runs an admin command of the current build against this cluster. */
  talus(...args: readonly string[]): Promise<Outcome> {
    return runTalus(...args, '--pm', this.pmAddress);
  }

  /** Asserts that an admin command succeeds without warnings, and returns its output. */
  async talusOutput(...args: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.talus(...args);
    const warnings = args.includes('--wait') ? stderr.replace(/^(waiting: |\d+ of \d+ ).*\n/gm, '') : stderr;
    assert.deepEqual([code, warnings], [0, '']);
    return stdout;
  }

  /** Stops all processes and removes the temporary directory. Rejects if a process had to be killed. */
  async stop(): Promise<void> {
    const killed = await this.halt();
    if (this.options.directory === undefined) removeDirectory(this.directory);
    if (killed.length > 0) throw new Error(`had to kill ${killed.join(', ')}; output: ${this.output}`);
  }

  /** Stops all processes and keeps their data. Returns the pids of those that had to be killed. */
  async halt(): Promise<readonly number[]> {
    for (const child of this.children) child.signal('SIGTERM');
    await waitUntil(() => this.processes().length === 0, STOP_TIMEOUT_MS);
    const left = this.processes();
    for (const pid of left) signal(pid, 'SIGKILL');
    await waitUntil(() => this.processes().length === 0, STOP_TIMEOUT_MS);
    return left;
  }

  private spawnLauncher(): Child {
    const { port, pmPort, dataDir, nodes, options } = this;
    const args = ['start', '--port', `${port}`, '--pm-port', `${pmPort}`, '--data-dir', dataDir];
    if (options.withSentinelPorts) args.push('--sentinel-port', `${this.sentinelPort(1)}`);
    this.output = '';
    this.launcher = this.spawn('launcher', [
      this.program,
      ...args,
      '--nodes',
      `${nodes}`,
      ...(options.args ?? []),
    ]);
    return this.launcher;
  }

  private spawn(name: string, args: readonly string[], ipc = false): Child {
    const { environment, useDefaultSettings, logDirectory } = this.options;
    const runtime = (args[0] === this.program && this.options.runtime) || process.execPath;
    const child = new Child([runtime, ...args], {
      env: { ...(useDefaultSettings ? {} : TEST_SETTINGS), ...process.env },
      environment: { ...environment, TALUS_STOP_WITH_STDIN: '1' },
      keepStdinOpen: true,
      ipc,
      logFile: logDirectory && join(logDirectory, `${name}.log`),
      onOutput: (text) => {
        this.output = (this.output + text).slice(-OUTPUT_LENGTH_MAX);
      },
    });
    this.children.push(child);
    return child;
  }
}
