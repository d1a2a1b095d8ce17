/** The limits on the memory that this process may use. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';

export interface MemoryLimits {
  /** The limit of the container or service (its cgroup), or the machine's memory if that is smaller. */
  readonly totalBytes: number;
  /** V8 terminates the process when its heap reaches this size. */
  readonly heapBytes: number;
}

export function memoryLimits(): MemoryLimits {
  // Without a limit, `constrainedMemory` returns 0 or 2^64.
  const totalBytes = Math.min(totalmem(), process.constrainedMemory() || Number.POSITIVE_INFINITY);
  return { totalBytes, heapBytes: getHeapStatistics().heap_size_limit };
}
