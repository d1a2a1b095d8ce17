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
      for (let at = 0; at < last; at += 4) out.setInt32(to + at, input.getInt32(from + at, true), true);
      out.setInt32(to + last, input.getInt32(from + last, true), true);
    }
    return to + length;
  }
}
