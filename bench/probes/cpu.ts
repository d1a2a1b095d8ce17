/** Reads the CPU usage of server processes from /proc. */
import { existsSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { type CpuTimes, cpuMs, cpuTimes, residentBytes } from '../../testkit/programs.js';
import type { TalusCluster } from '../../testkit/talus-cluster.js';
import type { Report } from '../report.js';

/** Processes are idle when their total CPU usage is below this many cores. */
const IDLE_CORES = 0.15;

/** Returns the total CPU time of the processes, or NaN if there is no /proc. */
export function totalCpuMs(pids: readonly number[]): number {
  if (!existsSync('/proc/self/stat')) return Number.NaN;
  return pids.reduce((sum, pid) => sum + cpuMs(pid), 0);
}

/** Returns the CPU times of a process's main thread and of all its threads. */
export function threadTimes(pid: number): Readonly<Record<'main' | 'all', CpuTimes>> {
  return { main: cpuTimes(`/proc/${pid}/task/${pid}/stat`), all: cpuTimes(`/proc/${pid}/stat`) };
}

/**
 * Waits for background work such as checkpoints and compactions to finish, so that it does not affect the
 * next measurement. Returns false on timeout.
 */
export async function waitUntilIdle(
  pids: readonly number[],
  pollMs: number,
  timeoutMs: number,
): Promise<boolean> {
  for (let waitedMs = 0; waitedMs < timeoutMs; waitedMs += pollMs) {
    const before = totalCpuMs(pids);
    await sleep(pollMs);
    const cores = (totalCpuMs(pids) - before) / pollMs;
    if (Number.isNaN(cores) || cores < IDLE_CORES) return true;
  }
  return false;
}

/** Waits for `seconds`, reports each node's CPU usage and final memory usage, and returns the maximums. */
export async function reportIdleUsage(
  report: Report,
  cluster: TalusCluster,
  nodes: readonly number[],
  seconds: number,
  when: string,
) {
  const pids = nodes.map((node) => cluster.pidOf(`node-${node}`));
  const before = pids.map(cpuMs);
  const startMs = performance.now();
  await sleep(seconds * 1000);
  const percents = pids.map((pid, at) => (100 * (cpuMs(pid) - before[at]!)) / (performance.now() - startMs));
  const mib = pids.map((pid) => residentBytes(pid) / 2 ** 20);
  const usage = nodes.map(
    (node, at) => `node-${node} ${percents[at]!.toFixed(1)} % ${mib[at]!.toFixed(0)} MiB`,
  );
  report.line(`${when}: ${usage.join(', ')}`);
  return { cpuPercent: Math.max(...percents), residentMib: Math.max(...mib) };
}
