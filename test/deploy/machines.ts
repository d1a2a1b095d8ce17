/**
 * Machines for one test, in namespaces of its own: an address each, and below /var/lib/talus a disk of their own. `/etc/talus` and the home
 * folder of whoever looks after them are the same everywhere.
 */
import { execFileSync } from 'node:child_process';
import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child, runSync } from '../../testkit/child.js';
import { removeDirectory, temporaryDirectory } from '../../testkit/directories.js';

const bash = (script: string): void => void execFileSync('bash', ['-ec', script], { stdio: 'inherit' });

/** Whatever becomes of the program: with it end all processes that it started. */
const APART = ['--net', '--mount', '--pid', '--fork', '--mount-proc', '--kill-child'];

/**
 * Runs a program in new namespaces, where it has the default ports and paths to itself, and returns its output.
 * Throws if the program fails. Removes its temporary files afterwards. Needs root.
 */
export function runApart(program: string | URL, ...words: readonly string[]): string {
  const command = [...APART, process.execPath, fileURLToPath(new URL(program, import.meta.url)), ...words];
  const scratch = temporaryDirectory();
  try {
    return runSync('unshare', command, { env: { ...process.env, TMPDIR: scratch } });
  } finally {
    removeDirectory(scratch);
  }
}

/** Answers the home folder, where Talus is installed. */
export function makeNetwork(addresses: readonly string[]): string {
  const directory = temporaryDirectory();
  const home = join(directory, 'home');
  mkdirSync(join(home, 'node_modules', '.bin'), { recursive: true });
  writeFileSync(join(home, 'package.json'), '{"name":"home","private":true}');
  symlinkSync(packageRoot(), join(home, 'node_modules', 'talus'));
  symlinkSync(join(packageRoot(), 'bin', 'talus.js'), join(home, 'node_modules', '.bin', 'talus'));
  // What is written to these folders is written beside them.
  const over = (path: string, name: string): string =>
    `mkdir -p ${directory}/${name} ${directory}/${name}.work
     mount -t overlay overlay -o lowerdir=${path},upperdir=${directory}/${name},workdir=${directory}/${name}.work ${path}`;
  bash(`ip link set lo up
    ${addresses.map((address) => `ip addr add ${address}/32 dev lo`).join('\n')}
    ${over('/etc', 'etc')}
    ${over('/var/lib', 'lib')}
    ${over('/mnt', 'mnt')}
    mkdir -p /etc/talus /var/lib/talus /mnt/backup`);
  return home;
}

export class Machine {
  readonly disk = temporaryDirectory();

  /** `network`: words that bring a command into a network of its own. */
  constructor(
    private readonly home: string,
    private readonly name = 'machine',
    private readonly network: readonly string[] = [],
  ) {}

  /** A process of this machine; it goes on until it is stopped. */
  start(command: string, env: NodeJS.ProcessEnv): Child {
    const script = `hostname ${this.name} && mount --bind ${this.disk} /var/lib/talus && ${command}`;
    const words = [...this.network, 'unshare', '--uts', '--mount', 'bash', '-ec', script];
    return new Child(words, { cwd: this.home, env, detached: true });
  }
}
