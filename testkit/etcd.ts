/** A real etcd on loopback. It can be killed and started again on the same data. */
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { Child } from './child.js';
import { requireDebian } from './debian.js';
import { removeDirectory, temporaryDirectory } from './directories.js';
import { freePorts, isHttpOk } from './ports.js';

/** Flags by etcd's own names. */
type Settings = Readonly<Record<string, string>>;

const STOP_TIMEOUT_MS = 10_000;

export class Etcd {
  /** The client address, as `host:port`. */
  readonly address: string;
  private child: Child | undefined;

  /** The member uses `port` for clients and the next port for peers. */
  constructor(
    private readonly program: string,
    readonly directory: string,
    port: number,
    private readonly settings: Settings = {},
    private readonly peerUrl = peerUrlOf(port),
  ) {
    this.address = `127.0.0.1:${port}`;
  }

  /** Resolves when etcd is healthy. For a member of a larger cluster, that requires a quorum. */
  async start(): Promise<void> {
    const clientUrl = `http://${this.address}`;
    const flags = Object.entries({
      name: 'test',
      'data-dir': join(this.directory, 'etcd'),
      'listen-client-urls': clientUrl,
      'advertise-client-urls': clientUrl,
      'listen-peer-urls': this.peerUrl,
      'initial-advertise-peer-urls': this.peerUrl,
      'initial-cluster': `test=${this.peerUrl}`,
      ...this.settings,
    }).flatMap(([key, value]) => [`--${key}`, value]);
    this.child = new Child([this.program, ...flags], { logFile: join(this.directory, 'etcd.log') });
    await this.child.waitFor(() => isHttpOk(`${clientUrl}/health`));
  }

  async kill(name: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.child?.signal(name);
    await this.child?.waitForExit(STOP_TIMEOUT_MS);
  }
}

/** Starts a single etcd that runs until the test ends. */
export async function startEtcd(context: TestContext, settings: Settings = {}): Promise<Etcd> {
  return (await startEtcdCluster(context, 1, settings))[0]!;
}

export async function startEtcdCluster(
  context: TestContext,
  size: number,
  settings: Settings = {},
): Promise<readonly Etcd[]> {
  const first = await freePorts(Array.from({ length: 2 * size }, (_, offset) => offset));
  const ports = Array.from({ length: size }, (_, index) => first + 2 * index);
  const cluster = ports.map((port, index) => `m${index}=${peerUrlOf(port)}`).join();
  const members = ports.map((port, index) => {
    const own = { name: `m${index}`, 'initial-cluster': cluster, ...settings };
    const etcd = new Etcd(requireDebian('etcd-server'), temporaryDirectory(), port, own);
    context.after(() => etcd.kill().then(() => removeDirectory(etcd.directory)));
    return etcd;
  });
  await Promise.all(members.map((etcd) => etcd.start()));
  return members;
}

function peerUrlOf(clientPort: number): string {
  return `http://127.0.0.1:${clientPort + 1}`;
}
