/** How long the event loop's thread was ready to run and had no core, since it began: others had them. Linux tells it; elsewhere it is 0. */
import { readFileSync } from 'node:fs';

const STATISTICS = `/proc/self/task/${process.pid}/schedstat`;

export function runQueueWaitMs(): number {
  try {
    return Number(readFileSync(STATISTICS, 'latin1').split(' ')[1]) / 1e6;
  } catch {
    return 0;
  }
}
