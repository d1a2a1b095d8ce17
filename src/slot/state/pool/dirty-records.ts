/**
 * The cached records changed since the last freeze, kept by ranges of hash slots: a checkpoint writes them in (roughly) the engine's order, and a
 * scan finds those after a position without sorting them all. In a table by range, where all have the same hash slot, their names are kept in
 * order beside them.
 *
 * It has no map of names: a caller that adds a new version of a cached record passes the previous one, which holds its index (`dirtyAt`). A look-up
 * by name costs as much as the rest of a small write, and a map for each hash slot would be one for each cached record.
 */

import { invariant } from '../../../util/assert.js';
import type { ScanPosition } from '../../model/txn.js';
import { type CachedRecord, cachedBytes, hashPositionOf, placedHash14 } from './cached-record.js';
import { OrderedNames } from './sorted-name-index.js';

/** A range has 2^RANGE_BITS hash slots. */
const RANGE_BITS = 5;
const RANGE_POSITIONS = 2 ** (32 + RANGE_BITS);
const HASHES_END = 2 ** 46;

const rangeAt = (position: number): number => Math.floor(position / RANGE_POSITIONS);

export class DirtyRecords {
  private readonly ranges = new Map<number, CachedRecord[]>();
  private readonly names: OrderedNames | undefined;
  size = 0;
  bytes = 0;

  constructor(isByRange = false) {
    if (isByRange) this.names = new OrderedNames();
  }

  /** Adds the newest version of a key's cached record; `before` is the one that it replaces in memory. */
  put(cached: CachedRecord, before: CachedRecord | undefined): void {
    const cachedRecords = this.rangeOf(placedHash14(cached) >>> RANGE_BITS);
    if (cached.dirtyAt !== undefined)
      invariant(false, 'a version of a record is added twice', { name: cached.name });
    const at = before?.dirtyAt;
    this.bytes += cachedBytes(cached);
    if (at !== undefined && cachedRecords[at] === before) {
      this.bytes -= cachedBytes(before!);
      cached.dirtyAt = at;
      cachedRecords[at] = cached;
      return;
    }
    cached.dirtyAt = cachedRecords.length;
    cachedRecords.push(cached);
    this.names?.add(cached.name, cached.dirtyAt);
    this.size++;
  }

  has(cached: CachedRecord): boolean {
    if (cached.dirtyAt === undefined) return false;
    return this.ranges.get(cached.hash14 >>> RANGE_BITS)?.[cached.dirtyAt] === cached;
  }

  *[Symbol.iterator](): Iterator<CachedRecord> {
    for (const cachedRecords of this.ranges.values()) yield* cachedRecords;
  }

  /** Records from one position on and before another, in no order; by default all. */
  *between(from: ScanPosition | undefined, to: ScanPosition | undefined): Iterable<CachedRecord> {
    if (from === undefined) yield* this;
    else if (typeof from === 'number') yield* this.betweenHashes(from, (to ?? HASHES_END) as number);
    else
      for (const at of this.names?.between(from, to as string | undefined) ?? [])
        yield this.ranges.get(0)![at]!;
  }

  private *betweenHashes(from: number, to: number): Iterable<CachedRecord> {
    for (let range = rangeAt(from); range * RANGE_POSITIONS < to; range++) {
      for (const cached of this.ranges.get(range) ?? []) {
        const position = hashPositionOf(cached);
        if (position >= from && position < to) yield cached;
      }
    }
  }

  /** The position that lies `count` records after `from`; undefined when there are fewer. */
  positionBehind(count: number, from: ScanPosition): ScanPosition | undefined {
    if (typeof from === 'string') return this.names?.nameBehind(count, from);
    let left = count;
    for (let range = rangeAt(from); range * RANGE_POSITIONS < HASHES_END; range++) {
      const cachedRecords = this.ranges.get(range) ?? [];
      if (cachedRecords.length > left) {
        const positions = Float64Array.from(cachedRecords, hashPositionOf).sort();
        const first = positions.findIndex((position) => position >= from);
        const found = first < 0 ? undefined : positions.subarray(first + left).find((one) => one > from);
        if (found !== undefined) return found;
      }
      left = Math.max(0, left - cachedRecords.length);
    }
    return undefined;
  }

  private rangeOf(range: number): CachedRecord[] {
    let cachedRecords = this.ranges.get(range);
    if (cachedRecords === undefined) {
      cachedRecords = [];
      this.ranges.set(range, cachedRecords);
    }
    return cachedRecords;
  }
}
