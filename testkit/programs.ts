/** Reads information about processes from /proc. */
import { readdirSync, readFileSync } from 'node:fs';
import { isAlive } from './processes.js';

export { type Outcome, run } from './child.js';

/** Returns the running processes whose command line contains `text`, excluding this process. */
export function processesNaming(text: string): readonly number[] {
  return readdirSync('/proc')
    .filter((name) => /^\d+$/.test(name))
    .map(Number)
    .filter((pid) => pid !== process.pid && commandLine(pid).includes(text) && isAlive(pid));
}

/** Returns the resident set size (VmRSS) of the process. */
export function residentBytes(pid: number): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) * 1024;
}

/** The unit of CPU time in /proc, on every Linux that Node.js supports. */
const TICKS_PER_SECOND = 100;

export interface CpuTimes {
  readonly userMs: number;
  readonly systemMs: number;
}

/** Returns the CPU time that the process has used in user and system mode. */
export function cpuMs(pid: number): number {
  const { userMs, systemMs } = cpuTimes(`/proc/${pid}/stat`);
  return userMs + systemMs;
}

/** Reads the `stat` file of a process or a thread. */
export function cpuTimes(file: string): CpuTimes {
  const stat = readFileSync(file, 'utf8');
  // Field 2 is a name in parentheses and may contain spaces. utime and stime are fields 14 and 15.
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
