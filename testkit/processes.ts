/**
 * Helpers to start, signal and wait for operating system processes.
 *
 * The harness only signals processes that it started, or for which one of its processes wrote a pid file.
 * Pids are reused, so where /proc is available it first checks that the pid still belongs to such a process.
 */
import { readdirSync, readFileSync, readlinkSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';

const POLL_MS = 20;
const BACKOFF_MS_MAX = 250;

export function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
  return !isZombie(pid);
}

/** Returns true if the process has exited but has not been reaped by its parent. */
function isZombie(pid: number): boolean {
  const stat = readProcessFile(pid, 'stat');
  return stat?.slice(stat.lastIndexOf(')') + 2, stat.lastIndexOf(')') + 3) === 'Z';
}

/** Returns true unless /proc shows that the process's command line contains none of `markers`. */
export function mayBeOurs(pid: number, markers: readonly string[]): boolean {
  const commandLine = readProcessFile(pid, 'cmdline');
  return commandLine === undefined || markers.some((marker) => commandLine.includes(marker));
}

/** Returns the processes that were started with `variable` (NAME=value), and all of their descendants. */
export function processesInheriting(variable: string): readonly number[] {
  const pids = readdirSync('/proc').map(Number).filter(Number.isInteger);
  const parents = pids.map((pid) =>
    Number(/^PPid:\s+(\d+)/m.exec(readProcessFile(pid, 'status') ?? '')?.[1]),
  );
  const found = new Set(
    pids.filter((pid) => readProcessFile(pid, 'environ')?.split('\0').includes(variable)),
  );
  for (const parent of found) {
    for (const [index, pid] of pids.entries()) if (parents[index] === parent) found.add(pid);
  }
  return [...found];
}

function readProcessFile(pid: number, name: string): string | undefined {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8');
  } catch {
    return undefined;
  }
}

/** Sends a signal. Returns false if the process no longer exists. */
export function signal(pid: number, name: NodeJS.Signals): boolean {
  try {
    return process.kill(pid, name);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ESRCH') return false;
    throw error;
  }
}

export async function waitForExit(pid: number, timeoutMs: number): Promise<boolean> {
  return waitUntil(() => !isAlive(pid), timeoutMs);
}

/**
 * Polls until the condition holds. Returns false on timeout. By default, the interval grows to 5% of the time
 * waited, so that the checks do not take CPU time from a process that is already slow.
 */
export async function waitUntil(
  condition: () => boolean | Promise<boolean>,
  timeoutMs: number,
  pollMs?: number,
): Promise<boolean> {
  const startedMs = performance.now();
  while (!(await condition())) {
    const waitedMs = performance.now() - startedMs;
    if (waitedMs > timeoutMs) return false;
    await sleep(pollMs ?? Math.min(Math.max(POLL_MS, waitedMs / 20), BACKOFF_MS_MAX));
  }
  return true;
}

/** Returns what each file descriptor refers to. Throws if the process has exited. */
export function listOpenFiles(pid: number): string[] {
  return readdirSync(`/proc/${pid}/fd`).flatMap((descriptor) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${descriptor}`);
    } catch {
      // The descriptor was closed after the directory was listed.
      return [];
    }
  });
}
