/**
 * The written records that the buffer pool has not admitted, as in a bulk load. They are encoded at once and packed
 * into a few large buffers, like the arena of LevelDB's memtable. As objects, they would take five times the memory,
 * and would all be promoted to V8's old generation before their checkpoint.
 *
 * A checkpoint hands the buffers to the storage thread as they are, which sorts the rows. Here they are found through a
 * hash table, and are sorted only if a scan needs them.
 */

import {
  ADDRESS_SCALE,
  isDeletedAt,
  keyAt,
  keyBytesAt,
  PackedBatch,
  ROW_HEADER_BYTES,
  Slabs,
  valueAt,
} from '../../../storage/engine/packed-batch.js';
import { invariant } from '../../../util/assert.js';
import type { Slab } from '../../../util/slab.js';
import { SortedSet } from '../../../util/sorted-set.js';
import { SpareMemory } from '../../../util/spare-memory.js';
import { nameOfRecordKey, rankOfRecordKey } from '../../model/key-encoding.js';
import { hashName } from '../pool/name-hash.js';
import type { RowKind, RowTable } from './row-kinds.js';

const ROW_OVERHEAD_BYTES = 32;
/** During a checkpoint, a row is also in the storage thread's batch, and in a compressed block of the value log. */
const COPIES = 2.5;
/** It also takes this much to be indexed and sorted, and for its pointer. */
const CHECKPOINT_OVERHEAD_BYTES = 128;
/** Sorting this many rows takes about ten milliseconds. */
const SORT_STEP_ROWS = 16_384;
const UNINDEXED_ROWS_MAX = 1024;
const NO_CELLS: Int32Array = new Int32Array(0);
const NO_ADDRESSES: Float64Array = new Float64Array(0);
const ARRAY_BYTES_MIN = 128;
const spareMemory = new SpareMemory(6 * 1024 * 1024);

/** The encoded rows of a table, which it shares with its snapshots. */
class Arena implements RowKind<number> {
  readonly slabs = new Slabs();
  isShared = false;

  rank(address: number): number {
    return rankOfRecordKey(this.slabOf(address).bytes, offsetOf(address) + ROW_HEADER_BYTES);
  }

  /** In a range-partitioned table, all ranks are equal. A loop is several times faster than `Buffer.compare`. */
  compare(stored: number, other: number): number {
    const left = this.slabOf(stored);
    const leftAt = offsetOf(stored) + ROW_HEADER_BYTES;
    const leftBytes = keyBytesAt(left, offsetOf(stored));
    const right = this.slabOf(other);
    const rightAt = offsetOf(other) + ROW_HEADER_BYTES;
    const rightBytes = keyBytesAt(right, offsetOf(other));
    for (let at = 0; at < leftBytes && at < rightBytes; at++) {
      const difference = left.bytes[leftAt + at]! - right.bytes[rightAt + at]!;
      if (difference !== 0) return difference;
    }
    return leftBytes - rightBytes;
  }

  key(_stateId: number, address: number): Buffer {
    return keyAt(this.slabOf(address), offsetOf(address));
  }

  isDeleted(address: number): boolean {
    return isDeletedAt(this.slabOf(address), offsetOf(address));
  }

  value(address: number): Buffer {
    return valueAt(this.slabOf(address), offsetOf(address));
  }

  bytes(address: number): number {
    return ROW_OVERHEAD_BYTES + (this.isDeleted(address) ? 0 : this.value(address).length);
  }

  private slabOf(address: number): Slab {
    return this.slabs.all[Math.floor(address / ADDRESS_SCALE)]!;
  }
}

export class PackedRecords implements RowTable<number> {
  kind = new Arena();
  /** In the order of writing. Like the arena, it is shared with snapshots. */
  private addresses = NO_ADDRESSES;
  /** A hash table with linear probing, at most half full. A cell is a name's hash and its place in `addresses` plus one. */
  private cells = NO_CELLS;
  /** The hashes of the last rows, which are not in `cells` yet. */
  private unindexed: number[] = [];
  /** Has the first `sortedCount` rows. */
  private sorted = new SortedSet(this.kind);
  private sortedCount = 0;
  /** Set in a copy. */
  private original: PackedRecords | undefined;
  bytes = 0;
  size = 0;

  /**
   * Adds a row, or a deletion if `value` is undefined. It may replace only a deletion, which happens because a rebuilt
   * key filter omits deleted keys. A `prefix` becomes the start of the value.
   */
  add(name: string, key: Buffer, value: Buffer | undefined, prefix?: Buffer): void {
    const { slabs } = this.kind;
    const offset = prefix && value ? slabs.addJoined(key, prefix, value) : slabs.addRow(key, value);
    this.bytes += CHECKPOINT_OVERHEAD_BYTES + Math.ceil(COPIES * (slabs.used - offset));
    if (this.size === this.addresses.length) this.growAddresses();
    this.addresses[this.size++] = (slabs.all.length - 1) * ADDRESS_SCALE + offset;
    if (this.unindexed.push(hashName(name)) === UNINDEXED_ROWS_MAX) this.index();
  }

  /** Returns the address of the key's row. */
  find(name: string): number | undefined {
    invariant(this.original === undefined, 'a copy of the packed records was searched by name');
    if (this.size === 0) return undefined;
    this.index();
    const { cells } = this;
    invariant(cells !== NO_CELLS, 'packed records were searched after their release');
    const hash = hashName(name);
    for (let cell = firstCell(cells, hash); cells[cell + 1] !== 0; cell = nextCell(cells, cell))
      if (cells[cell] === hash && nameOfRecordKey(this.kind.key(0, this.addressIn(cell))) === name)
        return this.addressIn(cell);
    return undefined;
  }

  /** Returns a copy of the row's value, which outlives the table. */
  copyValue(address: number): Buffer | undefined {
    return this.kind.isDeleted(address) ? undefined : Buffer.from(this.kind.value(address));
  }

  /** Called when the layer has left the write buffer. The table must not be read afterward. */
  release(): void {
    if (!this.kind.isShared) {
      this.kind.slabs.release();
      spareMemory.release(this.addresses.buffer);
      this.addresses = NO_ADDRESSES;
    }
    spareMemory.release(this.cells.buffer);
    this.cells = NO_CELLS;
    this.unindexed = [];
  }

  /** Sorts some of the rows, and returns true if `seek` has none left to sort. */
  sortStep(): boolean {
    if (this.sortedCount === this.size) return true;
    // The original keeps the result for later copies, unless it is already ahead of this one.
    const table =
      this.original !== undefined && this.original.sortedCount <= this.size ? this.original : this;
    const end = Math.min(this.size, table.sortedCount + SORT_STEP_ROWS);
    while (table.sortedCount < end) table.sorted.put(table.addresses[table.sortedCount++]!);
    if (table !== this) this.sorted.copyFrom(table.sorted);
    this.sortedCount = end;
    return end === this.size;
  }

  seek(isBefore: (address: number) => boolean, isBackwards?: boolean): Iterable<number> {
    while (!this.sortStep());
    return this.sorted.seek(isBefore, isBackwards);
  }

  [Symbol.iterator](): Iterator<number> {
    return this.addresses.subarray(0, this.size).values();
  }

  asBatch(): PackedBatch {
    this.index();
    return new PackedBatch(this.kind.slabs.contents());
  }

  copyFrom(other: PackedRecords): void {
    this.original = other;
    this.kind = other.kind;
    this.kind.isShared = true;
    this.addresses = other.addresses;
    this.size = other.size;
    this.sorted = new SortedSet(this.kind);
    this.sorted.copyFrom(other.sorted);
    this.sortedCount = other.sortedCount;
  }

  /** Adds the latest rows to the hash table. In a short loop, their CPU cache misses overlap. */
  private index(): void {
    const { addresses, unindexed, kind } = this;
    if (unindexed.length === 0) return;
    while (4 * this.size > this.cells.length) this.growCells();
    const { cells } = this;
    let place = this.size - unindexed.length;
    for (const hash of unindexed) {
      let cell = firstCell(cells, hash);
      for (; cells[cell + 1] !== 0; cell = nextCell(cells, cell)) {
        if (cells[cell] !== hash || kind.compare(this.addressIn(cell), addresses[place]!) !== 0) continue;
        invariant(kind.isDeleted(this.addressIn(cell)), 'a key was packed twice into one layer');
        break;
      }
      cells[cell] = hash;
      cells[cell + 1] = ++place;
    }
    this.unindexed = [];
  }

  private addressIn(cell: number): number {
    return this.addresses[this.cells[cell + 1]! - 1]!;
  }

  private growAddresses(): void {
    const old = this.addresses;
    this.addresses = new Float64Array(takeLarger(old));
    this.addresses.set(old);
    if (!this.kind.isShared) spareMemory.release(old.buffer);
  }

  private growCells(): void {
    const old = this.cells;
    const cells = new Int32Array(takeLarger(old)).fill(0);
    spareMemory.release(old.buffer);
    for (let from = 0; from < old.length; from += 2) {
      if (old[from + 1] === 0) continue;
      let cell = firstCell(cells, old[from]!);
      while (cells[cell + 1] !== 0) cell = nextCell(cells, cell);
      cells[cell] = old[from]!;
      cells[cell + 1] = old[from + 1]!;
    }
    this.cells = cells;
  }
}

function offsetOf(address: number): number {
  return address % ADDRESS_SCALE;
}

function firstCell(cells: Int32Array, hash: number): number {
  return (hash << 1) & (cells.length - 1);
}

function nextCell(cells: Int32Array, cell: number): number {
  return (cell + 2) & (cells.length - 1);
}

function takeLarger({ byteLength }: ArrayBufferView): ArrayBufferLike {
  return spareMemory.take(Math.max(ARRAY_BYTES_MIN, 2 * byteLength));
}
