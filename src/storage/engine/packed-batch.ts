/**
 * Rows that are packed into a few large buffers. They can be sent to another thread as a whole, and kept in memory
 * without tens of thousands of small objects being promoted to V8's old generation.
 *
 *   row  u32 key length | i32 value length, or -1 for a deletion | key | value
 */
import { Slicer, sliceOf } from '../../util/bytes.js';
import type { EngineBatch, EngineWrite } from './engine.js';

export const SLAB_BYTES_MAX = 256 * 1024;
/** The buffers of a list grow through these sizes, so that a small batch takes little memory. */
const SLAB_SIZES = [1024, 4096, 16 * 1024, 64 * 1024, SLAB_BYTES_MAX];
/**
 * A row's *address* is the number of its buffer times this, plus its offset. A row that is larger than this has a buffer
 * of its own.
 */
export const ADDRESS_SCALE = SLAB_BYTES_MAX;
const FREE_SLABS_MAX = 64;
export const ROW_HEADER_BYTES = 8;
const DELETED = -1;
const NO_ROWS = new Slicer(Buffer.alloc(0));

/**
 * The released buffers of each size. A buffer lives long enough to be promoted, and V8 would let 64 MiB of dead ones
 * accumulate, and then collect the whole heap.
 */
const freeSlabs = new Map(SLAB_SIZES.map((size) => [size, [] as Slicer[]]));

/** An append-only list of buffers, none of which shares its memory. Bytes never move once they are written. */
export class Slabs {
  readonly all: Slicer[] = [];
  private readonly lengths: number[] = [];
  /** The number of bytes in use in the last buffer. */
  used = 0;

  /** Returns the last buffer, after adding one if it has less than `bytes` of free space. */
  reserve(bytes: number): Buffer {
    const { all } = this;
    const last = all.length === 0 ? undefined : all[all.length - 1]!.bytes;
    if (last !== undefined && this.used + bytes <= last.length) return last;
    if (last !== undefined) this.lengths.push(this.used);
    const wanted = Math.max(bytes, Math.min(SLAB_BYTES_MAX, 1 + (last?.length ?? 0)));
    const size = SLAB_SIZES.find((candidate) => candidate >= wanted) ?? bytes;
    const slab = freeSlabs.get(size)?.pop() ?? new Slicer(Buffer.allocUnsafeSlow(size));
    all.push(slab);
    this.used = 0;
    return slab.bytes;
  }

  /** Empties the list, and lets others reuse its buffers. No slice of them may be used afterward. */
  release(): void {
    for (const slab of this.all.splice(0)) {
      const free = freeSlabs.get(slab.bytes.length);
      if (free !== undefined && free.length < FREE_SLABS_MAX) free.push(slab);
    }
    this.lengths.length = 0;
  }

  /** Appends a row, and returns its offset in the last buffer. An undefined value is a deletion. */
  addRow(key: Uint8Array, value: Uint8Array | undefined): number {
    const slab = this.reserve(packedBytes(key, value));
    const at = this.used;
    this.used = packRow(key, value, slab, at);
    return at;
  }

  /** Appends rows that are packed already. */
  addRows(rows: Uint8Array): void {
    this.reserve(rows.length).set(rows, this.used);
    this.used += rows.length;
  }

  addWrite(write: EngineWrite): void {
    this.addRow(write.key, write.kind === 'put' ? write.value : undefined);
  }

  contents(): readonly Buffer[] {
    return this.all.map((slab, number) => slab.slice(0, this.lengths[number] ?? this.used));
  }
}

export function packedBytes(key: Uint8Array, value: Uint8Array | undefined): number {
  return ROW_HEADER_BYTES + key.length + (value?.length ?? 0);
}

/** Writes a row, and returns the offset after it. */
export function packRow(key: Uint8Array, value: Uint8Array | undefined, out: Buffer, at: number): number {
  writeRowHeader(out, at, key.length, value?.length ?? DELETED);
  out.set(key, at + ROW_HEADER_BYTES);
  if (value !== undefined) out.set(value, at + ROW_HEADER_BYTES + key.length);
  return at + packedBytes(key, value);
}

export function writeRowHeader(out: Buffer, at: number, keyBytes: number, valueBytes: number): void {
  writeLength(out, at, keyBytes);
  writeLength(out, at + 4, valueBytes);
}

export function keyBytesAt(slab: Buffer, at: number): number {
  return readLength(slab, at);
}

export function keyAt(slab: Slicer, at: number): Buffer {
  return slab.slice(at + ROW_HEADER_BYTES, keyBytesAt(slab.bytes, at));
}

export function isDeletedAt(slab: Buffer, at: number): boolean {
  return readLength(slab, at + 4) === DELETED;
}

/** The row must not be a deletion. */
export function valueAt(slab: Slicer, at: number): Buffer {
  return slab.slice(at + ROW_HEADER_BYTES + keyBytesAt(slab.bytes, at), readLength(slab.bytes, at + 4));
}

export function rowBytesAt(slab: Buffer, at: number): number {
  return ROW_HEADER_BYTES + readLength(slab, at) + Math.max(0, readLength(slab, at + 4));
}

export function writeAt(slab: Slicer, at: number): EngineWrite {
  const keyBytes = readLength(slab.bytes, at);
  const valueBytes = readLength(slab.bytes, at + 4);
  const key = slab.slice(at + ROW_HEADER_BYTES, keyBytes);
  if (valueBytes === DELETED) return { kind: 'delete', key };
  return { kind: 'put', key, value: slab.slice(at + ROW_HEADER_BYTES + keyBytes, valueBytes) };
}

export class PackedBatch implements EngineBatch {
  constructor(readonly slabs: readonly Uint8Array[]) {}

  static from(batch: EngineBatch): PackedBatch {
    if (batch instanceof PackedBatch) return batch;
    const slabs = new Slabs();
    for (const write of batch) slabs.addWrite(write);
    return new PackedBatch(slabs.contents());
  }

  [Symbol.iterator](): Iterator<EngineWrite> {
    return new PackedIterator(this.slabs);
  }

  lastWrite(): EngineWrite | undefined {
    const rows = this.slabs.findLast(({ length }) => length > 0);
    if (rows === undefined) return undefined;
    const slab = sliceOf(rows, 0);
    let at = 0;
    while (at + rowBytesAt(slab, at) < slab.length) at += rowBytesAt(slab, at);
    return writeAt(new Slicer(slab), at);
  }
}

/** Unlike a generator, this is inlined into the loop that uses it. */
class PackedIterator implements Iterator<EngineWrite> {
  private slab = NO_ROWS;
  private nextSlab = 0;
  private at = 0;

  constructor(private readonly slabs: readonly Uint8Array[]) {}

  next(): IteratorResult<EngineWrite> {
    while (this.at === this.slab.bytes.length) {
      if (this.nextSlab === this.slabs.length) return { done: true, value: undefined };
      this.slab = new Slicer(sliceOf(this.slabs[this.nextSlab++]!, 0));
      this.at = 0;
    }
    const { slab, at } = this;
    this.at += rowBytesAt(slab.bytes, at);
    return { done: false, value: writeAt(slab, at) };
  }
}

/** Yields the packed rows of a batch. Each step reuses `slab`, unless it is a single larger row. */
export function* packInSteps(batch: EngineBatch, slab: Buffer): Iterable<Uint8Array> {
  let used = 0;
  for (const write of batch) {
    const value = write.kind === 'put' ? write.value : undefined;
    const rowBytes = packedBytes(write.key, value);
    if (used > 0 && used + rowBytes > slab.length) {
      yield slab.subarray(0, used);
      used = 0;
    }
    if (rowBytes <= slab.length) used = packRow(write.key, value, slab, used);
    else {
      const own = Buffer.allocUnsafeSlow(rowBytes);
      yield own.subarray(0, packRow(write.key, value, own, 0));
    }
  }
  // Sending a part of a buffer to another thread would copy all of it.
  if (used > 0) yield new Uint8Array(slab.subarray(0, used));
}

// The methods of Buffer validate their arguments, which takes longer than this.

function writeLength(out: Buffer, at: number, length: number): void {
  out[at] = length;
  out[at + 1] = length >> 8;
  out[at + 2] = length >> 16;
  out[at + 3] = length >> 24;
}

function readLength(bytes: Buffer, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}
