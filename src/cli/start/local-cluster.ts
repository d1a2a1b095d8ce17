/**
 * `startCluster`, the programmatic form of `talus start`: runs a complete cluster on this machine, typically
 * for the duration of a test.
 *
 * The command runs as a child process that exits with the calling program, even if that program crashes. The
 * caller's TALUS_* environment variables are not passed on, so a test behaves the same on every machine.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';

export interface LocalClusterOptions {
  /** Number of nodes. Default: 3. */
  readonly nodes?: number;
  /** Number of slots in the `default` table. Default: 1. */
  readonly slots?: number;
  /**
   * RESP port of the first node. The cluster's other ports are up to 500 higher. Default: a random free
   * range.
   */
  readonly port?: number;
  /**
   * Data directory. It is preserved after `stop`, and reused if it exists. Default: a temporary directory
   * that `stop` deletes.
   */
  readonly dataDir?: string;
}

export interface LocalCluster {
  /** URL of the first node, for any Redis client. */
  readonly url: string;
  /** RESP port of each node on 127.0.0.1. */
  readonly ports: readonly number[];
  /** Port of each node for Redis Cluster clients. */
  readonly clusterPorts: readonly number[];
  /** `host:port` of the placement manager, for `connectAdmin` and `talus status --pm`. */
  readonly pm: string;
  readonly dataDir: string;
  /** Stops the cluster. Resolves when all of its processes have exited. */
  stop(): Promise<void>;
}

/**
 * Offset of the placement manager's port from the first RESP port. It is above the ports of all nodes
 * (docs/reference/settings.md, "Ports").
 */
const PM_OFFSET = 500;
const NODES_MAX = 64;
/**
 * Start of the range for random ports. The range stays below the ephemeral ports that Linux uses for outgoing
 * connections.
 */
const RANDOM_PORT_MIN = 10_000;
const RANDOM_PORT_MAX = 32_000;
const ATTEMPTS_MAX = 20;
const OUTPUT_TAIL_MAX = 16_384;

/**
 * Starts a cluster and resolves when every slot has a leader. Rejects with the error of `talus start` if
 * startup fails.
 */
export async function startCluster(options: LocalClusterOptions = {}): Promise<LocalCluster> {
  const { nodes = 3, port } = options;
  if (!Number.isInteger(nodes) || nodes < 1 || nodes > NODES_MAX)
    throw new Error(`nodes: ${nodes} is not valid, expected an integer from 1 to ${NODES_MAX}`);
  const dataDir = options.dataDir ?? (await mkdtemp(join(tmpdir(), 'talus-')));
  const removeTemporaryData = async (): Promise<void> => {
    if (options.dataDir === undefined) await rm(dataDir, { recursive: true, force: true });
  };
  for (let attempt = 1; ; attempt++) {
    const firstPort = port ?? randomInt(RANDOM_PORT_MIN, RANDOM_PORT_MAX);
    try {
      return await launch({ ...options, nodes, dataDir, port: firstPort }, removeTemporaryData);
    } catch (error) {
      const isPortInUse = port === undefined && /EADDRINUSE/.test(String(error));
      if (isPortInUse && attempt < ATTEMPTS_MAX) continue;
      await removeTemporaryData();
      throw error;
    }
  }
}

/**
 * Makes the child stop when its standard input closes, which happens when this process exits. The drain delay
 * is disabled because no load balancer needs time to notice the shutdown.
 */
const CHILD_VARIABLES = { TALUS_STOP_WITH_STDIN: '1', TALUS_DRAIN_NOTICE_MS: '0' };

type LaunchOptions = LocalClusterOptions & Required<Pick<LocalClusterOptions, 'nodes' | 'port' | 'dataDir'>>;

async function launch(
  options: LaunchOptions,
  removeTemporaryData: () => Promise<void>,
): Promise<LocalCluster> {
  const { nodes, slots, port, dataDir } = options;
  const pmPort = port + PM_OFFSET;
  const args = ['--nodes', nodes, '--port', port, '--pm-port', pmPort, '--data-dir', dataDir];
  const child = spawn(
    process.execPath,
    [join(packageRoot(), 'bin', 'talus.js'), 'start', ...[...args, ...slotArgs(slots)].map(String)],
    { stdio: ['pipe', 'pipe', 'pipe'], env: { ...environmentWithoutTalus(), ...CHILD_VARIABLES } },
  );
  const exited = new Promise<void>((resolve) => child.once('close', () => resolve()));
  await waitUntilReady(child);
  setHandleRef(child, 'unref');
  const ports = Array.from({ length: nodes }, (_, at) => port + at);
  return {
    url: `redis://127.0.0.1:${port}`,
    ports,
    clusterPorts: ports.map((respPort) => respPort + 100),
    pm: `127.0.0.1:${pmPort}`,
    dataDir,
    stop: async () => {
      setHandleRef(child, 'ref');
      child.kill('SIGTERM');
      await exited;
      await removeTemporaryData();
    },
  };
}

function slotArgs(slots: number | undefined): readonly (string | number)[] {
  return slots === undefined ? [] : ['--slots', slots];
}

function environmentWithoutTalus(): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith('TALUS_')));
}

function waitUntilReady(child: ChildProcess): Promise<void> {
  return new Promise((resolve, reject) => {
    let stdout = '';
    let stderr = '';
    child.stdout!.on('data', (chunk: Buffer) => {
      stdout = (stdout + chunk.toString()).slice(-OUTPUT_TAIL_MAX);
      if (/: ready$/m.test(stdout)) resolve();
    });
    child.stderr!.on('data', (chunk: Buffer) => {
      stderr = (stderr + chunk.toString()).slice(-OUTPUT_TAIL_MAX);
    });
    child.once('error', reject);
    child.once('close', (code, signal) =>
      reject(new Error(stderr.trim() || `talus start exited before it was ready (${signal ?? code})`)),
    );
  });
}

/**
 * Controls whether the child keeps this process alive. With `unref`, a program that never calls `stop` can
 * still exit, and the cluster exits with it. With `ref`, a program that awaits `stop` stays alive until the
 * cluster has stopped.
 */
function setHandleRef(child: ChildProcess, method: 'ref' | 'unref'): void {
  child[method]();
  // The pipes are sockets at run time, although the Node.js types do not declare them as such.
  for (const pipe of [child.stdin, child.stdout, child.stderr]) (pipe as Socket | null)?.[method]();
}
