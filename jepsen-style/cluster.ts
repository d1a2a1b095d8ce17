/**
 * Runs a real Talus cluster for the fault-injection harness. It starts `talus start` as a child process,
 * injects faults by pid, and restarts killed processes with the configuration files that the launcher wrote.
 *
 * The harness treats the cluster as a black box: it only uses the command line, the pid files and the RESP
 * ports.
 *
 * Invariant: `expected` holds exactly the processes that should be running. If one of them exits without the
 * harness stopping it, that is reported as a crash.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { TALUS } from '../testkit/admin.js';
import { run } from '../testkit/child.js';
import { isAlive, mayBeOurs, signal, waitForExit, waitUntil } from '../testkit/processes.js';
import { type Address, RespClient } from '../testkit/resp-client.js';
import { PORT_OFFSETS, TalusCluster } from '../testkit/talus-cluster.js';
import { Disks } from './disks.js';
import { PeerProxies } from './peer-proxies.js';
import { findSocketOwner } from './socket-owners.js';
import { isServing, knowsTable, queryLeaders } from './topology.js';

export interface ClusterOptions {
  /** Directory for the cluster's data and logs. */
  readonly directory: string;
  readonly nodes: number;
  /** Number of slots of the default table. */
  readonly slots?: number;
  /** Keeps a table's leaders on its home node, as in production. By default, they are spread over the nodes. */
  readonly keepsLeadersTogether?: boolean;
  /** As in `--metadata`; undefined for the embedded store. */
  readonly metadata: string | undefined;
  /** Path of the `talus.js` to start. Defaults to the one in this checkout. */
  readonly program: string | undefined;
  /** Lines to add to every node's configuration file. */
  readonly nodeSettings?: readonly string[];
  /** Routes peer traffic through proxies, so that connections can be reset. */
  readonly withPeerProxies?: boolean;
  /** Gives each node its own disk, on which a power failure can be simulated. Requires root. */
  readonly withDisks?: boolean;
}

/** Default number of slots: enough that each node leads some, and that transactions span several. */
const SLOTS = 16;
const READY_MS_MAX = 120_000;
const REPLY_MS_MAX = 90_000;
const STOP_MS_MAX = 20_000;
const WATCH_MS = 250;
/** Enough for a node's data at the default limits. The images are sparse. */
const DISK_MIB = 4096;
/** Extra time to wait for a blocked node's reply after the block ends. */
const WAKE_MS_MAX = 10_000;

export class Cluster {
  readonly nodes: readonly Address[];
  private readonly expected = new Map<string, number>();
  private readonly crashed: string[] = [];
  /** The table under load. Faults target its leaders. */
  private table = 'default';
  private watch: NodeJS.Timeout | undefined;

  /**
   * Prepares the ports, disks and proxies. The cluster can be stopped from now on, and used after `start`.
   */
  static async prepare(options: ClusterOptions): Promise<Cluster> {
    const { directory, nodes, slots = SLOTS, metadata, program = TALUS } = options;
    const logDirectory = join(directory, 'logs');
    mkdirSync(logDirectory, { recursive: true });
    const args = ['--slots', `${slots}`, ...(metadata ? ['--metadata', metadata] : [])];
    const base = await TalusCluster.prepare({
      ...{ directory, logDirectory, nodes, args, program },
      // Faults do more harm to a transaction whose slots have different leaders.
      environment: { TALUS_SPREAD_LEADERS: `${!options.keepsLeadersTogether}` },
      ...{ useDefaultSettings: true, readyMsMax: READY_MS_MAX },
    });
    const directories = base.numbers.map((node) => base.nodeDirectory(node));
    const disks = options.withDisks
      ? Disks.create(join(directory, 'disks'), directories, DISK_MIB)
      : undefined;
    prepareNodes(options, base);
    const proxies = options.withPeerProxies ? await startProxies(base) : undefined;
    return new Cluster(base, directories, proxies, disks);
  }

  private constructor(
    private readonly base: TalusCluster,
    private readonly nodeDirectories: readonly string[],
    private readonly proxies: PeerProxies | undefined,
    private readonly disks: Disks | undefined,
  ) {
    this.nodes = base.addresses;
  }

  /** Resolves when the launcher is ready and every process has written its pid file. */
  async start(): Promise<void> {
    await this.base.launch();
    for (const name of this.base.names) {
      const pid = this.readPid(name);
      if (pid === undefined) throw new Error(`no pid in ${join(this.base.dataDir, name, 'pid')}`);
      this.expected.set(name, pid);
    }
    this.disks?.sync();
    this.watch = setInterval(() => this.detectCrashes(), WATCH_MS);
  }

  /** Creates an async table and makes it the target of faults. Resolves when every node knows the table. */
  async createTable(name: string, slots: number): Promise<void> {
    const args = ['table', 'create', name, '--mode', 'async', '--slots', `${slots}`];
    if (!(await this.talus(...args))) throw new Error(`could not create table ${name}`);
    const isKnown = async (): Promise<boolean> =>
      (await Promise.all(this.nodes.map((node) => knowsTable(node, name)))).every(Boolean);
    if (!(await waitUntil(isKnown, REPLY_MS_MAX, 100))) throw new Error(`not every node knows table ${name}`);
    this.table = name;
  }

  /** Runs an admin command against this cluster. Resolves with true if it succeeded. */
  async talus(...args: readonly string[]): Promise<boolean> {
    return (await this.talusOutput(...args)) !== undefined;
  }

  /** Returns the output of an admin command, or undefined if it failed. */
  async talusOutput(...args: readonly string[]): Promise<string | undefined> {
    const { code, stdout } = await this.runTalus(...args);
    return code === 0 ? stdout : undefined;
  }

  runTalus(...args: readonly string[]): ReturnType<typeof run> {
    const { program, pmAddress } = this.base;
    return run(process.execPath, [program, ...args, '--pm', pmAddress], { cwd: '.' });
  }

  get pmAddress(): string {
    return this.base.pmAddress;
  }

  /** Processes that exited without being stopped by the harness. */
  get crashes(): readonly string[] {
    return this.crashed;
  }

  /**
   * Engine directories that nodes quarantined as corrupt. The harness never corrupts data, so any entry
   * indicates a bug.
   */
  get quarantinedEngines(): readonly string[] {
    const names = this.nodeDirectories.flatMap((directory) =>
      readdirSync(directory).map((name) => join(directory, name)),
    );
    return names.filter((name) => /\.damaged-\d+$/.test(name));
  }

  /** Numbers of the nodes that should be running, starting at 1. */
  get running(): number[] {
    return this.nodes.flatMap((_, index) => (this.expected.has(nodeName(index + 1)) ? [index + 1] : []));
  }

  /**
   * Returns the number of hash slots that each node leads in the table under load, as reported by a running
   * node.
   */
  async leaders(): Promise<Map<number, number>> {
    const running = this.running.map((node) => this.nodes[node - 1]!);
    const slots = await queryLeaders(running, this.table);
    const counts = new Map<number, number>();
    for (const [port, count] of slots) {
      // Nodes advertise their cluster ports, but RESP ports are accepted too.
      const node = ((port - this.base.port) % PORT_OFFSETS.cluster) + 1;
      if (node >= 1 && node <= this.nodes.length) counts.set(node, count);
    }
    return counts;
  }

  async kill(name: string): Promise<void> {
    await this.killAll([name]);
  }

  /** Stops the process as an operator would, and resolves when it has exited. */
  async terminate(name: string): Promise<void> {
    const pid = this.pidOf(name);
    this.expected.delete(name);
    signal(pid, 'SIGTERM');
    if (!(await waitForExit(pid, READY_MS_MAX))) throw new Error(`${name} did not stop after SIGTERM`);
  }

  /** Simulates a simultaneous power failure of these nodes and their disks. */
  async cutPower(nodes: readonly number[]): Promise<void> {
    await this.killAll(nodes.map(nodeName), () => this.disks!.cutPower(nodes));
  }

  /** Remounts the disks after a power failure and restarts the nodes. */
  async powerUp(nodes: readonly number[]): Promise<void> {
    await this.disks!.remount(nodes);
    for (const node of nodes) this.restart(nodeName(node));
  }

  pause(name: string): void {
    signal(this.pidOf(name), 'SIGSTOP');
  }

  resume(name: string): void {
    signal(this.pidOf(name), 'SIGCONT');
  }

  /** Blocks the node's event loop. Resolves when the node replies again. */
  async block(node: number, forMs: number): Promise<void> {
    const client = await RespClient.connect(this.nodes[node - 1]!, WAKE_MS_MAX + forMs);
    const outcome = await client.call('DEBUG', 'SLEEP', `${forMs / 1000}`);
    client.close();
    if (outcome.kind !== 'ok') throw new Error(`${nodeName(node)} was not blocked: ${outcome.error}`);
  }

  /** Resets the peer connections to these nodes. */
  resetStreams(nodes: readonly number[]): void {
    this.proxies?.reset(nodes);
  }

  /** Partitions the node from its peers until `rejoin`. Clients can still reach all nodes. */
  isolate(node: number): void {
    const pids = new Map(this.running.map((one) => [this.expected.get(nodeName(one))!, one]));
    this.proxies!.isolate(node, (port, proxyPort) =>
      pids.get(findSocketOwner(port, proxyPort, [...pids.keys()]) ?? 0),
    );
  }

  /**
   * Heals the partition. If `isLost` is true, the traffic that was held back is dropped instead of delivered.
   */
  rejoin(isLost: boolean): void {
    this.proxies!.heal(isLost);
  }

  /** Number of peer connections that were reset, or undefined without proxies. */
  get resetCount(): number | undefined {
    return this.proxies?.resetCount;
  }

  /** Starts a killed process again, as an operator would. */
  restart(name: string): void {
    this.expected.set(name, this.base.startAgain(name).pid);
  }

  /**
   * Waits until every running node serves requests. Returns the numbers of the nodes that did not do so in
   * time.
   */
  async unresponsiveNodes(): Promise<number[]> {
    const replies = await Promise.all(
      this.running.map((node) => waitUntil(() => isServing(this.nodes[node - 1]!), REPLY_MS_MAX, 100)),
    );
    return this.running.filter((_, index) => !replies[index]);
  }

  async stop(): Promise<void> {
    await this.halt();
    this.proxies?.close();
    this.disks?.remove();
  }

  /** Stops every process but keeps the disks. Returns the pids that needed SIGKILL. Safe to call twice. */
  async halt(): Promise<readonly number[]> {
    clearInterval(this.watch);
    const pids = new Set(this.expected.values());
    for (const child of this.base.children.filter(({ pid }) => isAlive(pid))) {
      child.signal('SIGCONT');
      child.signal('SIGTERM');
      pids.add(child.pid);
    }
    for (const name of this.base.names) {
      const pid = this.readPid(name);
      if (pid !== undefined) pids.add(pid);
    }
    this.expected.clear();
    await waitUntil(() => ![...pids].some(isAlive), STOP_MS_MAX, 50);
    const left = [...pids].filter((pid) => isAlive(pid) && this.isOwnProcess(pid));
    for (const pid of left) signal(pid, 'SIGKILL');
    return left;
  }

  /** The nodes' storage engine directories, in node order. */
  get engineDirectories(): readonly string[] {
    return this.nodeDirectories.map((directory) => join(directory, 'engine'));
  }

  private detectCrashes(): void {
    for (const [name, pid] of this.expected) {
      if (isAlive(pid)) continue;
      this.expected.delete(name);
      this.crashed.push(`${name} (pid ${pid}) exited unexpectedly; end of its log:\n${this.logTail(name)}`);
    }
  }

  private logTail(name: string): string {
    const file = existsSync(this.logFile(name)) ? this.logFile(name) : this.logFile('launcher');
    return existsSync(file) ? readFileSync(file, 'utf8').slice(-2000) : '(none)';
  }

  private async killAll(names: readonly string[], beforeSignal = (): void => {}): Promise<void> {
    const pids = names.map((name) => this.pidOf(name));
    for (const name of names) this.expected.delete(name);
    beforeSignal();
    for (const pid of pids) signal(pid, 'SIGKILL');
    for (const pid of pids)
      if (!(await waitForExit(pid, STOP_MS_MAX))) throw new Error(`pid ${pid} survived SIGKILL`);
  }

  /** Returns the pid of a running process, after checking that it has not been reused. */
  private pidOf(name: string): number {
    const pid = this.expected.get(name);
    if (pid === undefined) throw new Error(`${name} is not running`);
    if (!this.isOwnProcess(pid)) throw new Error(`pid ${pid} of ${name} belongs to another program`);
    return pid;
  }

  /** Checks that the process's title or configuration path identifies it as part of this cluster. */
  private isOwnProcess(pid: number): boolean {
    return mayBeOurs(pid, ['talus', this.base.directory]);
  }

  private readPid(name: string): number | undefined {
    try {
      const pid = Number.parseInt(readFileSync(join(this.base.dataDir, name, 'pid'), 'utf8'), 10);
      return pid > 1 ? pid : undefined;
    } catch {
      // The file is missing, or its disk has no power.
      return undefined;
    }
  }

  private logFile(name: string): string {
    return join(this.base.directory, 'logs', `${name}.log`);
  }
}

export const PM_NAME = 'pm-1';
export const nodeName = (node: number): string => `node-${node}`;

/**
 * Writes the extra settings to each node's configuration file. The launcher preserves them when it adds its
 * own.
 */
function prepareNodes({ nodeSettings = [], withPeerProxies }: ClusterOptions, base: TalusCluster): void {
  for (const node of base.numbers) {
    const lines = [...nodeSettings];
    if (withPeerProxies) lines.push(`advertise-peer-port: ${base.respPort(node) + PORT_OFFSETS.proxy}`);
    if (lines.length === 0) continue;
    mkdirSync(base.nodeDirectory(node), { recursive: true });
    writeFileSync(join(base.nodeDirectory(node), 'node.yaml'), `${lines.join('\n')}\n`);
  }
}

function startProxies({ addresses }: TalusCluster): Promise<PeerProxies> {
  const { proxy, peer } = PORT_OFFSETS;
  return PeerProxies.start(addresses.map(({ port }) => ({ port: port + proxy, target: port + peer })));
}
