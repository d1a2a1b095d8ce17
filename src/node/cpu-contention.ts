/**
 * The factor by which the event loop's work takes longer than its processor time, because the processor is shared: more nodes than cores, a
 * container's quota, neighbours of a virtual machine.
 *
 * A node multiplies the silence that it announces for a long command by this factor. Otherwise peers would take a starved node for dead.
 */
import type { ProcessStats } from './stats/process-stats.js';

type CpuStats = Pick<ProcessStats, 'loop' | 'cpu'>;

/** Least busy time from which a new factor is computed. */
const BUSY_MS_MIN = 100;
const CONTENTION_FACTOR_MAX = 20;

/** Returns a function that gives the factor since its last measurement, or the previous factor if there was too little work since. */
export function createCpuContentionMeter(stats: CpuStats): () => number {
  let factor = 1;
  let previous = sampleTimes(stats);
  return () => {
    const current = sampleTimes(stats);
    const busyMs = current.busyMs - previous.busyMs;
    if (busyMs < BUSY_MS_MIN) return factor;
    // Processor time includes other threads and may exceed the loop's busy time, hence the floor of 1.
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
