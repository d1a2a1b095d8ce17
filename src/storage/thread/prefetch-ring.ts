/**
 * A ring of reads in shared memory, through which the storage thread works ahead of the event loop
 * (docs/internals/engine.md). A *cell* holds a key, followed by its value once that has been read.
 *
 * The state of a cell says who may access it. Only the thread changes a `RUNNING` cell, and only the host changes a
 * `FREE` or `READY` one. Both may take a `QUEUED` cell, with a compare-and-swap. Neither ever waits for the other.
 */
import { Slicer } from '../../util/bytes.js';

/** A power of two. */
export const CELLS = 256;
/** Not a power of two, so that the cells do not compete for the same sets of the CPU's caches. */
const CELL_BYTES = 4096 + 64;
export const KEY_BYTES_MAX = 512;

export const [FREE, QUEUED, RUNNING, READY] = [0, 1, 2, 3];
/** The words at the start of each cell. */
const [STATE, KEY_BYTES, IS_HEAD_ONLY, VALUE_BYTES] = [0, 1, 2, 3];
const HEADER_BYTES = 16;
const CELL_WORDS = CELL_BYTES / 4;
const NO_ROW = -1;
const SHORT_VALUE_BYTES = 256;
/** The words after the last cell. */
const [IS_SERVED, ENQUEUED] = [CELLS * CELL_WORDS, CELLS * CELL_WORDS + 1];

export class PrefetchRing {
  private readonly words: Int32Array;
  private readonly slicer: Slicer;

  constructor(readonly memory = new SharedArrayBuffer(4 * (ENQUEUED + 1))) {
    this.words = new Int32Array(memory);
    this.slicer = new Slicer(Buffer.from(memory));
  }

  /** The number of keys that have ever been queued, as a 32-bit integer that wraps around. Cells are filled in turn. */
  get enqueued(): number {
    return Atomics.load(this.words, ENQUEUED);
  }

  /** Records whether the thread is serving the ring or has been asked to, and returns the previous answer. */
  setServed(isServed: boolean): boolean {
    return Atomics.exchange(this.words, IS_SERVED, Number(isServed)) === 1;
  }

  stateOf(cell: number): number {
    return Atomics.load(this.words, cell * CELL_WORDS + STATE);
  }

  /** Changes the state of a cell if it is `QUEUED`. Returns its previous state. */
  dequeue(cell: number, state: number): number {
    return Atomics.compareExchange(this.words, cell * CELL_WORDS + STATE, QUEUED, state);
  }

  enqueue(cell: number, key: Buffer, headOnly: boolean): void {
    const { words } = this;
    const { bytes } = this.slicer;
    for (let at = 0, start = cell * CELL_BYTES + HEADER_BYTES; at < key.length; at++)
      bytes[start + at] = key[at]!;
    words[cell * CELL_WORDS + KEY_BYTES] = key.length;
    words[cell * CELL_WORDS + IS_HEAD_ONLY] = Number(headOnly);
    Atomics.store(words, cell * CELL_WORDS + STATE, QUEUED);
    Atomics.add(words, ENQUEUED, 1);
  }

  /** Stores the result of a `RUNNING` cell, and returns false if it is too large. `finish` must follow. */
  setValue(cell: number, value: Buffer | undefined): boolean {
    const start = this.valueStart(cell);
    if (start + (value?.length ?? 0) > (cell + 1) * CELL_BYTES) return false;
    if (value !== undefined) copyToShared(value, this.slicer.bytes, start);
    this.words[cell * CELL_WORDS + VALUE_BYTES] = value?.length ?? NO_ROW;
    return true;
  }

  finish(cell: number, hasValue: boolean): void {
    Atomics.store(this.words, cell * CELL_WORDS + STATE, hasValue ? READY : FREE);
  }

  keyOf(cell: number): Buffer {
    return this.slicer.slice(cell * CELL_BYTES + HEADER_BYTES, this.words[cell * CELL_WORDS + KEY_BYTES]!);
  }

  hasKey(cell: number, key: Buffer): boolean {
    const { bytes } = this.slicer;
    if (this.words[cell * CELL_WORDS + KEY_BYTES] !== key.length) return false;
    for (let at = 0, start = cell * CELL_BYTES + HEADER_BYTES; at < key.length; at++)
      if (bytes[start + at] !== key[at]) return false;
    return true;
  }

  isHeadOnly(cell: number): boolean {
    return this.words[cell * CELL_WORDS + IS_HEAD_ONLY] === 1;
  }

  valueOf(cell: number): Buffer | undefined {
    const length = this.words[cell * CELL_WORDS + VALUE_BYTES]!;
    return length === NO_ROW ? undefined : this.slicer.slice(this.valueStart(cell), length);
  }

  private valueStart(cell: number): number {
    return cell * CELL_BYTES + HEADER_BYTES + this.words[cell * CELL_WORDS + KEY_BYTES]!;
  }
}

/** `set` writes shared memory one byte at a time, whereas `fill` has a higher fixed cost. */
function copyToShared(bytes: Buffer, out: Buffer, start: number): void {
  if (bytes.length <= SHORT_VALUE_BYTES) out.set(bytes, start);
  else out.fill(bytes, start, start + bytes.length);
}
