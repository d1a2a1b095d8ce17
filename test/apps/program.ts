/**
 * Runs an application's program, in any language, and collects its output lines and the end of its standard
 * error.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { waitUntil } from '../../testkit/processes.js';

const STDERR_TAIL_MAX = 4000;
const EXIT_MS_MAX = 30_000;

const PROGRAMS = join(packageRoot(), 'test', 'apps', 'programs');

/** Returns the command for a program that is written in TypeScript. */
export function compiled(name: string): readonly string[] {
  return [process.execPath, join(dirname(fileURLToPath(import.meta.url)), 'programs', `${name}.js`)];
}

export class Program {
  readonly lines: string[] = [];
  /** The end of the program's standard error. */
  stderrTail = '';
  /** The exit code: undefined while the program runs, and -1 if a signal ended it. */
  code: number | undefined;
  private readonly child: ChildProcess;

  constructor(
    private readonly command: readonly string[],
    private readonly environment: Readonly<Record<string, string>>,
  ) {
    this.child = this.start();
  }

  get hasFailed(): boolean {
    return this.code !== undefined && this.code !== 0;
  }

  /** Sends SIGTERM, and kills the program if it does not exit. */
  async stop(): Promise<void> {
    this.child.kill('SIGTERM');
    if (await waitUntil(() => this.code !== undefined, EXIT_MS_MAX)) return;
    this.child.kill('SIGKILL');
    throw new Error(`had to be killed: ${this.command.join(' ')}: ${this.stderrTail}`);
  }

  private start(): ChildProcess {
    const [program, ...args] = this.command;
    const child = spawn(program!, args, {
      cwd: PROGRAMS,
      env: { ...process.env, ...this.environment },
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    createInterface({ input: child.stdout }).on('line', (line) => void this.lines.push(line));
    child.stderr.on('data', (chunk: Buffer) => {
      this.stderrTail = (this.stderrTail + chunk.toString()).slice(-STDERR_TAIL_MAX);
    });
    child.once('error', (error) => {
      this.stderrTail += error.message;
      this.code = -1;
    });
    child.once('exit', (code) => {
      this.code = code ?? -1;
    });
    return child;
  }
}
