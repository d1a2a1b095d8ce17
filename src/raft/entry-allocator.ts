/**
 * Memory for the data of entries while the tail holds them: they lie next to each other, with nothing else beside them.
 *
 * When it arrives, a small entry is a slice of something larger: of a message with many entries, or of the slab that Node cuts its
 * small buffers from, beside short-lived data. The tail holds entries for minutes, and would keep all of that in memory. It lets go of
 * the oldest first, and so of whole slabs. So each tail has one of these.
 */
import { ownBytes } from '../util/bytes.js';

const SLAB_BYTES = 8192;
/** Larger entries get memory of their own. */
const SHARED_BYTES_MAX = 2048;

const NOTHING = Buffer.alloc(0);

export class EntryMemory {
  private slab = NOTHING;
  private used = 0;

  /** Copies the bytes, so that they keep nothing in memory but other entries. */
  keep(data: Buffer): Buffer {
    const { length } = data;
    if (length === 0) return NOTHING;
    if (length > SHARED_BYTES_MAX) return ownBytes(data);
    if (this.used + length > this.slab.length) {
      this.slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.used = 0;
    }
    const kept = this.slab.subarray(this.used, this.used + length);
    this.used += length;
    data.copy(kept);
    return kept;
  }
}
