/**
 * Reports the size and free space of the disk that holds a directory, for display. Callers get cached values,
 * which are refreshed in the background.
 */
import { statfs } from 'node:fs/promises';

export interface DiskStats {
  /** Both values are 0 until the first refresh completes. */
  readonly diskFreeBytes: number;
  readonly diskBytes: number;
}

const REFRESH_INTERVAL_MS = 10_000;

export function diskStats(root: string, monotonicMs: () => number): () => DiskStats {
  let cached: DiskStats = { diskFreeBytes: 0, diskBytes: 0 };
  let refreshedAtMs = Number.NEGATIVE_INFINITY;
  const refresh = async (): Promise<void> => {
    const { bavail, blocks, frsize } = await statfs(root);
    cached = { diskFreeBytes: bavail * frsize, diskBytes: blocks * frsize };
  };
  return () => {
    if (monotonicMs() - refreshedAtMs >= REFRESH_INTERVAL_MS) {
      refreshedAtMs = monotonicMs();
      // If the file system does not report its space, keep the previous values.
      void refresh().catch(() => {});
    }
    return cached;
  };
}
