/** Size and free space of a folder's disk, for display. Callers get the last values, which are refreshed in the background. */
import { statfs } from 'node:fs/promises';
import { freeBytesOf } from '../../storage/free-bytes.js';

export interface DiskFigures {
  /** Both 0: not known yet. */
  readonly diskFreeBytes: number;
  readonly diskBytes: number;
}

const ASK_EVERY_MS = 10_000;

export function diskFigures(root: string, monotonicMs: () => number): () => DiskFigures {
  const freeBytes = freeBytesOf(root);
  let known: DiskFigures = { diskFreeBytes: 0, diskBytes: 0 };
  let askedAtMs = Number.NEGATIVE_INFINITY;
  const ask = async (): Promise<void> => {
    const [free, { bavail, blocks }] = await Promise.all([freeBytes(), statfs(root)]);
    // The block size follows from the free bytes and the free blocks: `statfs` alone may report another size.
    known = { diskFreeBytes: free, diskBytes: bavail === 0 ? 0 : Math.round((free / bavail) * blocks) };
  };
  return () => {
    if (monotonicMs() - askedAtMs >= ASK_EVERY_MS) {
      askedAtMs = monotonicMs();
      // If the file system doesn't report its space, the last values stay.
      void ask().catch(() => {});
    }
    return known;
  };
}
