/** A buffer that holds many rows. V8 reads four bytes through a `DataView` faster than one from a `Buffer`. */
import { Slicer } from '../../util/bytes.js';

/** Up to this length, a loop is faster than a native copy, which needs a slice. */
const SHORT_COPY_BYTES = 160;

export class Slab {
  readonly words: DataView;
  private readonly slicer: Slicer;

  constructor(readonly bytes: Buffer) {
    this.words = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    this.slicer = new Slicer(bytes);
  }

  /** The range must be within the buffer. */
  slice(offset: number, length: number): Buffer {
    return this.slicer.slice(offset, length);
  }

  /** Copies a range to another slab, and returns the offset after the copy. */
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
