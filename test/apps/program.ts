/** An application's own program, in its own language, as its users run it: the lines that it says, and its last words. */
import { type ChildProcess, spawn } from 'node:child_process';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { waitUntil } from '../../testkit/processes.js';

const LAST_WORDS_MAX = 4000;
const END_MS_MAX = 30_000;
/** Between the end of a program and its next start, as supervisors wait. */
const PAUSE_MS = 500;

const PROGRAMS = join(packageRoot(), 'test', 'apps', 'programs');

/** One of them that is written in TypeScript. */
export function compiled(name: string): readonly string[] {
  return [process.execPath, join(dirname(fileURLToPath(import.meta.url)), 'programs', `${name}.js`)];
}

export class Program {
  readonly lines: string[] = [];
  /** The end of what it said on its standard error. */
  lastWords = '';
  /** Undefined while it runs; -1 when a signal ended it. */
  code: number | undefined;
  starts = 0;
  private child: ChildProcess;
  private isWanted = true;

  /** A supervised one is started again whenever it ends, as systemd and its like do with workers. */
  constructor(
    private readonly words: readonly string[],
    private readonly environment: Readonly<Record<string, string>>,
    private readonly care: 'supervised' | 'alone' = 'alone',
  ) {
    this.child = this.start();
  }

  get hasFailed(): boolean {
    return this.code !== undefined && this.code !== 0;
  }

  /** Asks it to end; kills it when it doesn't. */
  async stop(): Promise<void> {
    this.isWanted = false;
    this.child.kill('SIGTERM');
    if (await waitUntil(() => this.code !== undefined, END_MS_MAX)) return;
    this.child.kill('SIGKILL');
    throw new Error(`had to be killed: ${this.words.join(' ')}: ${this.lastWords}`);
  }

  private start(): ChildProcess {
    const [program, ...args] = this.words;
    this.code = undefined;
    this.starts++;
    const child = spawn(program!, args, {
      cwd: PROGRAMS,
      env: { ...process.env, ...this.environment },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    createInterface({ input: child.stdout }).on('line', (line) => void this.lines.push(line));
    child.stderr.on('data', (chunk: Buffer) => {
      this.lastWords = (this.lastWords + chunk.toString()).slice(-LAST_WORDS_MAX);
    });
    child.once('error', (error) => {
      this.lastWords += error.message;
      this.code = -1;
    });
    child.once('exit', (code) => {
      this.code = code ?? -1;
      if (this.care === 'supervised' && this.isWanted) setTimeout(() => this.startAgain(), PAUSE_MS);
    });
    return child;
  }

  private startAgain(): void {
    if (this.isWanted) this.child = this.start();
  }
}
