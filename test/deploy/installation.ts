/**
 * A directory in which an unprivileged user installs and runs the package, as described in the README and
 * docs/guides/install.md.
 */
import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { chownSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child, runSync } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

/**
 * When the tests run as root, commands run as `nobody`, who cannot write anywhere else. Other users keep
 * their identity.
 */
const NOBODY = 65_534;
/** A command may have to install and build the package first. */
const START_TIMEOUT_MS = 900_000;
const isRoot = process.getuid?.() === 0;
const identity = isRoot ? { uid: NOBODY, gid: NOBODY } : {};

export class Installation {
  readonly directory = temporaryDirectory();
  private readonly home = this.ownDirectory('home');
  private readonly running: Child[] = [];

  constructor() {
    if (isRoot) chownSync(this.directory, NOBODY, NOBODY);
  }

  /** Creates a subdirectory that the user owns. */
  ownDirectory(name: string): string {
    const path = join(this.directory, name);
    mkdirSync(path);
    if (isRoot) chownSync(path, NOBODY, NOBODY);
    return path;
  }

  /** Runs a command and returns its output. Throws with the full output if it fails. */
  run(directory: string, command: string, ...args: readonly string[]): string {
    return runSync(command, args, this.spawnOptions(directory));
  }

  /** Runs npm, and asserts that it prints no warning. */
  npmWithoutWarning(directory: string, ...args: readonly string[]): void {
    assert.doesNotMatch(
      this.run(directory, 'sh', '-c', 'npm "$@" 2>&1', 'sh', ...args),
      /^npm warn|Warning:/m,
    );
  }

  /** Starts a command and resolves once it has printed `readyText`. `end` stops it. */
  async start(
    directory: string,
    readyText: string,
    command: string,
    ...args: readonly string[]
  ): Promise<void> {
    // In a process group, because npx starts the command through a shell and does not forward signals.
    const child = new Child([command, ...args], { ...this.spawnOptions(directory), detached: true });
    this.running.push(child);
    await child.waitFor(() => child.output.includes(readyText), START_TIMEOUT_MS);
  }

  async end(): Promise<void> {
    for (const child of this.running) await child.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }

  private spawnOptions(cwd: string) {
    const { PATH, NODE_EXTRA_CA_CERTS } = process.env;
    return { cwd, env: { PATH, NODE_EXTRA_CA_CERTS, HOME: this.home }, ...identity };
  }
}

/**
 * Creates a bare repository, owned by the installation's user, with the current checkout including
 * uncommitted changes.
 */
export function bareClone(installation: Installation): string {
  const bare = join(installation.directory, 'talus.git');
  const env = { ...process.env, GIT_INDEX_FILE: join(installation.directory, 'index') };
  const git = (...args: readonly string[]) => runSync('git', args, { cwd: packageRoot(), env }).trim();
  git('read-tree', 'HEAD');
  git('add', '--all');
  const authorArgs = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  const commit = git(...authorArgs, 'commit-tree', git('write-tree'), '-m', 'The checkout as it is');
  git('init', '--quiet', '--bare', '--initial-branch=main', bare);
  git('push', '--quiet', bare, `${commit}:refs/heads/main`);
  // Git does not trust a repository that another user owns.
  if (isRoot) spawnSync('chown', ['-R', `${NOBODY}:${NOBODY}`, bare]);
  return bare;
}

/** Runs `npm pack` into the directory and returns the path of the tarball. */
export function packInto(directory: string): string {
  const args = ['pack', '--silent', '--pack-destination', directory];
  const stdout = runSync('npm', args, { cwd: packageRoot() });
  return `./${stdout.trim().split('\n').at(-1)}`;
}

export function writeInto(directory: string, name: string, text: string): void {
  writeFileSync(join(directory, name), text);
}
