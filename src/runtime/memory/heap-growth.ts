/**
 * Lets garbage use the memory that the buffer pool does not need yet. The growth that `bin/talus.js` allows between two
 * collections suits a full pool. A small heap would be collected almost continuously while a large key is being written.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import type { Env, Timer } from '../env.js';

const GROWTH_PERCENT = { fullPool: 20, sparePool: 60, indexing: 150 };
const CHECK_MS = 1000;

export function heapGrowthPercent(allocatedBytes: number, poolBytes: number): number {
  return allocatedBytes < poolBytes / 2 ? GROWTH_PERCENT.sparePool : GROWTH_PERCENT.fullPool;
}

export function adjustHeapGrowth(env: Pick<Env, 'after' | 'memory'>): Timer {
  let percent = GROWTH_PERCENT.fullPool;
  const check = (): void => {
    const { used_heap_size, external_memory } = getHeapStatistics();
    const { pool, root, searchBuffer, searchMerges, queries } = env.memory;
    // Indexing and queries promote far more garbage than other commands do, and may use memory that no account needs.
    const isIndexing = searchBuffer.usedBytes + searchMerges.usedBytes > 0;
    const allocatedBytes = used_heap_size + external_memory;
    const wanted =
      isIndexing && allocatedBytes < root.limitBytes / 8
        ? GROWTH_PERCENT.indexing
        : heapGrowthPercent(
            allocatedBytes,
            isIndexing || queries.usedBytes > 0 ? root.limitBytes : pool.limitBytes,
          );
    if (wanted !== percent) setFlagsFromString(`--heap-growing-percent=${wanted}`);
    percent = wanted;
    timer = env.after(CHECK_MS, check);
  };
  let timer = env.after(CHECK_MS, check);
  return { cancel: () => timer.cancel() };
}
