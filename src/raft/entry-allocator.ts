/**
 * A slab allocator for the payloads of cached Raft log entries. Each `EntryCache` has its own allocator.
 *
 * A small entry arrives as a slice of a larger buffer: either a message with many entries, or the pool from
 * which Node.js allocates small, short-lived buffers. The cache may hold entries for minutes and would keep
 * those larger buffers alive. Copying the payloads into dedicated slabs avoids that. The cache evicts its
 * oldest entries first, so slabs become garbage as a whole.
 */
import { copyIfSmallSlice, Slicer } from '../util/bytes.js';

const SLAB_BYTES = 8192;
/** Payloads larger than this get their own buffer instead of a part of a slab. */
const SLAB_ENTRY_BYTES_MAX = 2048;

const EMPTY_BUFFER = Buffer.alloc(0);

export class EntryAllocator {
  private slab = new Slicer(EMPTY_BUFFER);
  private usedBytes = 0;

  /** Returns a copy of `data` that shares its underlying memory only with other entries. */
  copy(data: Buffer): Buffer {
    const { length } = data;
    if (length === 0) return EMPTY_BUFFER;
    if (length > SLAB_ENTRY_BYTES_MAX) return copyIfSmallSlice(data);
    if (this.usedBytes + length > this.slab.bytes.length) {
      this.slab = new Slicer(Buffer.allocUnsafeSlow(SLAB_BYTES));
      this.usedBytes = 0;
    }
    const slice = this.slab.slice(this.usedBytes, length);
    this.usedBytes += length;
    slice.set(data);
    return slice;
  }
}
