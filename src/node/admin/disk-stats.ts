/** Size and free space of a folder's disk, for display. Callers get the last values, which are refreshed in the background. */
import { statfs } from 'node:fs/promises';
import { createFreeSpaceProbe } from '../../storage/free-bytes.js';

export interface DiskStats {
  /** Both 0: not known yet. */
  readonly diskFreeBytes: number;
  readonly diskBytes: number;
}

const REFRESH_INTERVAL_MS = 10_000;

export function diskStats(root: string, monotonicMs: () => number): () => DiskStats {
  const freeBytes = createFreeSpaceProbe(root);
  let cached: DiskStats = { diskFreeBytes: 0, diskBytes: 0 };
  let refreshedAtMs = Number.NEGATIVE_INFINITY;
  const refresh = async (): Promise<void> => {
    const [free, { bavail, blocks }] = await Promise.all([freeBytes(), statfs(root)]);
    // The block size follows from the free bytes and the free blocks: `statfs` alone may report another size.
    cached = { diskFreeBytes: free, diskBytes: bavail === 0 ? 0 : Math.round((free / bavail) * blocks) };
  };
  return () => {
    if (monotonicMs() - refreshedAtMs >= REFRESH_INTERVAL_MS) {
      refreshedAtMs = monotonicMs();
      // If the file system doesn't report its space, the last values stay.
      void refresh().catch(() => {});
    }
    return cached;
  };
}
