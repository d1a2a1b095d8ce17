/**
 * Numbers of the first and the last segment, in a file beside the log: nothing in the log itself shows that its oldest or its newest files are missing.
 *
 * The file is written before the first frame goes to a new segment, and before an old one is removed. So after a crash there may be one segment more at
 * either end than it says, and never one less. A log without this file was written by an earlier version, and is accepted as it is.
 */
import type { Files } from '../files.js';

export const BOUNDS_FILE = 'binlog-bounds.json';

export interface SegmentBounds {
  readonly oldest: number;
  readonly newest: number;
}

export async function readBounds(files: Files): Promise<SegmentBounds | undefined> {
  const bytes = await files.readFile(BOUNDS_FILE);
  return bytes && parseBounds(bytes.toString());
}

/**
 * Writes them, one change after the other: the log may roll while purge takes its oldest segment, and neither may take back what
 * the other has said.
 */
export class BoundsWriter {
  private pendingWrite: Promise<void> = Promise.resolve();

  constructor(
    private readonly files: Files,
    private written: SegmentBounds,
  ) {}

  /** Changes the bounds. They are durable when it resolves; if it rejects, nothing has changed. */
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

/** The bounds in the file; undefined if the file is damaged. */
function parseBounds(text: string): SegmentBounds | undefined {
  const [, oldest, newest] = /^\{"oldest":(\d{1,10}),"newest":(\d{1,10})\}\n$/.exec(text) ?? [];
  return oldest === undefined ? undefined : { oldest: Number(oldest), newest: Number(newest) };
}
