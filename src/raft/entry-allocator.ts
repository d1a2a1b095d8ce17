/**
 * Memory for the data of entries while the tail holds them: they lie next to each other, with nothing else beside them.
 *
 * When it arrives, a small entry is a slice of something larger: of a message with many entries, or of the slab that Node cuts its
 * small buffers from, beside short-lived data. The tail holds entries for minutes, and would keep all of that in memory. It lets go of
 * the oldest first, and so of whole slabs. So each tail has one of these.
 */
import { copyIfSmallSlice } from '../util/bytes.js';

const SLAB_BYTES = 8192;
/** Larger entries get memory of their own. */
const SLAB_ENTRY_BYTES_MAX = 2048;

const EMPTY_BUFFER = Buffer.alloc(0);

export class EntryAllocator {
  private slab = EMPTY_BUFFER;
  private usedBytes = 0;

  /** Copies the bytes, so that they keep nothing in memory but other entries. */
  copy(data: Buffer): Buffer {
    const { length } = data;
    if (length === 0) return EMPTY_BUFFER;
    if (length > SLAB_ENTRY_BYTES_MAX) return copyIfSmallSlice(data);
    if (this.usedBytes + length > this.slab.length) {
      this.slab = Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.usedBytes = 0;
    }
    const slice = this.slab.subarray(this.usedBytes, this.usedBytes + length);
    this.usedBytes += length;
    data.copy(slice);
    return slice;
  }
}
