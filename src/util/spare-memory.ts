/** Reuses memory. A buffer that has lived for a while is promoted, and V8 would free it only in a full collection. */

/** Sizes are rounded up to this many significant bits, which wastes less than an eighth. */
const SIZE_BITS = 4;

export class SpareMemory {
  private readonly bySize = new Map<number, ArrayBufferLike[]>();
  private bytes = 0;

  constructor(private readonly bytesMax: number) {}

  /** Returns at least this much memory, with arbitrary contents. A power of two is not rounded up. */
  take(bytes: number): ArrayBufferLike {
    const step = 2 ** Math.max(0, 32 - Math.clz32(bytes) - SIZE_BITS);
    const size = step * Math.ceil(bytes / step);
    const spare = this.bySize.get(size)?.pop();
    if (spare !== undefined) this.bytes -= size;
    return spare ?? new ArrayBuffer(size);
  }

  /** No view of the memory may be used afterward. */
  release(memory: ArrayBufferLike): void {
    const size = memory.byteLength;
    if (size === 0 || size > this.bytesMax) return;
    // Sizes that are no longer needed must not keep others out.
    for (const [other, spares] of this.bySize) {
      while (this.bytes + size > this.bytesMax && spares.pop() !== undefined) this.bytes -= other;
      if (spares.length > 0) break;
      this.bySize.delete(other);
    }
    const spares = this.bySize.get(size) ?? [];
    spares.push(memory);
    this.bySize.delete(size);
    this.bySize.set(size, spares);
    this.bytes += size;
  }
}
