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

export const BOUNDS_FILE = 'binlog-bounds.json';

export interface SegmentBounds {
  readonly oldest: number;
  readonly newest: number;
}

export async function readBounds(files: Files): Promise<SegmentBounds | undefined> {
  const bytes = await files.readFile(BOUNDS_FILE).catch(ignoreBadSector);
  return bytes && parseBounds(bytes.toString());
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
