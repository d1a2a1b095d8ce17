/**
 * A real etcd for tests: Debian's etcd-server on free loopback ports and a folder of its own. It can be killed and started
 * again on the same data.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import type { AddressInfo } from 'node:net';
import { createServer } from 'node:net';
import type { TestContext } from 'node:test';
import { requireDebian } from '../../testkit/debian.js';
import { eventually, temporaryDirectory } from './real.js';

export interface EtcdProcess {
  /** `127.0.0.1:port`. */
  readonly address: string;
  readonly directory: string;
  /** Resolves when it answers; a member of several does once a majority is there. */
  start(): Promise<void>;
  kill(): Promise<void>;
}

/** `more`: settings by etcd's own names. */
export async function startEtcd(
  context: TestContext,
  more: Readonly<Record<string, string>> = {},
): Promise<EtcdProcess> {
  const etcd = await prepareEtcd(context, await freePort(), more);
  await etcd.start();
  return etcd;
}

/** One etcd of several members. */
export async function startEtcdCluster(
  context: TestContext,
  members: number,
): Promise<readonly EtcdProcess[]> {
  const peers: string[] = [];
  for (let at = 0; at < members; at++) peers.push(`http://127.0.0.1:${await freePort()}`);
  const together = { 'initial-cluster': peers.map((url, at) => `m${at}=${url}`).join() };
  const all = await Promise.all(
    peers.map((url, at) => prepareEtcd(context, Number(new URL(url).port), { name: `m${at}`, ...together })),
  );
  await Promise.all(all.map((etcd) => etcd.start()));
  return all;
}

async function prepareEtcd(
  context: TestContext,
  peerPort: number,
  more: Readonly<Record<string, string>>,
): Promise<EtcdProcess> {
  const program = requireDebian('etcd-server');
  const directory = await temporaryDirectory(context);
  const clientPort = await freePort();
  const url = `http://127.0.0.1:${clientPort}`;
  let child: ChildProcess | undefined;
  const kill = async (): Promise<void> => {
    const running = child;
    child = undefined;
    if (!running || running.exitCode !== null) return;
    const ended = new Promise((resolve) => running.once('exit', resolve));
    running.kill('SIGKILL');
    await ended;
  };
  const start = async (): Promise<void> => {
    child = spawn(program, etcdArguments(directory, url, `http://127.0.0.1:${peerPort}`, more), {
      stdio: 'ignore',
    });
    await eventually('etcd healthy', () => isHealthy(url));
  };
  context.after(kill);
  return { address: `127.0.0.1:${clientPort}`, directory, start, kill };
}

function etcdArguments(
  directory: string,
  clientUrl: string,
  peerUrl: string,
  more: Readonly<Record<string, string>>,
): readonly string[] {
  const settings = {
    name: 'test',
    'data-dir': `${directory}/etcd`,
    'listen-client-urls': clientUrl,
    'advertise-client-urls': clientUrl,
    'listen-peer-urls': peerUrl,
    'initial-advertise-peer-urls': peerUrl,
    'initial-cluster': `test=${peerUrl}`,
    'log-level': 'error',
    ...more,
  };
  return Object.entries(settings).flatMap(([key, value]) => [`--${key}`, value]);
}

async function isHealthy(url: string): Promise<boolean> {
  try {
    return (await fetch(`${url}/health`)).ok;
  } catch {
    return false;
  }
}

export function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once('error', reject);
    server.listen(0, '127.0.0.1', () => {
      const { port } = server.address() as AddressInfo;
      server.close(() => resolve(port));
    });
  });
}
