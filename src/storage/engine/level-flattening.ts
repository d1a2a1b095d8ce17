/**
 * Decides when an idle engine *flattens* its tree, that is, compacts all of it into the last level.
 *
 * LevelDB compacts a table once about a hundred reads have had to look past it (`allowed_seeks` in `version_set.cc`).
 * Keys are hashed, so random reads look past every table above the last level. Even one small table thus makes them
 * rewrite the whole tree, and they run at half their speed until that is done. After a bulk load, the engine does this
 * work ahead of the reads.
 */
import { findSliceEnd, type KeySpan, type SizeEstimator } from './level-reclaim.js';

/** The tree is flattened once this share of its size has been written, which limits the write amplification. */
const WRITTEN_SHARE_MIN = 0.5;
const WRITTEN_BYTES_MIN = 4 * 1024 * 1024;

export class Flattening {
  /** The bytes written since the latest pass began. */
  private writtenBytes = 0;
  private hasWrittenSinceReview = false;
  /** True once a whole review interval has passed without a write, until the next write. */
  isIdle = false;
  private rest: KeySpan | undefined;

  constructor(private readonly allKeys: KeySpan) {}

  /** A slice holds up writes, so a pass pauses when they resume. */
  get hasSlice(): boolean {
    return this.isIdle && this.rest !== undefined;
  }

  countWritten(bytes: number): void {
    this.writtenBytes += bytes;
    this.hasWrittenSinceReview = true;
    this.isIdle = false;
  }

  /** Called periodically. Returns true if a pass begins. */
  review(tableBytes: number): boolean {
    this.isIdle = !this.hasWrittenSinceReview;
    this.hasWrittenSinceReview = false;
    if (!this.isIdle || this.writtenBytes < Math.max(WRITTEN_BYTES_MIN, WRITTEN_SHARE_MIN * tableBytes))
      return false;
    this.writtenBytes = 0;
    this.rest = this.allKeys;
    return true;
  }

  /** Called when a full compaction is requested, which has the same effect. */
  cancel(): void {
    this.writtenBytes = 0;
    this.rest = undefined;
  }

  async takeSlice(approximateSize: SizeEstimator): Promise<KeySpan> {
    const { first, last } = this.rest!;
    const end = await findSliceEnd({ first, last }, approximateSize);
    this.rest = end.equals(last) ? undefined : { first: end, last };
    return { first, last: end };
  }
}
