/**
 * Collects garbage early when the process is close to its memory limit, like Go's `GOMEMLIMIT`. V8 does not know that
 * limit. It lets 64 MiB of dead Buffers accumulate before it starts a collection, and many more until that has finished.
 */
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import type { Env, Timer } from '../env.js';

/** A larger node has room for V8's own policy, and a forced collection would pause it for too long. */
export const SMALL_NODE_BYTES_MAX = 1024 * 1024 * 1024;
/** Makes glibc return every large buffer to the system as soon as it is freed. It is read when the process starts. */
export const SMALL_NODE_GLIBC_TUNABLES = 'glibc.malloc.mmap_threshold=131072';
const RESIDENT_SHARE_MAX = 0.8;
const GARBAGE_SHARE_MAX = 1 / 16;
/** Above this share, half as much garbage is allowed, and the excess is taken from what the accounts may use. */
const RESIDENT_SHARE_CRITICAL = 0.85;
const BUSY_CHECK_MS = 10;
const IDLE_CHECK_MS = 100;
const IDLE_BYTES_MAX = 256 * 1024;

function allocatedBytes(): number {
  const { used_heap_size, external_memory } = getHeapStatistics();
  return used_heap_size + external_memory;
}

export function monitorGarbage(env: Pick<Env, 'after' | 'memory'>, limitBytes: number): Timer | undefined {
  if (limitBytes > SMALL_NODE_BYTES_MAX) return undefined;
  setFlagsFromString('--expose-gc');
  // Otherwise, dead Buffers are freed only when a background thread gets a core.
  setFlagsFromString('--no-concurrent-array-buffer-sweeping');
  const collect = runInNewContext('gc') as (options?: { type: 'minor' }) => void;
  let lastBytes = allocatedBytes();
  let liveBytes = lastBytes;
  const exceeds = (garbageShare: number): boolean =>
    allocatedBytes() - liveBytes > garbageShare * limitBytes &&
    process.memoryUsage.rss() > RESIDENT_SHARE_MAX * limitBytes;
  const check = (): void => {
    const bytes = allocatedBytes();
    liveBytes = Math.min(liveBytes, bytes);
    const { overhead, root } = env.memory;
    const excessBytes = Math.max(0, process.memoryUsage.rss() - RESIDENT_SHARE_CRITICAL * limitBytes);
    overhead.set(Math.min(excessBytes, root.limitBytes / 4));
    const garbageShare = excessBytes > 0 ? GARBAGE_SHARE_MAX / 2 : GARBAGE_SHARE_MAX;
    if (exceeds(garbageShare)) {
      // Most Buffers die young, and a minor collection is far shorter than a full one.
      collect({ type: 'minor' });
      if (exceeds(0.75 * garbageShare)) {
        collect();
        liveBytes = allocatedBytes();
      }
    }
    timer = env.after(Math.abs(bytes - lastBytes) < IDLE_BYTES_MAX ? IDLE_CHECK_MS : BUSY_CHECK_MS, check);
    lastBytes = bytes;
  };
  let timer = env.after(IDLE_CHECK_MS, check);
  return { cancel: () => timer.cancel() };
}
