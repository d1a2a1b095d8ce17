/**
 * The order of a slot's keys in memory and in the storage engine. Keys are normally sorted by hash. In a
 * *range-partitioned* table, which is sharded by key order, they are sorted by name (the key's bytes). This
 * class hides that difference from the rest of the slot's state.
 *
 * A range-partitioned table also needs a map from numeric SCAN cursors to names
 * (`slot/state/scan/cursors.ts`), and a sample of recently written keys for choosing a split key
 * (`node/splits/split-key.ts`).
 */
import { type KeyHashes, keyHashesOf, nameOfRecordKey } from '../../model/key-encoding.js';
import { ALL_HASH_SLOTS, ALL_NAMES, type Interval, isWithin } from '../../model/position.js';
import type { ScanPosition } from '../../model/txn.js';
import type { ScanCursors } from '../scan/cursors.js';
import {
  type CachedRecord,
  type CompactRecord,
  createCachedRecord,
  HASH_UNKNOWN,
  hashPositionOf,
  NOT_HASHED,
} from './cached-record.js';

export class RecordOrder {
  /** Set only for range-partitioned tables. */
  readonly writeSampler: WriteSampler | undefined;
  /** The interval that covers every possible key of the table. */
  readonly tableInterval: Interval;
  private readonly initialHash: typeof HASH_UNKNOWN | typeof NOT_HASHED;

  constructor(
    readonly isByRange: boolean,
    readonly cursors: ScanCursors,
  ) {
    if (isByRange) this.writeSampler = new WriteSampler();
    this.tableInterval = isByRange ? ALL_NAMES : ALL_HASH_SLOTS;
    this.initialHash = isByRange ? NOT_HASHED : HASH_UNKNOWN;
  }

  /** The position at which a scan of all keys starts. */
  get firstPosition(): ScanPosition {
    return this.isByRange ? '' : 0;
  }

  hashesOf = (key: Buffer): KeyHashes => keyHashesOf(key, this.isByRange);

  positionOf(cached: CachedRecord): ScanPosition {
    return this.isByRange ? cached.name : hashPositionOf(cached);
  }

  /** Returns the position of the record with this engine key. */
  positionOfRow(row: Buffer): ScanPosition {
    return this.isByRange ? nameOfRecordKey(row) : row.readUIntBE(4, 6);
  }

  /** Creates the cache entry for a key. `previous` is the key's previous cache entry. */
  createRecord(name: string, record: CompactRecord | undefined, previous?: CachedRecord): CachedRecord {
    return createCachedRecord(name, record, this.initialHash, previous);
  }
}

/** One in this many written keys is sampled. */
const SAMPLE_INTERVAL = 16;
const SAMPLES_MAX = 64;
/** `percentileRange` needs at least this many samples. */
const SAMPLES_MIN = 32;

/**
 * Samples recently written key names, to show which part of a range-partitioned table receives the writes.
 */
class WriteSampler {
  private readonly names: string[] = [];
  private writeCount = 0;

  observe(name: string): void {
    if (this.writeCount % SAMPLE_INTERVAL === 0)
      this.names[(this.writeCount / SAMPLE_INTERVAL) % SAMPLES_MAX] = name;
    this.writeCount++;
  }

  /**
   * Returns the 10th and 90th percentiles of the sampled names in the interval, or undefined if there are too
   * few samples.
   */
  percentileRange(interval: Interval): readonly [low: string, high: string] | undefined {
    const sorted = this.names.filter((name) => isWithin(name, interval)).sort();
    const tailCount = Math.floor(sorted.length / 10);
    return sorted.length < SAMPLES_MIN ? undefined : [sorted[tailCount]!, sorted.at(-1 - tailCount)!];
  }
}
