/**
 * `talus start` for programs: a whole cluster on this machine, for the length of a test.
 *
 * It runs the command as a process of its own, which ends with the program that started it, however that one ends. The program's
 * own TALUS_ variables don't reach it, so that a test does the same on every machine.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { randomInt } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import type { Socket } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../../rpc/grpc/package-root.js';

export interface LocalClusterOptions {
  /** Default 3. */
  readonly nodes?: number;
  /** Slots of table `default`; default 1. */
  readonly slots?: number;
  /** RESP port of the first node. The other nodes' ports follow, up to 500 higher. Default: free ones. */
  readonly port?: number;
  /** Folder for the data. It is kept, and used again when it exists. Default: a temporary folder, which is removed. */
  readonly dataDir?: string;
}

export interface LocalCluster {
  /** URL of the first node, for any Redis client. */
  readonly url: string;
  /** RESP port of each node on 127.0.0.1. */
  readonly ports: readonly number[];
  /** Ports for clients that speak the protocol of Redis Cluster. */
  readonly clusterPorts: readonly number[];
  /** `host:port` of the placement manager, for `connectAdmin` and `talus status --pm`. */
  readonly pm: string;
  readonly dataDir: string;
  /** Resolves when all its processes have ended. */
  stop(): Promise<void>;
}

/** Distance between a node's RESP port and its other ports (docs/settings.md, "Ports"). PM's ports come behind the last node's. */
const PM_OFFSET = 500;
const NODES_MAX = 64;
/** First port to try: Linux uses higher ones for outgoing connections. */
const RANDOM_PORT_MIN = 10_000;
const RANDOM_PORT_MAX = 32_000;
const ATTEMPTS_MAX = 20;
const OUTPUT_TAIL_MAX = 16_384;

/** Resolves when every slot has a leader. Rejects with the command's own error when it can't start. */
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

/** The command stops when its standard input ends, and so with this process. No load balancer is here that would need time to notice. */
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
 * Lets a program end that never calls `stop`: the cluster then ends with it. A program that waits for `stop` must not end before that.
 */
function setHandleRef(child: ChildProcess, method: 'ref' | 'unref'): void {
  child[method]();
  // Pipes are sockets, which Node's types don't say.
  for (const pipe of [child.stdin, child.stdout, child.stderr]) (pipe as Socket | null)?.[method]();
}
