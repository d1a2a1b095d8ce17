/**
 * Rows that are packed into a few large buffers. They can be sent to another thread as a whole, and kept in memory
 * without tens of thousands of small objects being promoted to V8's old generation.
 *
 *   row  u32 key length | i32 value length, or -1 for a deletion | key | value
 */
import { sliceOf } from '../../util/bytes.js';
import { Slab, SliceLender } from '../../util/slab.js';
import type { EngineBatch, EngineWrite } from './engine.js';

export const SLAB_BYTES_MAX = 256 * 1024;
/** The buffers of a list grow through these sizes, so that a small batch takes little memory. */
const SLAB_SIZES = [1024, 4096, 16 * 1024, 64 * 1024, SLAB_BYTES_MAX];
/**
 * A row's *address* is the number of its buffer times this, plus its offset. A row that is larger than this has a buffer
 * of its own.
 */
export const ADDRESS_SCALE = SLAB_BYTES_MAX;
const KEPT_SLABS_MAX = 64;
export const ROW_HEADER_BYTES = 8;
const DELETED = -1;
const PREFETCHED_ROWS = 32;
const CACHE_LINE_BYTES = 64;
const NO_ROWS = new Slab(Buffer.alloc(0));

/**
 * The released buffers of one size. A buffer lives long enough to be promoted, and V8 would let 64 MiB of dead ones
 * accumulate, and then collect the whole heap. Those beyond `KEPT_SLABS_MAX` are held weakly, and reused until V8 frees them.
 */
class FreeSlabs {
  private readonly kept: Slab[] = [];
  private readonly surplus: WeakRef<Slab>[] = [];

  add(slab: Slab): void {
    if (this.kept.length < KEPT_SLABS_MAX) this.kept.push(slab);
    else this.surplus.push(new WeakRef(slab));
  }

  take(): Slab | undefined {
    let slab = this.kept.pop();
    while (slab === undefined && this.surplus.length > 0) slab = this.surplus.pop()!.deref();
    return slab;
  }
}

const freeSlabs = new Map(SLAB_SIZES.map((size) => [size, new FreeSlabs()]));

/** An append-only list of buffers, none of which shares its memory. Bytes never move once they are written. */
export class Slabs {
  readonly all: Slab[] = [];
  private readonly lengths: number[] = [];
  /** The number of bytes in use in the last buffer. */
  used = 0;

  /** The bytes in use in the other buffers. */
  private earlierBytes = 0;

  get bytes(): number {
    return this.earlierBytes + this.used;
  }

  /** Returns the last buffer, after adding one if it has less than `bytes` of free space. */
  reserve(bytes: number): Slab {
    const { all } = this;
    const last = all.length === 0 ? undefined : all[all.length - 1];
    if (last !== undefined && this.used + bytes <= last.bytes.length) return last;
    if (last !== undefined) this.lengths.push(this.used);
    const wanted = Math.max(bytes, Math.min(SLAB_BYTES_MAX, 1 + (last?.bytes.length ?? 0)));
    const size = SLAB_SIZES.find((candidate) => candidate >= wanted) ?? bytes;
    const slab = freeSlabs.get(size)?.take() ?? new Slab(Buffer.allocUnsafeSlow(size));
    all.push(slab);
    this.earlierBytes += this.used;
    this.used = 0;
    return slab;
  }

  /** Empties the list, and lets others reuse its buffers. No slice of them may be used afterward. */
  release(): void {
    for (const slab of this.all.splice(0)) freeSlabs.get(slab.bytes.length)?.add(slab);
    this.lengths.length = 0;
    this.earlierBytes = 0;
    this.used = 0;
  }

  /** Appends a row, and returns its offset in the last buffer. An undefined value is a deletion. */
  addRow(key: Uint8Array, value: Uint8Array | undefined): number {
    const slab = this.reserve(packedBytes(key, value));
    const at = this.used;
    this.used = packRow(key, value, slab, at);
    return at;
  }

  /** Like `addRow`, for a value that consists of a few bytes and the rest. */
  addJoined(key: Uint8Array, prefix: Uint8Array, rest: Uint8Array): number {
    const at = this.addGap(key, prefix.length + rest.length);
    const { bytes } = this.all[this.all.length - 1]!;
    const start = at + ROW_HEADER_BYTES + key.length;
    for (let byte = 0; byte < prefix.length; byte++) bytes[start + byte] = prefix[byte]!;
    bytes.set(rest, start + prefix.length);
    return at;
  }

  /** Like `addRow`, for a value that is filled in later. */
  addGap(key: Uint8Array, valueBytes: number): number {
    const slab = this.reserve(ROW_HEADER_BYTES + key.length + valueBytes);
    const at = this.used;
    this.used = packRow(key, undefined, slab, at) + valueBytes;
    writeRowHeader(slab, at, key.length, valueBytes);
    return at;
  }

  /** Appends rows that are packed already. */
  addRows(rows: Uint8Array): void {
    this.used = copyRows(rows, this.reserve(rows.length).bytes, this.used);
  }

  /** Appends a row of another slab, and returns the slab that has the copy, with room for `extraBytes` after it. */
  copyRow(source: Slab, at: number, extraBytes = 0): Slab {
    const bytes = rowBytesAt(source, at);
    const slab = this.reserve(bytes + extraBytes);
    this.used = source.copy(at, bytes, slab, this.used);
    return slab;
  }

  addWrite(write: EngineWrite): number {
    return this.addRow(write.key, write.kind === 'put' ? write.value : undefined);
  }

  contents(): readonly Buffer[] {
    return this.all.map((slab, number) => slab.slice(0, this.lengths[number] ?? this.used));
  }
}

export function packedBytes(key: Uint8Array, value: Uint8Array | undefined): number {
  return ROW_HEADER_BYTES + key.length + (value?.length ?? 0);
}

/** Returns the offset after the copy. `set` and `copy` would move shared memory one byte at a time. */
export function copyRows(rows: Uint8Array, out: Buffer, at: number): number {
  if (rows.length > 0) out.fill(rows, at, at + rows.length);
  return at + rows.length;
}

/** Writes a row, and returns the offset after it. */
function packRow(key: Uint8Array, value: Uint8Array | undefined, out: Slab, at: number): number {
  writeRowHeader(out, at, key.length, value?.length ?? DELETED);
  out.bytes.set(key, at + ROW_HEADER_BYTES);
  if (value !== undefined) out.bytes.set(value, at + ROW_HEADER_BYTES + key.length);
  return at + packedBytes(key, value);
}

export function writeRowHeader({ words }: Slab, at: number, keyBytes: number, valueBytes: number): void {
  words.setInt32(at, keyBytes, true);
  words.setInt32(at + 4, valueBytes, true);
}

export function keyBytesAt(slab: Slab, at: number): number {
  return slab.words.getInt32(at, true);
}

export function valueBytesAt(slab: Slab, at: number): number {
  return slab.words.getInt32(at + 4, true);
}

export function keyAt(slab: Slab, at: number): Buffer {
  return slab.slice(at + ROW_HEADER_BYTES, keyBytesAt(slab, at));
}

export function isDeletedAt(slab: Slab, at: number): boolean {
  return valueBytesAt(slab, at) === DELETED;
}

/** The row must not be a deletion. */
export function valueAt(slab: Slab, at: number): Buffer {
  return slab.slice(at + ROW_HEADER_BYTES + keyBytesAt(slab, at), valueBytesAt(slab, at));
}

const [keyLender, valueLender] = [new SliceLender(), new SliceLender()];

/** Like `keyAt`. The result is valid until the next call. */
export function borrowKeyAt(slab: Slab, at: number): Buffer {
  return keyLender.borrow(slab, at + ROW_HEADER_BYTES, keyBytesAt(slab, at));
}

/** Like `valueAt`, for the first `bytes` of the value. The result is valid until the next call. */
export function borrowValueAt(slab: Slab, at: number, bytes = valueBytesAt(slab, at)): Buffer {
  return valueLender.borrow(slab, at + ROW_HEADER_BYTES + keyBytesAt(slab, at), bytes);
}

export function rowBytesAt(slab: Slab, at: number): number {
  return ROW_HEADER_BYTES + keyBytesAt(slab, at) + Math.max(0, valueBytesAt(slab, at));
}

function writeAt(slab: Slab, at: number): EngineWrite {
  const key = keyAt(slab, at);
  return isDeletedAt(slab, at) ? { kind: 'delete', key } : { kind: 'put', key, value: valueAt(slab, at) };
}

export class PackedBatch implements EngineBatch {
  /** `order` lists the addresses of the rows in iteration order. Rows with equal keys must keep their relative order. */
  constructor(
    readonly slabs: readonly Uint8Array[],
    private readonly order?: Float64Array,
  ) {}

  /** Packs the batch into `slabs`, unless it is packed already. */
  static from(batch: EngineBatch, slabs = new Slabs()): PackedBatch {
    if (batch instanceof PackedBatch) return batch;
    for (const write of batch) slabs.addWrite(write);
    return new PackedBatch(slabs.contents());
  }

  cursor(): RowCursor {
    return new RowCursor(
      this.slabs.map((rows) => new Slab(sliceOf(rows, 0))),
      this.order,
    );
  }

  [Symbol.iterator](): Iterator<EngineWrite> {
    return this.cursor();
  }

  lastWrite(): EngineWrite | undefined {
    const rows = this.slabs.findLast(({ length }) => length > 0);
    if (rows === undefined) return undefined;
    const cursor = new PackedBatch([rows]).cursor();
    while (cursor.advance());
    return writeAt(cursor.slab, cursor.at);
  }
}

/** Visits the rows of a batch. Unlike a generator, it is inlined into the loop that uses it. */
class RowCursor implements Iterator<EngineWrite> {
  slab = NO_ROWS;
  at = 0;
  private end = 0;
  /** The number of slabs, or else of addresses, that have been reached. */
  private reached = 0;
  /** Keeps the compiler from removing the reads of `prefetch`. */
  prefetched = 0;

  constructor(
    private readonly slabs: readonly Slab[],
    private readonly order: Float64Array | undefined,
  ) {}

  /** Moves to the next row, or returns false if there is none. */
  advance(): boolean {
    const { slabs, order } = this;
    if (order !== undefined) {
      if (this.reached === order.length) return false;
      if (this.reached % PREFETCHED_ROWS === 0) this.prefetch(order);
      const address = order[this.reached++]!;
      const number = Math.floor(address / ADDRESS_SCALE);
      this.slab = slabs[number]!;
      this.at = (address - number * ADDRESS_SCALE) | 0;
      return true;
    }
    for (; this.end === this.slab.bytes.length; this.end = 0) {
      if (this.reached === slabs.length) return false;
      this.slab = slabs[this.reached++]!;
    }
    this.at = this.end;
    this.end += rowBytesAt(this.slab, this.at);
    return true;
  }

  /** Brings the start of the next rows into the CPU's cache. In a short loop, the misses overlap. */
  private prefetch(order: Float64Array): void {
    let sum = 0;
    for (let row = this.reached, end = Math.min(order.length, row + PREFETCHED_ROWS); row < end; row++) {
      const number = Math.floor(order[row]! / ADDRESS_SCALE);
      const { bytes } = this.slabs[number]!;
      const at = (order[row]! - number * ADDRESS_SCALE) | 0;
      if (at + 2 * CACHE_LINE_BYTES < bytes.length)
        sum ^= bytes[at]! ^ bytes[at + CACHE_LINE_BYTES]! ^ bytes[at + 2 * CACHE_LINE_BYTES]!;
    }
    this.prefetched = sum;
  }

  next(): IteratorResult<EngineWrite> {
    return this.advance()
      ? { done: false, value: writeAt(this.slab, this.at) }
      : { done: true, value: undefined };
  }
}

/** Yields the packed rows of a batch. Each step reuses `slab`, unless it is a single larger row. */
export function* packInSteps(batch: EngineBatch, slab: Slab): Iterable<Uint8Array> {
  const capacity = slab.bytes.length;
  let used = 0;
  for (const write of batch) {
    const value = write.kind === 'put' ? write.value : undefined;
    const rowBytes = packedBytes(write.key, value);
    if (used > 0 && used + rowBytes > capacity) {
      yield slab.slice(0, used);
      used = 0;
    }
    if (rowBytes <= capacity) used = packRow(write.key, value, slab, used);
    else {
      const own = new Slab(Buffer.allocUnsafeSlow(rowBytes));
      yield own.slice(0, packRow(write.key, value, own, 0));
    }
  }
  if (used > 0) yield slab.slice(0, used);
}
