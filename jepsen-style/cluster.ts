/**
 * A cluster as users have it: `talus start` in a process of its own, faults applied to real pids, and a killed
 * process started again with the configuration file that the launcher wrote for it.
 *
 * The harness stands outside: it knows the command line, the pid files, the RESP ports and nothing else.
 * Invariant: `expected` holds exactly the processes that should be running; one of them that is gone without
 * the harness having ended it is a crash, and is reported.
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
import { ownerOf } from './socket-owners.js';
import { knowsTable, leadersOf, serves } from './topology.js';

export interface ClusterOptions {
  /** Data, logs and everything else of this cluster go below it. */
  readonly directory: string;
  readonly nodes: number;
  /** Of the default table. */
  readonly slots?: number;
  /** As in `--metadata`; undefined for the embedded store. */
  readonly metadata: string | undefined;
  /** The talus.js to start; undefined for this checkout's. */
  readonly program: string | undefined;
  /** Lines of every node's configuration file, beside those that the launcher writes. */
  readonly nodeSettings?: readonly string[];
  /** Peers reach each other through proxies, whose streams can be reset. */
  readonly withPeerProxies?: boolean;
  /** Each node keeps its data on a disk of its own, whose power can be cut. Needs root. */
  readonly withDisks?: boolean;
}

/** Of table default: each node leads some, and transactions go over several. */
const SLOTS = 16;
const READY_MS_MAX = 120_000;
const REPLY_MS_MAX = 90_000;
const STOP_MS_MAX = 20_000;
const WATCH_MS = 250;
/** Enough for a node's data at the default limits. The images are sparse. */
const DISK_MIB = 4096;
/** A blocked node answers late, at the earliest when it wakes. */
const WAKE_MS_MAX = 10_000;

export class Cluster {
  readonly nodes: readonly Address[];
  private readonly expected = new Map<string, number>();
  private readonly crashed: string[] = [];
  /** Under load: faults are for its leaders. */
  private table = 'default';
  private watch: NodeJS.Timeout | undefined;

  /** Prepares the ports, disks and proxies. The cluster can be stopped from now on, and used after `start`. */
  static async prepare(options: ClusterOptions): Promise<Cluster> {
    const { directory, nodes, slots = SLOTS, metadata, program = TALUS } = options;
    const logDirectory = join(directory, 'logs');
    mkdirSync(logDirectory, { recursive: true });
    const args = ['--slots', `${slots}`, ...(metadata ? ['--metadata', metadata] : [])];
    const base = await TalusCluster.prepare({
      ...{ directory, logDirectory, nodes, args, program },
      ...{ useDefaultSettings: true, readyMsMax: READY_MS_MAX },
    });
    const directories = base.numbers.map((node) => base.nodeDirectory(node));
    const disks = options.withDisks ? Disks.make(join(directory, 'disks'), directories, DISK_MIB) : undefined;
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
    this.disks?.settle();
    this.watch = setInterval(() => this.noticeCrashes(), WATCH_MS);
  }

  /** In async mode, and the one whose leaders count from now on; resolves when every node knows it. */
  async createTable(name: string, slots: number): Promise<void> {
    const words = ['table', 'create', name, '--mode', 'async', '--slots', `${slots}`];
    if (!(await this.talus(...words))) throw new Error(`table ${name} was not made`);
    const isKnown = async (): Promise<boolean> =>
      (await Promise.all(this.nodes.map((node) => knowsTable(node, name)))).every(Boolean);
    if (!(await waitUntil(isKnown, REPLY_MS_MAX, 100))) throw new Error(`not every node knows table ${name}`);
    this.table = name;
  }

  /** Runs an operator's command against this cluster; resolves with whether it was done. */
  async talus(...words: readonly string[]): Promise<boolean> {
    return (await this.talusOutput(...words)) !== undefined;
  }

  /** The output of an admin command; undefined if it failed. */
  async talusOutput(...words: readonly string[]): Promise<string | undefined> {
    const { program, pmAddress } = this.base;
    const { code, stdout } = await run(process.execPath, [program, ...words, '--pm', pmAddress], {
      cwd: '.',
    });
    return code === 0 ? stdout : undefined;
  }

  /** Processes that ended although nobody ended them. */
  get crashes(): readonly string[] {
    return this.crashed;
  }

  /** What nodes took for damage. No fault of this harness is one, so what is here is a mistake of theirs. */
  get putAside(): readonly string[] {
    const names = this.nodeDirectories.flatMap((directory) =>
      readdirSync(directory).map((name) => join(directory, name)),
    );
    return names.filter((name) => /\.damaged-\d+$/.test(name));
  }

  /** Numbers of nodes that should be running, 1 first. */
  get running(): number[] {
    return this.nodes.flatMap((_, index) => (this.expected.has(nodeName(index + 1)) ? [index + 1] : []));
  }

  /** How many hash slots of the table under load each node leads, by node number, as a running node tells it. */
  async leaders(): Promise<Map<number, number>> {
    const running = this.running.map((node) => this.nodes[node - 1]!);
    const slots = await leadersOf(running, this.table);
    const counts = new Map<number, number>();
    for (const [port, count] of slots) {
      // Cluster ports are advertised; a RESP port would do as well.
      const node = ((port - this.base.port) % PORT_OFFSETS.cluster) + 1;
      if (node >= 1 && node <= this.nodes.length) counts.set(node, count);
    }
    return counts;
  }

  async kill(name: string): Promise<void> {
    await this.killAll([name]);
  }

  /** The power of these nodes and of their disks goes, at once and for all of them. */
  async cutPower(nodes: readonly number[]): Promise<void> {
    await this.killAll(nodes.map(nodeName), () => this.disks!.cut(nodes));
  }

  /** The disks are what the cut has left, and the nodes start on them. */
  async powerUp(nodes: readonly number[]): Promise<void> {
    await this.disks!.renew(nodes);
    for (const node of nodes) this.restart(nodeName(node));
  }

  pause(name: string): void {
    signal(this.pidOf(name), 'SIGSTOP');
  }

  resume(name: string): void {
    signal(this.pidOf(name), 'SIGCONT');
  }

  /** Blocks the node's event loop; resolves when it answers again. */
  async block(node: number, forMs: number): Promise<void> {
    const client = await RespClient.connect(this.nodes[node - 1]!, WAKE_MS_MAX + forMs);
    const outcome = await client.call('DEBUG', 'SLEEP', `${forMs / 1000}`);
    client.close();
    if (outcome.kind !== 'ok') throw new Error(`${nodeName(node)} was not blocked: ${outcome.error}`);
  }

  /** Resets the peers' connections that lead to these nodes. */
  resetStreams(nodes: readonly number[]): void {
    this.proxies?.reset(nodes);
  }

  /** Until `rejoin`, the node and its peers hear nothing of each other; clients reach all of them. */
  isolate(node: number): void {
    const pids = new Map(this.running.map((one) => [this.expected.get(nodeName(one))!, one]));
    this.proxies!.isolate(node, (port, proxyPort) =>
      pids.get(ownerOf(port, proxyPort, [...pids.keys()]) ?? 0),
    );
  }

  /** `isLost`: what they said to each other meanwhile never arrives. */
  rejoin(isLost: boolean): void {
    this.proxies!.heal(isLost);
  }

  /** Peers' connections that were reset; undefined without proxies. */
  get resetCount(): number | undefined {
    return this.proxies?.resetCount;
  }

  /** Starts a killed process again, as an operator would. */
  restart(name: string): void {
    this.expected.set(name, this.base.startAgain(name).pid);
  }

  /** Waits until every running node serves; the numbers of those that never did. */
  async silentNodes(): Promise<number[]> {
    const replies = await Promise.all(
      this.running.map((node) => waitUntil(() => serves(this.nodes[node - 1]!), REPLY_MS_MAX, 100)),
    );
    return this.running.filter((_, index) => !replies[index]);
  }

  async stop(): Promise<void> {
    await this.halt();
    this.proxies?.close();
    this.disks?.remove();
  }

  /** Ends every process and leaves the disks; the pids of those that had to be killed. Safe to call twice. */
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
    const left = [...pids].filter((pid) => isAlive(pid) && this.isOurs(pid));
    for (const pid of left) signal(pid, 'SIGKILL');
    return left;
  }

  /** Where the nodes keep their state, node 1 first. */
  get engineDirectories(): readonly string[] {
    return this.nodeDirectories.map((directory) => join(directory, 'engine'));
  }

  private noticeCrashes(): void {
    for (const [name, pid] of this.expected) {
      if (isAlive(pid)) continue;
      this.expected.delete(name);
      this.crashed.push(`${name} (pid ${pid}) ended by itself; its last words:\n${this.lastWords(name)}`);
    }
  }

  private lastWords(name: string): string {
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
    if (!this.isOurs(pid)) throw new Error(`pid ${pid} of ${name} belongs to another program`);
    return pid;
  }

  /** Its title or its configuration file names it. */
  private isOurs(pid: number): boolean {
    return mayBeOurs(pid, ['talus', this.base.directory]);
  }

  private readPid(name: string): number | undefined {
    const file = join(this.base.dataDir, name, 'pid');
    const pid = existsSync(file) ? Number.parseInt(readFileSync(file, 'utf8'), 10) : Number.NaN;
    return Number.isInteger(pid) && pid > 1 ? pid : undefined;
  }

  private logFile(name: string): string {
    return join(this.base.directory, 'logs', `${name}.log`);
  }
}

export const PM_NAME = 'pm-1';
export const nodeName = (node: number): string => `node-${node}`;

/** The launcher keeps what it finds in a configuration file beside its own keys. */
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
