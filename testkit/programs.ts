/**
 * Programs that tests run to their end, and processes as /proc shows them: who names a folder, who holds how much memory.
 */
import { execFile } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { isAlive, packageRoot } from './processes.js';

export interface Outcome {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

export interface RunOptions {
  /** Written to the program's standard input, which then ends. */
  readonly input?: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly timeoutMs?: number;
}

/** Long beyond any good run: it is there to end a broken one. */
const RUN_MS_MAX = 120_000;

/** Runs a program in the package's folder to its end; never rejects. */
export function run(program: string, args: readonly string[], options: RunOptions = {}): Promise<Outcome> {
  return new Promise((resolve) => {
    const env = { ...process.env, ...options.environment };
    const limits = { timeout: options.timeoutMs ?? RUN_MS_MAX, maxBuffer: 1 << 26, cwd: packageRoot() };
    const child = execFile(program, [...args], { ...limits, env }, (error, stdout, stderr) => {
      const code = error === null ? 0 : typeof error.code === 'number' ? error.code : -1;
      resolve({ code, stdout, stderr: code === -1 ? `${stderr}${error?.message}` : stderr });
    });
    child.stdin?.on('error', () => {});
    child.stdin?.end(options.input ?? '');
  });
}

/** Live processes with `text` in their command line, this one excluded. */
export function processesNaming(text: string): readonly number[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => pid !== process.pid && commandLine(pid).includes(text) && isAlive(pid));
}

/** VmRSS: what the process has in memory. */
export function residentBytes(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
}

/** The kernel's unit of processor time in /proc, on every Linux that Node runs on. */
const TICKS_PER_SECOND = 100;

export interface CpuTimes {
  readonly userMs: number;
  readonly systemMs: number;
}

/** Processor time that the process has used, in user and in system mode. */
export function cpuMs(pid: number): number {
  const { userMs, systemMs } = cpuTimes(`/proc/${pid}/stat`);
  return userMs + systemMs;
}

/** Reads the `stat` file of a process or a thread. */
export function cpuTimes(file: string): CpuTimes {
  const stat = readFileSync(file, 'utf8');
  // Field 2 is a name in brackets and may hold blanks; utime and stime are fields 14 and 15.
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  const msOf = (ticks: string | undefined): number => (Number(ticks) * 1000) / TICKS_PER_SECOND;
  return { userMs: msOf(fields[11]), systemMs: msOf(fields[12]) };
}

function commandLine(pid: number): string {
  try {
    return readFileSync(`/proc/${pid}/cmdline`, 'utf8');
  } catch {
    return '';
  }
}
