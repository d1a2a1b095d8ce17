/** A buffer from which many short ranges are read or copied. V8 reads four bytes through a `DataView` faster than one from a `Buffer`. */
import { Slicer } from './bytes.js';

/** Up to this length, a loop is faster than a native copy, which needs a slice. */
const SHORT_COPY_BYTES = 160;

export class Slab {
  readonly words: DataView;
  private slicer: Slicer | undefined;

  constructor(readonly bytes: Buffer) {
    this.words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  /** The range must be within the buffer. */
  slice(offset: number, length: number): Buffer {
    this.slicer ??= new Slicer(this.bytes);
    return this.slicer.slice(offset, length);
  }

  /** Copies a range, and returns the offset after the copy. The two must not overlap. */
  copy(from: number, length: number, target: Slab, to: number): number {
    if (length > SHORT_COPY_BYTES) target.bytes.set(this.slice(from, length), to);
    else if (length < 4) for (let at = 0; at < length; at++) target.bytes[to + at] = this.bytes[from + at]!;
    else {
      const input = this.words;
      const out = target.words;
      const last = length - 4;
      let at = 0;
      // The loop is unrolled, because V8 checks both views in each iteration.
      for (; at + 16 <= length; at += 16) {
        out.setInt32(to + at, input.getInt32(from + at, true), true);
        out.setInt32(to + at + 4, input.getInt32(from + at + 4, true), true);
        out.setInt32(to + at + 8, input.getInt32(from + at + 8, true), true);
        out.setInt32(to + at + 12, input.getInt32(from + at + 12, true), true);
      }
      for (; at < last; at += 4) out.setInt32(to + at, input.getInt32(from + at, true), true);
      out.setInt32(to + last, input.getInt32(from + last, true), true);
    }
    return to + length;
  }
}

const LENT_BYTES_MAX = 64;

/** Lends ranges of slabs as buffers. Copying a short one into an existing buffer is cheaper than creating a slice. */
export class SliceLender {
  private readonly scratch = new Slab(Buffer.allocUnsafeSlow(LENT_BYTES_MAX));
  private readonly byLength = Array.from({ length: LENT_BYTES_MAX + 1 }, (_, length) =>
    this.scratch.slice(0, length),
  );

  /** The result is valid until the next call. */
  borrow(slab: Slab, offset: number, length: number): Buffer {
    if (length > LENT_BYTES_MAX) return slab.slice(offset, length);
    slab.copy(offset, length, this.scratch, 0);
    return this.byLength[length]!;
  }
}
