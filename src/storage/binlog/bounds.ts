/**
 * The binlog's bounds file, which records the numbers of the oldest and the newest segment. Recovery needs it
 * to detect missing segments at either end of the log, which the remaining segments cannot reveal.
 *
 * The file is updated before the first frame is written to a new segment, and before an old segment is
 * deleted. After a crash there may therefore be one extra segment at either end, but never one too few. A log
 * without this file was written by an earlier release, and is accepted as is.
 */

import { ignoreBadSector } from '../corruption.js';
import type { Files } from '../files.js';
import type { BinlogPosition } from './sync-mark.js';

export const BOUNDS_FILE = 'binlog-bounds.json';

export interface SegmentBounds {
  readonly oldest: number;
  readonly newest: number;
}

export async function readBounds(files: Files): Promise<SegmentBounds | undefined> {
  const bytes = await files.readFile(BOUNDS_FILE).catch(ignoreBadSector);
  return bytes && parseBounds(bytes.toString());
}

/** What a binlog must contain. Anything less is corruption, and not the result of a crash. */
export interface ExpectedExtent extends SegmentBounds {
  /** The newest segment that is known to have been used. A crash may have left a later one without a header. */
  readonly newestUsed: number;
  /** The number of bytes of the newest segment that are known to have been synced. */
  readonly syncedBytes: number;
}

/** Combines the numbers of the existing segments, in ascending order, with the bounds file and the sync mark. */
export function expectedExtent(
  segments: readonly number[],
  bounds: SegmentBounds | undefined,
  synced: BinlogPosition | undefined,
): ExpectedExtent {
  const first = segments[0] ?? bounds?.oldest ?? 1;
  const newestUsed = Math.max(bounds?.newest ?? 0, synced?.segment ?? 0);
  const newest = Math.max(newestUsed, segments.at(-1) ?? 0);
  return {
    oldest: Math.min(bounds?.oldest ?? first, first),
    newest,
    newestUsed,
    syncedBytes: synced?.segment === newest ? synced.offset : 0,
  };
}

/**
 * Serializes updates of the bounds file. The writer may start a new segment while purge deletes the oldest
 * one, and neither update may overwrite the other.
 */
export class BoundsWriter {
  private pendingWrite: Promise<void> = Promise.resolve();

  constructor(
    private readonly files: Files,
    private written: SegmentBounds,
  ) {}

  /** Updates the bounds, and resolves when they are durable. If it rejects, the bounds are unchanged. */
  update(change: Partial<SegmentBounds>): Promise<void> {
    const done = this.pendingWrite.then(async () => {
      const { oldest, newest } = { ...this.written, ...change };
      await this.files.writeFileAtomic(BOUNDS_FILE, Buffer.from(`${JSON.stringify({ oldest, newest })}\n`));
      this.written = { oldest, newest };
    });
    this.pendingWrite = done.catch(() => {});
    return done;
  }
}

/** Parses the bounds file. Returns undefined if it is corrupt. */
function parseBounds(text: string): SegmentBounds | undefined {
  const [, oldest, newest] = /^\{"oldest":(\d{1,10}),"newest":(\d{1,10})\}\n$/.exec(text) ?? [];
  return oldest === undefined ? undefined : { oldest: Number(oldest), newest: Number(newest) };
}
