/**
 * The supervisor, which runs several nodes on one machine (`local-nodes`) so that Talus can use all of its
 * cores. It divides the machine's memory and threads, restarts nodes that exit, serves the shared client port,
 * and removes surplus nodes. It holds no data and is not a member of the cluster.
 */
import type { ChildProcess, SendHandle } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { Socket } from 'node:net';
import type { NodeConfig } from '../../node/config/config.js';
import { type NodeMessage, SUPERVISED_VARIABLE, type SupervisorMessage } from '../../node/supervisor-link.js';
import { AdminClient } from '../../rpc/admin/admin-client.js';
import { loadSecurityFromSettings } from '../../rpc/security/credentials.js';
import { watchSecretFiles } from '../../rpc/security/secret-files.js';
import { toKebabCase } from '../../runtime/config.js';
import { rejectIfDirectoryLocked } from '../../runtime/directory-lock.js';
import { type Env, pause } from '../../runtime/env.js';
import { openProcessDirectory, waitForStopSignal } from '../../runtime/process.js';
import { systemEnv } from '../../runtime/system-env.js';
import {
  checkLocalNodes,
  createLocalNode,
  deleteLocalNode,
  finishDeletions,
  isLeaving,
  localNodeDirectory,
  localNodeName,
  localNodeNumbers,
  localNodeSettings,
  markLeaving,
  readIdentity,
  supervisorDirectory,
} from '../config/local-nodes.js';
import { knownPmAddresses, nodePaths } from '../config/node-directory.js';
import { ChildProcesses, diskWorkers, memoryPercent } from './child-processes.js';
import { advanceRemoval } from './node-removal.js';
import { SharedPort } from './shared-port.js';

export interface NodeLaunch {
  /** The `talus node` command line that reproduces the configuration. */
  readonly args: readonly string[];
  /** Called for every node process that the supervisor starts. */
  readonly onSpawn?: (pid: number) => void;
}

const REMOVAL_POLL_MS = 1000;
/** Time that a node has to shut down, in addition to the timeouts in its configuration. */
const STOP_MARGIN_MS = 14_000;

/**
 * Runs the machine's nodes until SIGTERM or SIGINT. Rejects with a one-line error if none of them can start.
 * `notes` are configuration warnings to log.
 */
export async function runSupervisor(
  config: NodeConfig,
  notes: readonly string[],
  launch: NodeLaunch,
): Promise<void> {
  if (!existsSync(nodePaths(config.dataDir).nodePem))
    throw new Error(
      `local-nodes: data-dir ${config.dataDir} was not created by \`talus init\` or \`talus join\`: run one \`talus node\` for each node instead`,
    );
  const stopped = waitForStopSignal();
  await rejectIfDirectoryLocked(config.dataDir);
  const dataDir = supervisorDirectory(config);
  const directory = await openProcessDirectory({ ...config, dataDir, process: `${config.name} supervisor` });
  try {
    for (const note of notes) directory.log.warn(note);
    await finishDeletions(config);
    await checkLocalNodes(config);
    await new Supervisor(config, launch, systemEnv(directory.log)).run(stopped);
  } finally {
    await directory.close();
  }
}

class Supervisor {
  private readonly numbers: readonly number[];
  private readonly children: ChildProcesses;
  private readonly port = new SharedPort();
  /** The running node processes by name. */
  private readonly processes = new Map<string, ChildProcess>();
  private readonly leaving = new Set<string>();
  /** The error of each node that has failed to start. Undefined once any node has started. */
  private startupErrors: Map<string, string> | undefined = new Map();
  private fail: (error: Error) => void = () => {};
  private isStopping = false;

  constructor(
    private readonly config: NodeConfig,
    private readonly launch: NodeLaunch,
    private readonly env: Env,
  ) {
    this.numbers = localNodeNumbers(config);
    const count = this.numbers.length;
    const environment = {
      ...process.env,
      [SUPERVISED_VARIABLE]: '1',
      UV_THREADPOOL_SIZE: `${diskWorkers(count, Number(process.env.UV_THREADPOOL_SIZE) || undefined)}`,
    };
    const { drainNoticeMs, drainTimeoutMs, requestTimeoutMs } = config;
    this.children = new ChildProcesses(environment, count, {
      memoryPercent: config.memoryPercent,
      stopTimeoutMs: drainNoticeMs + drainTimeoutMs + requestTimeoutMs + STOP_MARGIN_MS,
      onSpawn: (name, child) => this.onSpawn(name, child),
      onExit: (name, description, restartDelayMs) => this.onExit(name, description, restartDelayMs),
    });
  }

  async run(stopped: Promise<void>): Promise<void> {
    const { config, numbers } = this;
    const failed = new Promise<never>((_resolve, reject) => {
      this.fail = reject;
    });
    for (const number of numbers) await createLocalNode(config, number);
    await this.port.listen(config.host, config.port);
    process.on('SIGHUP', () => this.reopenLogs());
    for (const number of numbers) {
      if (isLeaving(config, number)) this.leaving.add(localNodeName(config, number));
      this.startNode(number);
    }
    this.env.log.info('supervisor started', { nodes: numbers.length, port: config.port });
    for (const number of numbers.filter((candidate) => isLeaving(config, candidate)))
      void this.removeNode(number);
    try {
      await Promise.race([stopped, failed]);
    } finally {
      this.isStopping = true;
      await this.children.stop();
      this.port.close();
    }
  }

  private startNode(number: number): void {
    const settings = {
      ...localNodeSettings(this.config, number),
      memoryPercent: memoryPercent(this.numbers.length, this.config.memoryPercent),
    };
    const flags = Object.entries(settings).map(([key, value]) => `--${toKebabCase(key)}=${value}`);
    this.children.start(localNodeName(this.config, number), [...this.launch.args, ...flags]);
  }

  private onSpawn(name: string, child: ChildProcess): void {
    this.launch.onSpawn?.(child.pid!);
    this.processes.set(name, child);
    // A raw handle, unlike a socket, arrives in the node without starting to read.
    const offer = (socket: Socket & { _handle?: SendHandle }): void =>
      send(child, 'connection', socket._handle);
    this.port.add(name, offer, !this.leaving.has(name));
    child.on('message', (message) => {
      this.startupErrors = undefined;
      this.port.handleMessage(name, message as NodeMessage);
      this.coordinateShutdown();
    });
  }

  private onExit(name: string, description: string, restartDelayMs: number | undefined): void {
    this.processes.delete(name);
    this.port.remove(name);
    this.coordinateShutdown();
    if (restartDelayMs === undefined) return;
    this.startupErrors?.set(name, description);
    if (this.startupErrors?.size === this.numbers.length)
      this.fail(new Error(`no node could start: ${name} ${description}`));
    else this.report('warn', `${name} ${description}; restarting it in ${restartDelayMs / 1000} s`);
  }

  /**
   * Lets drained nodes exit. While the whole machine is shutting down, they exit together, because a node's
   * clients may need slots that only another local node has.
   */
  private coordinateShutdown(): void {
    const states = [...this.port.states()];
    const isServing = states.some(([, state]) => state === 'listening' || state === 'ready');
    if (this.isStopping && !isServing) this.port.close();
    if (this.isStopping && (isServing || states.some(([, state]) => state === 'closing'))) return;
    for (const [name, state] of states) if (state === 'drained') send(this.processes.get(name)!, 'exit');
  }

  /** Skips nodes that are still starting, which the signal would terminate. */
  private reopenLogs(): void {
    for (const [name, state] of this.port.states())
      if (state !== undefined) this.processes.get(name)?.kill('SIGHUP');
  }

  /** Drains and removes a node, and retries until it succeeds or the supervisor stops. */
  private async removeNode(number: number): Promise<void> {
    const { config, env } = this;
    const name = localNodeName(config, number);
    const security = loadSecurityFromSettings(config);
    const stopWatchingSecrets = watchSecretFiles(config, security, env);
    const admin = new AdminClient({ addresses: knownPmAddresses(config), security, env });
    for (let reported = ''; !this.isStopping; await pause(env, REMOVAL_POLL_MS)) {
      // The first calls would fail while the local placement managers are starting.
      if (this.startupErrors !== undefined) continue;
      const status = await this.tryRemoval(admin, number).catch((error: Error) => error.message);
      if (status === undefined) break;
      if (status !== reported) this.report('info', `removing ${name}: ${status}`);
      reported = status;
    }
    admin.close();
    stopWatchingSecrets();
  }

  /** Returns what the removal is waiting for, or undefined if it is complete. */
  private async tryRemoval(admin: AdminClient, number: number): Promise<string | undefined> {
    const { config } = this;
    const [name, directory] = [localNodeName(config, number), localNodeDirectory(config, number)];
    await markLeaving(directory);
    const status = await advanceRemoval(admin, {
      identity: await readIdentity(directory),
      start: () => this.startNode(number),
      stop: () => this.children.stopOne(name),
    });
    if (status !== undefined) return status;
    await deleteLocalNode(directory);
    this.leaving.delete(name);
    if (number > config.localNodes) {
      this.report('info', `removed ${name}; the other nodes get its share of memory at the next restart`);
      return undefined;
    }
    // `local-nodes` was raised again before the removal finished.
    await createLocalNode(config, number);
    this.startNode(number);
    this.report('info', `removed ${name}; it is joining again as a new node`);
    return undefined;
  }

  private report(level: 'info' | 'warn', message: string): void {
    this.env.log[level](message);
    if (this.config.logTo === 'file') process.stdout.write(`${message}\n`);
  }
}

/** Ignores errors, because they mean that the process is exiting, which `onExit` handles. */
function send(child: ChildProcess, message: SupervisorMessage, handle?: SendHandle): void {
  child.send(message, handle, () => {});
}
