/** The servers of the capacity benchmarks. Each starts with an empty temporary directory. */

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { ChildProcesses } from '../../src/cli/start/child-processes.js';
import { TALUS } from '../../testkit/admin.js';
import { run } from '../../testkit/child.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';
import { freePorts } from '../../testkit/ports.js';
import { signal } from '../../testkit/processes.js';
import { type Address, RespClient } from '../../testkit/resp-client.js';
import { type ClusterOptions, TalusCluster } from '../../testkit/talus-cluster.js';
import { retry } from '../../testkit/wait.js';
import { waitUntilIdle } from '../probes/cpu.js';
import { EXIT } from '../report.js';
import { startServer } from '../servers/start-server.js';

const IDLE_POLL_MS = 1000;
const OPERATION_TIMEOUT_MS = 3_600_000;
const RESTART_TIMEOUT_MS = 600_000;
const RESTART_POLL_MS = 20;

/** A single server process. */
export interface Server {
  readonly address: Address;
  readonly pid: number;
  readonly directory: string;
  /** Shuts the server down, and resolves when it serves reads again. */
  restart(): Promise<void>;
  /** Resumes the server for the duration of `work`, and then suspends it together with its background work. */
  takeTurn<Result>(work: () => Promise<Result>): Promise<Result>;
  /** Splits the data into two slots, if the server has slots. */
  split?(): Promise<void>;
  /** Stops the server and deletes its data. */
  stop(): Promise<void>;
}

export interface TalusSettings {
  readonly poolBytes: number;
  readonly splitBytes?: number | undefined;
  /** The `bin/talus.js` of another build. */
  readonly program?: string;
}

/** Makes an interrupted benchmark run its exit handlers, which delete the data. */
export function exitOnSignals(): void {
  for (const name of ['SIGINT', 'SIGTERM'] as const) process.once(name, () => process.exit(EXIT.fail));
}

/** Waits for background work such as compaction to finish, but no longer than `secondsMax`. */
export function settle({ pid }: Pick<Server, 'pid'>, secondsMax: number): Promise<boolean> {
  return waitUntilIdle([pid], IDLE_POLL_MS, secondsMax * 1000);
}

/** An idle Talus node flushes LevelDB's memtable after two checkpoint intervals, which may start further compactions. */
const REST_SECONDS = 12;

/** Like `settle`, and also waits for the work that only begins once the server is idle. */
export async function settleAfterLoad(server: Pick<Server, 'pid'>, secondsMax: number): Promise<void> {
  await sleep(Math.min(REST_SECONDS, secondsMax) * 1000);
  await settle(server, secondsMax);
}

async function runResumed<Result>(
  pids: () => Iterable<number>,
  work: () => Promise<Result>,
): Promise<Result> {
  for (const pid of pids()) signal(pid, 'SIGCONT');
  try {
    return await work();
  } finally {
    for (const pid of pids()) signal(pid, 'SIGSTOP');
  }
}

/** A cluster under `talus start`. As a `Server`, it stands for its first node. */
export class TalusServer implements Server {
  private readonly started: ChildProcesses[] = [];

  /** Starts one node with a built-in placement manager. */
  static startSingle(settings: TalusSettings): Promise<TalusServer> {
    return TalusServer.start(settings, { nodes: 1, args: ['--manager'] });
  }

  static async start(settings: TalusSettings, options: ClusterOptions): Promise<TalusServer> {
    const { poolBytes, splitBytes, program } = settings;
    const environment = {
      ...options.environment,
      TALUS_POOL_BYTES: `${poolBytes}`,
      ...(splitBytes !== undefined && { TALUS_SPLIT_BYTES: `${splitBytes}` }),
    };
    const cluster = await TalusCluster.start({ ...options, environment, ...(program && { program }) });
    return new TalusServer(cluster, environment);
  }

  private constructor(
    readonly cluster: TalusCluster,
    private readonly environment: NodeJS.ProcessEnv,
  ) {
    process.once('exit', this.discard);
  }

  get address(): Address {
    return this.cluster.addresses[0]!;
  }

  get pid(): number {
    return this.cluster.pidOf('node-1');
  }

  get directory(): string {
    return this.cluster.nodeDirectory(1);
  }

  configFile(node: number): string {
    return join(this.cluster.nodeDirectory(node), 'node.yaml');
  }

  /**
   * Starts a node with the V8 flags and the environment that `talus start` would give it. The promise rejects
   * when that process exits, and never resolves.
   */
  async startNode(node: number): Promise<never> {
    const children = new ChildProcesses({ ...process.env, ...this.environment }, this.cluster.nodes);
    this.started.push(children);
    children.start(`node-${node}`, ['node', '--config', this.configFile(node)]);
    throw await children.failure;
  }

  async restart(): Promise<void> {
    await this.cluster.kill('node-1', 'SIGTERM');
    await this.startAndRun([['DBSIZE']]);
  }

  /** Starts the first node, and resolves when it has answered all the commands. */
  async startAndRun(commands: readonly (readonly [string, ...string[]])[]): Promise<void> {
    const runAll = async (): Promise<void> => {
      const client = await RespClient.connect(this.address, RESTART_TIMEOUT_MS);
      await Promise.all(commands.map((command) => client.query(...command))).finally(() => client.close());
    };
    await Promise.race([this.startNode(1), retry(runAll, RESTART_TIMEOUT_MS, RESTART_POLL_MS)]);
  }

  takeTurn<Result>(work: () => Promise<Result>): Promise<Result> {
    return runResumed(() => this.cluster.processes(), work);
  }

  split(): Promise<void> {
    return this.runUntilDone('slot', 'split', 'default', '0');
  }

  /** Runs an administrative command that takes `--wait`. */
  async runUntilDone(...args: readonly string[]): Promise<void> {
    const command = [TALUS, ...args, '--wait', '--pm', this.cluster.pmAddress];
    const { code, stderr } = await run(process.execPath, command, { timeoutMs: OPERATION_TIMEOUT_MS });
    if (code !== 0) throw new Error(`talus ${args.join(' ')} failed: ${stderr}`);
  }

  async stop(): Promise<void> {
    this.kill();
    await Promise.all(this.started.map((children) => children.stop()));
    await this.cluster.stop();
    process.off('exit', this.discard);
  }

  /** The data is about to be deleted, so there is no need to wait for a graceful shutdown. */
  private kill(): void {
    for (const pid of this.cluster.processes()) signal(pid, 'SIGKILL');
  }

  private readonly discard = (): void => {
    this.kill();
    removeDirectory(this.cluster.directory);
  };
}

/** Starts Kvrocks with synced writes and a block cache of `cacheBytes`. */
export function startKvrocks(cacheBytes: number): Promise<Server> {
  return startProgram('kvrocks', /ready to accept/i, ({ host, port }, directory) => [
    ...['--port', `${port}`, '--bind', host, '--dir', directory, '--log-dir', 'stdout'],
    ...['--workers', '2', '--rocksdb.write_options.sync', 'yes'],
    ...['--rocksdb.block_cache_size', `${Math.ceil(cacheBytes / 2 ** 20)}`],
  ]);
}

async function startProgram(
  program: string,
  ready: RegExp,
  argsFor: (address: Address, directory: string) => readonly string[],
): Promise<Server> {
  const address = { host: '127.0.0.1', port: await freePorts([0]) };
  const directory = temporaryDirectory();
  const removeData = (): void => removeDirectory(directory);
  process.once('exit', removeData);
  const start = () => startServer(program, argsFor(address, directory), ready);
  let child = await start();
  return {
    address,
    directory,
    get pid() {
      return child.pid;
    },
    takeTurn: (work) => runResumed(() => [child.pid], work),
    async restart() {
      await child.stop('SIGTERM');
      child = await start();
    },
    async stop() {
      await child.stop('SIGKILL');
      removeData();
      process.off('exit', removeData);
    },
  };
}
