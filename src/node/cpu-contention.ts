/**
 * The factor by which the event loop's work takes longer than its processor time, because the processor is shared: more nodes than cores, a
 * container's quota, neighbours of a virtual machine.
 *
 * A node multiplies the silence that it announces for a long command by this factor. Otherwise peers would take a starved node for dead.
 */
import type { ProcessFigures } from './stats/process-stats.js';

type Figures = Pick<ProcessFigures, 'loop' | 'cpu'>;

/** Least busy time from which a new factor is computed. */
const WORK_MS_MIN = 100;
const SLOWNESS_MAX = 20;

/** Returns a function that gives the factor since its last measurement, or the previous factor if there was too little work since. */
export function slownessBy(figures: Figures): () => number {
  let slowness = 1;
  let before = timesOf(figures);
  return () => {
    const now = timesOf(figures);
    const busyMs = now.busyMs - before.busyMs;
    if (busyMs < WORK_MS_MIN) return slowness;
    // Processor time includes other threads and may exceed the loop's busy time, hence the floor of 1.
    slowness = Math.min(SLOWNESS_MAX, Math.max(1, busyMs / Math.max(1, now.cpuMs - before.cpuMs)));
    before = now;
    return slowness;
  };
}

function timesOf({ loop, cpu }: Figures): { readonly busyMs: number; readonly cpuMs: number } {
  const { user, system } = cpu();
  return { busyMs: loop().busyMs, cpuMs: (user + system) / 1000 };
}
