/**
 * A folder in which an ordinary user installs the package and runs it, as README and docs/guides/install.md say.
 */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process';
import { chownSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';

/** Whom root becomes: nobody, who owns nothing and may write nowhere else. Others stay who they are. */
const NOBODY = 65_534;
const isRoot = process.getuid?.() === 0;
const identity = isRoot ? { uid: NOBODY, gid: NOBODY } : {};

export class Installation {
  readonly directory = mkdtempSync(join(tmpdir(), 'talus-install-'));
  private readonly home = this.ownDirectory('home');
  private readonly running: ChildProcess[] = [];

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
    const { status, stdout, stderr } = spawnSync(command, words, {
      ...this.how(directory),
      encoding: 'utf8',
    });
    if (status !== 0)
      throw new Error(`${command} ${words.join(' ')} ended with ${status}:\n${stdout}${stderr}`);
    return stdout;
  }

  /** Resolves once it has printed `word`; `end` stops it. */
  start(directory: string, word: string, command: string, ...words: readonly string[]): Promise<void> {
    const child = spawn(command, words, { ...this.how(directory), detached: true });
    this.running.push(child);
    return new Promise((resolve, reject) => {
      let said = '';
      for (const stream of [child.stdout, child.stderr]) {
        stream.on('data', (chunk: Buffer) => {
          said += chunk.toString();
          if (said.includes(word)) resolve();
        });
      }
      child.once('close', () => reject(new Error(`${command} ended before it said ${word}:\n${said}`)));
    });
  }

  async end(): Promise<void> {
    for (const child of this.running) {
      if (child.exitCode !== null || child.signalCode !== null) continue;
      const closed = new Promise((resolve) => child.once('close', resolve));
      // The whole group: npx starts the command by a shell, and passes no signal on.
      process.kill(-child.pid!, 'SIGTERM');
      await closed;
    }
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
  const own = { GIT_INDEX_FILE: join(installation.directory, 'index') };
  const git = (...words: readonly string[]): string => {
    const env = { ...process.env, ...own };
    const { status, stdout, stderr } = spawnSync('git', words, { cwd: packageRoot(), env, encoding: 'utf8' });
    if (status !== 0) throw new Error(`git ${words.join(' ')}: ${stderr}`);
    return stdout.trim();
  };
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
  const { status, stdout, stderr } = spawnSync('npm', words, { cwd: packageRoot(), encoding: 'utf8' });
  if (status !== 0) throw new Error(`npm pack: ${stderr}`);
  return `./${stdout.trim().split('\n').at(-1)}`;
}

export function writeInto(directory: string, name: string, text: string): void {
  writeFileSync(join(directory, name), text);
}
