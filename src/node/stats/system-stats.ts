/** Reads this process's resource usage from the operating system and V8, for INFO and the metrics. */
import { arch, cpus, release, totalmem, type } from 'node:os';
import { performance } from 'node:perf_hooks';
import type { ProcessStats } from './process-stats.js';

type SystemStats = Pick<
  ProcessStats,
  'pid' | 'system' | 'memoryBytes' | 'memoryLimits' | 'heap' | 'loop' | 'cpu' | 'machineIdleMs'
>;

/** Must be called at process startup, because it records the initial memory usage. */
export function createSystemStats(): SystemStats {
  const startBytes = process.memoryUsage.rss();
  return {
    pid: process.pid,
    system: `${type()} ${release()} ${arch()}`,
    memoryBytes: () => process.memoryUsage.rss(),
    memoryLimits: () => ({
      systemBytes: totalmem(),
      peakBytes: process.resourceUsage().maxRSS * 1024,
      startBytes,
    }),
    heap: () => {
      const { heapUsed, heapTotal, external } = process.memoryUsage();
      return { allocatedBytes: heapUsed + external, activeBytes: heapTotal + external };
    },
    loop: () => ({
      iterations: performance.nodeTiming.uvMetricsInfo.loopCount,
      busyMs: performance.eventLoopUtilization().active,
    }),
    cpu: () => process.cpuUsage(),
    machineIdleMs: () => cpus().reduce((sum, { times }) => sum + times.idle, 0),
  };
}
