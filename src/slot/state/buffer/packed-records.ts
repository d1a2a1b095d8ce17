/**
 * The written records that the buffer pool has not admitted, as in a bulk load. They are encoded at once and packed
 * into a few large buffers, like the arena of LevelDB's memtable. As objects, they would take five times the memory,
 * and would all be promoted to V8's old generation before their checkpoint.
 *
 * A row is identified by its *address*: the number of its buffer times `ADDRESS_SCALE`, plus its offset.
 */

import {
  isDeletedAt,
  keyAt,
  keyBytesAt,
  packedBytes,
  ROW_HEADER_BYTES,
  SLAB_BYTES_MAX,
  Slabs,
  valueAt,
} from '../../../storage/engine/packed-batch.js';
import { invariant } from '../../../util/assert.js';
import type { Slicer } from '../../../util/bytes.js';
import { SortedSet } from '../../../util/sorted-set.js';
import { rankOfRecordKey } from '../../model/key-encoding.js';
import type { RowKind, RowTable } from './row-kinds.js';

/** A row that is larger than this has a buffer of its own. */
const ADDRESS_SCALE = SLAB_BYTES_MAX;
/** Stands for the key that `find` is looking for. */
const WANTED = -1;
const ROW_OVERHEAD_BYTES = 32;
/** A checkpoint holds another copy of each row while it hands it to the engine. */
const COPIES = 2;

/** The encoded rows of a table, which it shares with its snapshots. */
class Arena implements RowKind<number> {
  readonly slabs = new Slabs();
  wanted: Buffer | undefined;
  isShared = false;

  rank(address: number): number {
    if (address === WANTED) return rankOfRecordKey(this.wanted!, 0);
    return rankOfRecordKey(this.slabOf(address).bytes, offsetOf(address) + ROW_HEADER_BYTES);
  }

  /** In a range-partitioned table, all ranks are equal. A loop is several times faster than `Buffer.compare`. */
  compare(stored: number, other: number): number {
    const left = this.slabOf(stored).bytes;
    const leftAt = offsetOf(stored) + ROW_HEADER_BYTES;
    const leftBytes = keyBytesAt(left, offsetOf(stored));
    const right = other === WANTED ? this.wanted! : this.slabOf(other).bytes;
    const rightAt = other === WANTED ? 0 : offsetOf(other) + ROW_HEADER_BYTES;
    const rightBytes = other === WANTED ? right.length : keyBytesAt(right, offsetOf(other));
    for (let at = 0; at < leftBytes && at < rightBytes; at++) {
      const difference = left[leftAt + at]! - right[rightAt + at]!;
      if (difference !== 0) return difference;
    }
    return leftBytes - rightBytes;
  }

  key(_stateId: number, address: number): Buffer {
    return keyAt(this.slabOf(address), offsetOf(address));
  }

  isDeleted(address: number): boolean {
    return isDeletedAt(this.slabOf(address).bytes, offsetOf(address));
  }

  value(address: number): Buffer {
    return valueAt(this.slabOf(address), offsetOf(address));
  }

  bytes(address: number): number {
    return ROW_OVERHEAD_BYTES + (this.isDeleted(address) ? 0 : this.value(address).length);
  }

  private slabOf(address: number): Slicer {
    return this.slabs.all[Math.floor(address / ADDRESS_SCALE)]!;
  }
}

export class PackedRecords implements RowTable<number> {
  kind = new Arena();
  private rows = new SortedSet(this.kind);
  bytes = 0;

  get size(): number {
    return this.rows.size;
  }

  /**
   * Adds a row, or a deletion if `value` is undefined. It may replace only a deletion, which happens because a rebuilt
   * key filter omits deleted keys.
   */
  add(key: Buffer, value: Buffer | undefined): void {
    const { slabs } = this.kind;
    const offset = slabs.addRow(key, value);
    this.bytes += ROW_OVERHEAD_BYTES + COPIES * packedBytes(key, value);
    const replaced = this.rows.put((slabs.all.length - 1) * ADDRESS_SCALE + offset);
    invariant(
      replaced === undefined || this.kind.isDeleted(replaced),
      'a key was packed twice into one layer',
    );
  }

  /** Returns the address of the row with this engine key. */
  find(key: Buffer): number | undefined {
    this.kind.wanted = key;
    return this.rows.get(WANTED);
  }

  /** Returns a copy of the row's value, which outlives the table. */
  copyValue(address: number): Buffer | undefined {
    return this.kind.isDeleted(address) ? undefined : Buffer.from(this.kind.value(address));
  }

  /** Called when the layer has left the write buffer. The table must not be read afterward. */
  release(): void {
    if (!this.kind.isShared) this.kind.slabs.release();
  }

  seek(isBefore: (address: number) => boolean, isBackwards?: boolean): Iterable<number> {
    return this.rows.seek(isBefore, isBackwards);
  }

  [Symbol.iterator](): Iterator<number> {
    return this.rows[Symbol.iterator]();
  }

  copyFrom(other: PackedRecords): void {
    this.kind = other.kind;
    this.kind.isShared = true;
    this.rows = new SortedSet(this.kind);
    this.rows.copyFrom(other.rows);
  }
}

function offsetOf(address: number): number {
  return address % ADDRESS_SCALE;
}
