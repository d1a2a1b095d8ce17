/**
 * Collects garbage early when the process is close to its memory limit, like Go's `GOMEMLIMIT`. V8 does not know that
 * limit. It lets 64 MiB of dead Buffers accumulate before it starts a collection, and many more until that has finished.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Env, Timer } from '../env.js';

/** A larger node has room for V8's own policy, and a forced collection would pause it for too long. */
export const SMALL_NODE_BYTES_MAX = 1024 * 1024 * 1024;
const RESIDENT_SHARE_MAX = 0.8;
const GARBAGE_SHARE_MAX = 1 / 16;
const BUSY_CHECK_MS = 10;
const IDLE_CHECK_MS = 100;
const IDLE_BYTES_MAX = 256 * 1024;

function allocatedBytes(): number {
  const { used_heap_size, external_memory } = getHeapStatistics();
  return used_heap_size + external_memory;
}

export function monitorGarbage(env: Pick<Env, 'after'>, limitBytes: number): Timer | undefined {
  if (limitBytes > SMALL_NODE_BYTES_MAX) return undefined;
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  let lastBytes = allocatedBytes();
  let liveBytes = lastBytes;
  const check = (): void => {
    const bytes = allocatedBytes();
    // Buffers are freed a moment after a collection, so the lowest value since then is the best estimate.
    liveBytes = Math.min(liveBytes, bytes);
    if (
      bytes - liveBytes > GARBAGE_SHARE_MAX * limitBytes &&
      process.memoryUsage.rss() > RESIDENT_SHARE_MAX * limitBytes
    ) {
      collect();
      liveBytes = allocatedBytes();
    }
    timer = env.after(Math.abs(bytes - lastBytes) < IDLE_BYTES_MAX ? IDLE_CHECK_MS : BUSY_CHECK_MS, check);
    lastBytes = bytes;
  };
  let timer = env.after(IDLE_CHECK_MS, check);
  return { cancel: () => timer.cancel() };
}
