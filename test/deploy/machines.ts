/**
 * Simulated machines for one test, built from namespaces. Each has its own address and its own disk at
 * /var/lib/talus. `/etc/talus` and the operator's home directory are shared.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child, runSync } from '../../testkit/child.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';

const bash = (script: string): void => void execFileSync('bash', ['-ec', script], { stdio: 'inherit' });

/** Ends a program that hangs before the test runner does, which would lose its output. */
const TIMEOUT_MS = 20 * 60_000;
/** All processes that the program starts are killed when it exits. */
const UNSHARE_FLAGS = ['--net', '--mount', '--pid', '--fork', '--mount-proc', '--kill-child'];
/** Network namespaces are named after the process ID, which is 1 in every isolated program. */
const WITH_PRIVATE_NETNS = [
  'sh',
  '-ec',
  'mkdir -p /run/netns; mount -t tmpfs netns /run/netns; exec "$@"',
  'sh',
];

/**
 * Runs a program in new namespaces, where it has the default ports and paths to itself, and returns its
 * output. Throws if the program fails. Removes its temporary files afterwards. Needs root.
 */
export function runIsolated(program: string | URL, ...extraArgs: readonly string[]): string {
  const command = [
    ...UNSHARE_FLAGS,
    ...WITH_PRIVATE_NETNS,
    process.execPath,
    fileURLToPath(new URL(program, import.meta.url)),
    ...extraArgs,
  ];
  const scratch = temporaryDirectory();
  try {
    return runSync('unshare', command, {
      env: { ...process.env, TMPDIR: scratch },
      timeout: TIMEOUT_MS,
      killSignal: 'SIGKILL',
    });
  } finally {
    removeDirectory(scratch);
  }
}

/** Sets up the addresses and mounts. Returns the home directory, in which Talus is installed. */
export function makeNetwork(addresses: readonly string[]): string {
  const directory = temporaryDirectory();
  const home = join(directory, 'home');
  mkdirSync(join(home, 'node_modules', '.bin'), { recursive: true });
  writeFileSync(join(home, 'package.json'), '{"name":"home","private":true}');
  symlinkSync(packageRoot(), join(home, 'node_modules', 'talus'));
  symlinkSync(join(packageRoot(), 'bin', 'talus.js'), join(home, 'node_modules', '.bin', 'talus'));
  // Overlay mounts redirect writes to these directories into the temporary directory.
  const overlay = (path: string, name: string): string =>
    `mkdir -p ${directory}/${name} ${directory}/${name}.work
     mount -t overlay overlay -o lowerdir=${path},upperdir=${directory}/${name},workdir=${directory}/${name}.work ${path}`;
  bash(`ip link set lo up
    ${addresses.map((address) => `ip addr add ${address}/32 dev lo`).join('\n')}
    ${overlay('/etc', 'etc')}
    ${overlay('/var/lib', 'lib')}
    ${overlay('/mnt', 'mnt')}
    # Hides the host's systemd from systemctl.
    if [ -d /run/systemd ]; then mount -t tmpfs tmpfs /run/systemd; fi
    mkdir -p /etc/talus /var/lib/talus /mnt/backup`);
  return home;
}

export class Machine {
  readonly disk = temporaryDirectory();

  /** `network` is a command prefix that runs a command in the machine's network namespace. */
  constructor(
    private readonly home: string,
    private readonly name = 'machine',
    private readonly network: readonly string[] = [],
  ) {}

  /** Starts a process on this machine. It runs until it is stopped. */
  start(command: string, env: NodeJS.ProcessEnv): Child {
    const script = `hostname ${this.name} && mount --bind ${this.disk} /var/lib/talus && ${command}`;
    const extraArgs = [...this.network, 'unshare', '--uts', '--mount', 'bash', '-ec', script];
    return new Child(extraArgs, { cwd: this.home, env, detached: true });
  }
}
