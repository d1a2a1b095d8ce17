/** Runs child processes and collects their output. */
import { type ChildProcess, type SpawnSyncOptions, spawn, spawnSync } from 'node:child_process';
import { appendFileSync } from 'node:fs';
import { packageRoot } from '../src/rpc/grpc/package-root.js';
import { signal, waitUntil } from './processes.js';

export interface ChildOptions {
  readonly cwd?: string;
  /** Variables that are added to this process's environment. */
  readonly environment?: NodeJS.ProcessEnv;
  /** The complete environment, in place of this process's. */
  readonly env?: NodeJS.ProcessEnv;
  readonly uid?: number;
  readonly gid?: number;
  /** Written to standard input, which is then closed. */
  readonly input?: string;
  readonly keepStdinOpen?: boolean;
  /** Starts a process group, so that signals also reach the child's descendants. */
  readonly detached?: boolean;
  /** Opens a channel for `process.send`. */
  readonly ipc?: boolean;
  /** Copies the child's standard error to that of this process. */
  readonly showStderr?: boolean;
  /** Both output streams are also appended to this file. */
  readonly logFile?: string | undefined;
  readonly onOutput?: (text: string, stream: 'stdout' | 'stderr') => void;
}

export interface Outcome {
  /** The exit code, or -1 if the process was killed by a signal or could not be started. */
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

const OUTPUT_LENGTH_MAX = 1 << 26;
const SHOWN_LENGTH_MAX = 6000;
/** Far longer than any successful run. It only ends a broken one. */
const TIMEOUT_MS = 120_000;

export class Child {
  readonly process: ChildProcess;
  /** Resolves when the process has exited and its output has ended. Never rejects. */
  readonly done: Promise<Outcome>;
  /** Undefined until `done` resolves. */
  code: number | undefined;
  stdout = '';
  stderr = '';
  /** Both streams, in order of arrival. */
  output = '';
  private hasTimedOut = false;

  constructor(
    private readonly command: readonly string[],
    private readonly options: ChildOptions = {},
  ) {
    const { cwd, env = process.env, environment, uid, gid, input, keepStdinOpen, detached, ipc } = options;
    const stdin = keepStdinOpen || input !== undefined ? 'pipe' : 'ignore';
    this.process = spawn(command[0]!, command.slice(1), {
      ...{ cwd, uid, gid, detached, env: { ...env, ...environment } },
      stdio: [stdin, 'pipe', 'pipe', ...(ipc ? ['ipc' as const] : [])],
    });
    this.process.stdin?.on('error', () => {});
    if (input !== undefined) this.process.stdin?.end(input);
    for (const stream of ['stdout', 'stderr'] as const)
      this.process[stream]?.setEncoding('utf8').on('data', (text: string) => this.record(stream, text));
    this.process.on('error', (error) => this.record('stderr', error.message));
    this.done = new Promise((resolve) =>
      this.process.once('close', (code) => {
        this.code = Math.max(code ?? -1, -1);
        resolve({ code: this.code, stdout: this.stdout, stderr: this.stderr });
      }),
    );
  }

  get pid(): number {
    return this.process.pid!;
  }

  get isRunning(): boolean {
    return this.code === undefined;
  }

  signal(name: NodeJS.Signals): void {
    if (this.process.pid === undefined || !this.isRunning) return;
    if (this.options.detached) signal(-this.pid, name);
    else this.process.kill(name);
  }

  /** Sends the signal and waits for the exit. If that times out, kills the process and rejects. */
  async stop(name: NodeJS.Signals = 'SIGTERM'): Promise<Outcome> {
    this.signal(name);
    const outcome = await this.waitForExit();
    if (this.hasTimedOut) throw new Error(`${name} had no effect: ${this.output.slice(-SHOWN_LENGTH_MAX)}`);
    return outcome;
  }

  /** Kills the process if it outlives the timeout. */
  async waitForExit(timeoutMs = TIMEOUT_MS): Promise<Outcome> {
    const timer = setTimeout(() => {
      this.hasTimedOut = true;
      this.record('stderr', `\n${this.command.join(' ')} was killed after ${timeoutMs} ms`);
      this.signal('SIGKILL');
      // A descendant may still hold the pipes open.
      for (const stream of this.process.stdio) stream?.destroy();
    }, timeoutMs);
    return this.done.finally(() => clearTimeout(timer));
  }

  /**
   * Waits until the output matches or the check passes, and returns the output. Rejects if the process exits
   * first.
   */
  async waitFor(ready: RegExp | (() => boolean | Promise<boolean>), timeoutMs = TIMEOUT_MS): Promise<string> {
    let isReady = false;
    await waitUntil(async () => {
      isReady = ready instanceof RegExp ? ready.test(this.output) : await ready();
      return isReady || !this.isRunning;
    }, timeoutMs);
    if (isReady) return this.output;
    const reason = this.isRunning ? `timed out after ${timeoutMs} ms` : `it exited with ${this.code}`;
    throw new Error(
      `${this.command.join(' ')} is not ready: ${reason}\n${this.output.slice(-SHOWN_LENGTH_MAX)}`,
    );
  }

  private record(stream: 'stdout' | 'stderr', text: string): void {
    const { showStderr, logFile, onOutput } = this.options;
    for (const field of [stream, 'output'] as const) {
      this[field] += text;
      if (this[field].length > OUTPUT_LENGTH_MAX) this[field] = this[field].slice(-OUTPUT_LENGTH_MAX / 2);
    }
    if (showStderr && stream === 'stderr') process.stderr.write(text);
    if (logFile !== undefined) appendFileSync(logFile, text);
    onOutput?.(text, stream);
  }
}

export type RunOptions = ChildOptions & { readonly timeoutMs?: number };

/** Runs a program to completion, by default in the package's directory. Never rejects. */
export function run(program: string, args: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  return new Child([program, ...args], { cwd: packageRoot(), input: '', ...options }).waitForExit(
    options.timeoutMs,
  );
}

/** Runs a program to completion and returns its standard output. Throws if it fails. */
export function runSync(program: string, args: readonly string[], options: SpawnSyncOptions = {}): string {
  const { status, stdout, stderr, error } = spawnSync(program, args, {
    maxBuffer: 1 << 28,
    ...options,
    encoding: 'utf8',
  });
  if (status === 0) return stdout;
  const output = [stdout, stderr, error?.message].map((text) => text?.slice(-SHOWN_LENGTH_MAX)).join('');
  throw new Error(`${program} ${args.join(' ')} exited with ${status}: ${output.trim()}`);
}

/** Returns the path of a program on PATH, or undefined if it is not installed. */
export function findProgram(program: string): string | undefined {
  const { status, stdout } = spawnSync('sh', ['-c', 'command -v "$0"', program], { encoding: 'utf8' });
  return status === 0 ? stdout.trim() : undefined;
}
