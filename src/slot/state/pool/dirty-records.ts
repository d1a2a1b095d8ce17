/**
 * The set of cached records (one per Redis key) that have changed since the last checkpoint began, bucketed
 * by ranges of hash slots. The buckets let a checkpoint write records in roughly the engine's order, and let
 * a scan find the records after a position without sorting all of them.
 *
 * A *position* is a key's place in SCAN order: `hash slot * 2^32 + 32-bit hash`. In a range-partitioned
 * table, which is sorted by key instead of by hash, it is the key's name. All records then share one bucket,
 * so a sorted index of their names is kept as well.
 *
 * There is no map from name to record. A caller that adds a new version of a record passes the previous
 * version, which stores its own index (`dirtyIndex`). A lookup by name would cost as much as the rest of a
 * small write, and one map per hash slot would mean about one map per record.
 */

import { invariant } from '../../../util/assert.js';
import type { ScanPosition } from '../../model/txn.js';
import { type CachedRecord, cachedBytes, hashPositionOf, hashSlotOf } from './cached-record.js';
import { SortedNameIndex } from './sorted-name-index.js';

/** A bucket covers 2^`BUCKET_BITS` hash slots. */
const BUCKET_BITS = 5;
const BUCKET_POSITIONS = 2 ** (32 + BUCKET_BITS);
const HASHES_END = 2 ** 46;

const bucketAt = (position: number): number => Math.floor(position / BUCKET_POSITIONS);

export class DirtyRecords {
  private readonly buckets = new Map<number, CachedRecord[]>();
  private readonly names: SortedNameIndex | undefined;
  size = 0;
  bytes = 0;

  constructor(isByRange = false) {
    if (isByRange) this.names = new SortedNameIndex();
  }

  /** Adds the newest version of a key's record. `previous` is the version that it replaces in memory. */
  put(cached: CachedRecord, previous: CachedRecord | undefined): void {
    const cachedRecords = this.getOrCreateBucket(hashSlotOf(cached) >>> BUCKET_BITS);
    if (cached.dirtyIndex !== undefined)
      invariant(false, 'record version was added to the dirty set twice', { name: cached.name });
    const at = previous?.dirtyIndex;
    this.bytes += cachedBytes(cached);
    if (at !== undefined && cachedRecords[at] === previous) {
      this.bytes -= cachedBytes(previous!);
      cached.dirtyIndex = at;
      cachedRecords[at] = cached;
      return;
    }
    cached.dirtyIndex = cachedRecords.length;
    cachedRecords.push(cached);
    this.names?.add(cached.name, cached.dirtyIndex);
    this.size++;
  }

  has(cached: CachedRecord): boolean {
    if (cached.dirtyIndex === undefined) return false;
    return this.buckets.get(cached.hash14 >>> BUCKET_BITS)?.[cached.dirtyIndex] === cached;
  }

  *[Symbol.iterator](): Iterator<CachedRecord> {
    for (const cachedRecords of this.buckets.values()) yield* cachedRecords;
  }

  /**
   * Yields the records with positions in [from, to), in no particular order. Yields all records if `from` is
   * undefined.
   */
  *between(from: ScanPosition | undefined, to: ScanPosition | undefined): Iterable<CachedRecord> {
    if (from === undefined) yield* this;
    else if (typeof from === 'number') yield* this.betweenHashes(from, (to ?? HASHES_END) as number);
    else
      for (const at of this.names?.between(from, to as string | undefined) ?? [])
        yield this.buckets.get(0)![at]!;
  }

  private *betweenHashes(from: number, to: number): Iterable<CachedRecord> {
    for (let bucket = bucketAt(from); bucket * BUCKET_POSITIONS < to; bucket++) {
      for (const cached of this.buckets.get(bucket) ?? []) {
        const position = hashPositionOf(cached);
        if (position >= from && position < to) yield cached;
      }
    }
  }

  /** Returns the position that is `count` records after `from`, or undefined if there are fewer records. */
  positionAfter(count: number, from: ScanPosition): ScanPosition | undefined {
    if (typeof from === 'string') return this.names?.nameAfter(count, from);
    let remaining = count;
    for (let bucket = bucketAt(from); bucket * BUCKET_POSITIONS < HASHES_END; bucket++) {
      const cachedRecords = this.buckets.get(bucket) ?? [];
      if (cachedRecords.length > remaining) {
        const positions = Float64Array.from(cachedRecords, hashPositionOf).sort();
        const first = positions.findIndex((position) => position >= from);
        const found =
          first < 0 ? undefined : positions.subarray(first + remaining).find((candidate) => candidate > from);
        if (found !== undefined) return found;
      }
      remaining = Math.max(0, remaining - cachedRecords.length);
    }
    return undefined;
  }

  private getOrCreateBucket(bucket: number): CachedRecord[] {
    let cachedRecords = this.buckets.get(bucket);
    if (cachedRecords === undefined) {
      cachedRecords = [];
      this.buckets.set(bucket, cachedRecords);
    }
    return cachedRecords;
  }
}
