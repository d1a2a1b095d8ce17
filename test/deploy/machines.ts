/**
 * Machines for one test, in namespaces of its own: an address each, and below /var/lib/talus a disk of their own. `/etc/talus` and the home
 * folder of whoever looks after them are the same everywhere.
 */
import assert from 'node:assert/strict';
import { type ChildProcess, execFileSync, spawn, spawnSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

const bash = (script: string): void => void execFileSync('bash', ['-ec', script], { stdio: 'inherit' });

/** Whatever becomes of the program: with it end all processes that it started. */
const APART = ['--net', '--mount', '--pid', '--fork', '--mount-proc', '--kill-child'];

/** Runs a program of this folder in namespaces of its own, and fails if that does. Answers what it has printed. */
export function runApart(name: string, ...words: readonly string[]): string {
  const program = fileURLToPath(new URL(name, import.meta.url));
  const { status, stdout, stderr } = spawnSync('unshare', [...APART, process.execPath, program, ...words], {
    encoding: 'utf8',
    maxBuffer: 1 << 28,
  });
  assert.equal(status, 0, `${stdout.slice(-4000)}${stderr.slice(-4000)}`);
  return stdout;
}

/** Like `runApart`, and afterwards removes the temporary files of the program, such as its machines' disks. */
export function runInScratch(name: string, ...words: readonly string[]): void {
  const { TMPDIR: before } = process.env;
  const scratch = mkdtempSync(join(tmpdir(), 'talus-scratch-'));
  process.env.TMPDIR = scratch;
  try {
    runApart(name, ...words);
  } finally {
    if (before === undefined) delete process.env.TMPDIR;
    else process.env.TMPDIR = before;
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** Answers the home folder, where Talus is installed. */
export function makeNetwork(addresses: readonly string[]): string {
  const directory = mkdtempSync(join(tmpdir(), 'talus-machines-'));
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
  readonly disk = mkdtempSync(join(tmpdir(), 'talus-disk-'));

  /** `network`: words that bring a command into a network of its own. */
  constructor(
    private readonly home: string,
    private readonly name = 'machine',
    private readonly network: readonly string[] = [],
  ) {}

  /** A process of this machine; it goes on until it is stopped. */
  start(command: string, env: NodeJS.ProcessEnv, output: 'inherit' | 'pipe' = 'inherit'): ChildProcess {
    const script = `hostname ${this.name} && mount --bind ${this.disk} /var/lib/talus && ${command}`;
    const [program, ...words] = [...this.network, 'unshare', '--uts', '--mount', 'bash', '-ec', script];
    return spawn(program!, words, {
      cwd: this.home,
      env,
      detached: true,
      stdio: ['ignore', output, output],
    });
  }
}

/** With all that it started. */
export async function end(child: ChildProcess, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  const closed = new Promise((resolve) => child.once('close', resolve));
  process.kill(-child.pid!, signal);
  await closed;
}
