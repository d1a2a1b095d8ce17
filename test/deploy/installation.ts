/**
 * A folder in which an ordinary user installs the package and runs it, as README and docs/guides/install.md say.
 */
import { spawnSync } from 'node:child_process';
import { chownSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child, runSync } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

/** Whom root becomes: nobody, who owns nothing and may write nowhere else. Others stay who they are. */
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

  /** Below the folder, the user's own. */
  ownDirectory(name: string): string {
    const path = join(this.directory, name);
    mkdirSync(path);
    if (isRoot) chownSync(path, NOBODY, NOBODY);
    return path;
  }

  /** What it printed; throws with all of it where the command fails. */
  run(directory: string, command: string, ...words: readonly string[]): string {
    return runSync(command, words, this.how(directory));
  }

  /** Resolves once it has printed `word`; `end` stops it. */
  async start(directory: string, word: string, command: string, ...words: readonly string[]): Promise<void> {
    // In a process group, because npx starts the command through a shell and does not forward signals.
    const child = new Child([command, ...words], { ...this.how(directory), detached: true });
    this.running.push(child);
    await child.waitFor(() => child.output.includes(word), START_TIMEOUT_MS);
  }

  async end(): Promise<void> {
    for (const child of this.running) await child.stop();
    rmSync(this.directory, { recursive: true, force: true });
  }

  private how(cwd: string) {
    const { PATH, NODE_EXTRA_CA_CERTS } = process.env;
    return { cwd, env: { PATH, NODE_EXTRA_CA_CERTS, HOME: this.home }, ...identity };
  }
}

/** The checkout as it is, changes that are not committed too, as a bare repository that `installation` owns. */
export function bareClone(installation: Installation): string {
  const bare = join(installation.directory, 'talus.git');
  const env = { ...process.env, GIT_INDEX_FILE: join(installation.directory, 'index') };
  const git = (...words: readonly string[]) => runSync('git', words, { cwd: packageRoot(), env }).trim();
  git('read-tree', 'HEAD');
  git('add', '--all');
  const who = ['-c', 'user.name=test', '-c', 'user.email=test@localhost'];
  const commit = git(...who, 'commit-tree', git('write-tree'), '-m', 'The checkout as it is');
  git('init', '--quiet', '--bare', '--initial-branch=main', bare);
  git('push', '--quiet', bare, `${commit}:refs/heads/main`);
  // Git trusts no repository that somebody else owns.
  if (isRoot) spawnSync('chown', ['-R', `${NOBODY}:${NOBODY}`, bare]);
  return bare;
}

/** The package as `npm pack` makes it, in a folder of the installation. */
export function packedInto(directory: string): string {
  const words = ['pack', '--silent', '--pack-destination', directory];
  const stdout = runSync('npm', words, { cwd: packageRoot() });
  return `./${stdout.trim().split('\n').at(-1)}`;
}

export function writeInto(directory: string, name: string, text: string): void {
  writeFileSync(join(directory, name), text);
}
