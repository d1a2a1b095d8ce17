/**
 * Returns the total time that the main thread has spent waiting for a CPU core. Returns 0 except on Linux.
 */
import { readFileSync } from 'node:fs';

const STATISTICS = `/proc/self/task/${process.pid}/schedstat`;

export function runQueueWaitMs(): number {
  try {
    return Number(readFileSync(STATISTICS, 'latin1').split(' ')[1]) / 1e6;
  } catch {
    return 0;
  }
}
