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
  packedBytes,
  ROW_HEADER_BYTES,
  Slabs,
  valueAt,
} from '../../../storage/engine/packed-batch.js';
import { invariant } from '../../../util/assert.js';
import type { Slab } from '../../../util/slab.js';
import { SortedSet } from '../../../util/sorted-set.js';
import { nameOfRecordKey, rankOfRecordKey } from '../../model/key-encoding.js';
import { hashName } from '../pool/name-hash.js';
import type { RowKind, RowTable } from './row-kinds.js';

const ROW_OVERHEAD_BYTES = 32;
/** During a checkpoint, a row is also in the storage thread's batch, and in a block of the value log. */
const COPIES = 3;
/** Sorting this many rows takes about ten milliseconds. */
const SORT_STEP_ROWS = 16_384;
const NO_CELLS = new Int32Array(0);
const CELLS_MIN = 16;
/** One unused hash table of each size. It has been promoted, so V8 would be slow to free it. */
const spareCells = new Map<number, typeof NO_CELLS>();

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
  /** In the order of writing. */
  private addresses: number[] = [];
  /** A hash table with linear probing, at most half full. A cell is a name's hash and its place in `addresses` plus one. */
  private cells = NO_CELLS;
  /** Has the first `sortedCount` rows. */
  private sorted = new SortedSet(this.kind);
  private sortedCount = 0;
  /** Set in a copy. */
  private original: PackedRecords | undefined;
  bytes = 0;

  get size(): number {
    return this.addresses.length;
  }

  /**
   * Adds a row, or a deletion if `value` is undefined. It may replace only a deletion, which happens because a rebuilt
   * key filter omits deleted keys.
   */
  add(name: string, key: Buffer, value: Buffer | undefined): void {
    const { addresses, kind } = this;
    if (4 * addresses.length >= this.cells.length) this.grow();
    const hash = hashName(name);
    const cell = this.cellOf(name, hash);
    const replaced = this.addressIn(cell);
    invariant(replaced === undefined || kind.isDeleted(replaced), 'a key was packed twice into one layer');
    const offset = kind.slabs.addRow(key, value);
    this.bytes += ROW_OVERHEAD_BYTES + COPIES * packedBytes(key, value);
    this.cells[cell] = hash;
    this.cells[cell + 1] = addresses.push((kind.slabs.all.length - 1) * ADDRESS_SCALE + offset);
  }

  /** Returns the address of the key's row. */
  find(name: string): number | undefined {
    invariant(this.original === undefined, 'a copy of the packed records was searched by name');
    invariant(this.size === 0 || this.cells !== NO_CELLS, 'packed records were searched after their release');
    return this.size === 0 ? undefined : this.addressIn(this.cellOf(name, hashName(name)));
  }

  /** Returns a copy of the row's value, which outlives the table. */
  copyValue(address: number): Buffer | undefined {
    return this.kind.isDeleted(address) ? undefined : Buffer.from(this.kind.value(address));
  }

  /** Called when the layer has left the write buffer. The table must not be read afterward. */
  release(): void {
    if (!this.kind.isShared) this.kind.slabs.release();
    spareCells.set(this.cells.length, this.cells);
    this.cells = NO_CELLS;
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
    return this.addresses.values();
  }

  asBatch(): PackedBatch {
    return new PackedBatch(this.kind.slabs.contents());
  }

  copyFrom(other: PackedRecords): void {
    this.original = other;
    this.kind = other.kind;
    this.kind.isShared = true;
    this.addresses = other.addresses.slice();
    this.sorted = new SortedSet(this.kind);
    this.sorted.copyFrom(other.sorted);
    this.sortedCount = other.sortedCount;
  }

  /** Returns the index of the name's cell, or else of the empty one that it would get. */
  private cellOf(name: string, hash: number): number {
    const { cells } = this;
    for (let cell = (hash << 1) & (cells.length - 1); ; cell = (cell + 2) & (cells.length - 1)) {
      if (cells[cell + 1] === 0) return cell;
      if (cells[cell] === hash && nameOfRecordKey(this.kind.key(0, this.addressIn(cell)!)) === name)
        return cell;
    }
  }

  private addressIn(cell: number): number | undefined {
    const place = this.cells[cell + 1]!;
    return place === 0 ? undefined : this.addresses[place - 1];
  }

  private grow(): void {
    const old = this.cells;
    const length = Math.max(2 * CELLS_MIN, 2 * old.length);
    const cells = spareCells.get(length)?.fill(0) ?? new Int32Array(length);
    spareCells.delete(length);
    spareCells.set(old.length, old);
    for (let from = 0; from < old.length; from += 2) {
      if (old[from + 1] === 0) continue;
      let cell = (old[from]! << 1) & (cells.length - 1);
      while (cells[cell + 1] !== 0) cell = (cell + 2) & (cells.length - 1);
      cells[cell] = old[from]!;
      cells[cell + 1] = old[from + 1]!;
    }
    this.cells = cells;
  }
}

function offsetOf(address: number): number {
  return address % ADDRESS_SCALE;
}
