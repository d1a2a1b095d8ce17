/**
 * Measures CPU contention: the ratio of the event loop's busy time to the CPU time that the process actually
 * got. The ratio exceeds 1 when the CPU is shared, for example with more nodes than cores, a container CPU
 * quota, or other virtual machines on the host.
 *
 * Before a long-running command, a node tells its peers how long it will send no heartbeats, and multiplies
 * that estimate by this factor. Otherwise peers would consider a CPU-starved node dead.
 */
import type { ProcessStats } from './stats/process-stats.js';

type CpuStats = Pick<ProcessStats, 'loop' | 'cpu'>;

/** Minimum event-loop busy time needed to compute a new factor. */
const BUSY_MS_MIN = 100;
const CONTENTION_FACTOR_MAX = 20;

/**
 * Returns a function that measures the contention factor since the previous measurement. If the event loop
 * was barely busy since then, the function returns the previous factor.
 */
export function createCpuContentionMeter(stats: CpuStats): () => number {
  let factor = 1;
  let previous = sampleTimes(stats);
  return () => {
    const current = sampleTimes(stats);
    const busyMs = current.busyMs - previous.busyMs;
    if (busyMs < BUSY_MS_MIN) return factor;
    // CPU time includes other threads and may exceed the event loop's busy time, so the factor is clamped to
    // at least 1.
    factor = Math.min(
      CONTENTION_FACTOR_MAX,
      Math.max(1, busyMs / Math.max(1, current.cpuMs - previous.cpuMs)),
    );
    previous = current;
    return factor;
  };
}

function sampleTimes({ loop, cpu }: CpuStats): { readonly busyMs: number; readonly cpuMs: number } {
  const { user, system } = cpu();
  return { busyMs: loop().busyMs, cpuMs: (user + system) / 1000 };
}
