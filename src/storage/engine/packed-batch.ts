/**
 * A batch whose rows are packed into a few large buffers. It can be transferred to another thread without a copy, and
 * kept in memory without tens of thousands of small objects being promoted to V8's old generation.
 *
 *   row  u32 key length | i32 value length, or -1 for a deletion | key | value
 */
import type { EngineBatch, EngineWrite } from './engine.js';

/** Buffers double in size between these limits, so that a small batch allocates little. */
const SLAB_BYTES_MIN = 2048;
const SLAB_BYTES_MAX = 512 * 1024;
const ROW_HEADER_BYTES = 8;
const DELETED = -1;

/** An append-only list of buffers, none of which shares its memory. Bytes never move once they are written. */
export class Slabs {
  private readonly full: Buffer[] = [];
  private current: Buffer = Buffer.alloc(0);
  /** The number of bytes in use in the current buffer. */
  used = 0;

  /** Returns the current buffer, after replacing it if it has less than `bytes` of free space. */
  reserve(bytes: number): Buffer {
    if (this.used + bytes <= this.current.length) return this.current;
    if (this.used > 0) this.full.push(this.current.subarray(0, this.used));
    const doubled = Math.min(SLAB_BYTES_MAX, Math.max(SLAB_BYTES_MIN, 2 * this.current.length));
    this.current = Buffer.allocUnsafeSlow(Math.max(bytes, doubled));
    this.used = 0;
    return this.current;
  }

  contents(): readonly Buffer[] {
    return this.used === 0 ? this.full : [...this.full, this.current.subarray(0, this.used)];
  }
}

export class BatchPacker {
  private readonly slabs = new Slabs();

  /** An undefined value is a deletion. */
  add(key: Uint8Array, value: Uint8Array | undefined): void {
    const { slabs } = this;
    const rowBytes = ROW_HEADER_BYTES + key.length + (value?.length ?? 0);
    const slab = slabs.reserve(rowBytes);
    const at = slabs.used;
    slab.writeInt32LE(key.length, at);
    slab.writeInt32LE(value?.length ?? DELETED, at + 4);
    slab.set(key, at + ROW_HEADER_BYTES);
    if (value !== undefined) slab.set(value, at + ROW_HEADER_BYTES + key.length);
    slabs.used += rowBytes;
  }

  addWrite(write: EngineWrite): void {
    this.add(write.key, write.kind === 'put' ? write.value : undefined);
  }

  finish(): PackedBatch {
    return new PackedBatch(this.slabs.contents());
  }
}

export class PackedBatch implements EngineBatch {
  constructor(readonly slabs: readonly Uint8Array[]) {}

  *[Symbol.iterator](): Iterator<EngineWrite> {
    for (const { buffer, byteOffset, length } of this.slabs) {
      const slab = Buffer.from(buffer, byteOffset, length);
      for (let at = 0; at < length; ) {
        const valueAt = at + ROW_HEADER_BYTES + slab.readInt32LE(at);
        const valueBytes = slab.readInt32LE(at + 4);
        const key = slab.subarray(at + ROW_HEADER_BYTES, valueAt);
        at = valueAt + Math.max(0, valueBytes);
        yield valueBytes === DELETED
          ? { kind: 'delete', key }
          : { kind: 'put', key, value: slab.subarray(valueAt, at) };
      }
    }
  }
}
