/**
 * The order of a slot's records in memory and in the engine: hash order, or in a table by range the order of their names. Such a table also needs
 * SCAN cursors (slot/state/scan/cursors.ts), and a sample of recently written names to choose where to split (node/splits/split-key.ts).
 */
import { type KeyHashes, keyHashesOf } from '../../model/key-encoding.js';
import { ALL_HASH_SLOTS, ALL_NAMES, type Interval, isWithin } from '../../model/position.js';
import type { ScanPosition } from '../../model/txn.js';
import { ScanCursors } from '../scan/cursors.js';
import {
  type CachedRecord,
  type CompactRecord,
  createCachedRecord,
  HASH_UNKNOWN,
  hashPositionOf,
  NOT_HASHED,
} from './cached-record.js';

export class RecordOrder {
  readonly cursors: ScanCursors;
  /** Set for a table by range only. */
  readonly writeSampler: WriteSampler | undefined;
  /** All keys that a table can have. */
  readonly tableInterval: Interval;
  private readonly initialHash: typeof HASH_UNKNOWN | typeof NOT_HASHED;

  constructor(
    readonly isByRange: boolean,
    groupId: number,
  ) {
    this.cursors = new ScanCursors(groupId);
    if (isByRange) this.writeSampler = new WriteSampler();
    this.tableInterval = isByRange ? ALL_NAMES : ALL_HASH_SLOTS;
    this.initialHash = isByRange ? NOT_HASHED : HASH_UNKNOWN;
  }

  hashesOf = (key: Buffer): KeyHashes => keyHashesOf(key, this.isByRange);

  positionOf(cached: CachedRecord): ScanPosition {
    return this.isByRange ? cached.name : hashPositionOf(cached);
  }

  /** `before` is the key's cached record until now. */
  createRecord(
    name: string,
    record: CompactRecord | undefined,
    storedExpireAtMs?: number,
    previous?: CachedRecord,
  ): CachedRecord {
    return createCachedRecord(name, record, storedExpireAtMs, this.initialHash, previous);
  }
}

/** One of this many names is kept. */
const SAMPLE_INTERVAL = 16;
const SAMPLES_MAX = 64;
/** With fewer names than this, `percentileRange` gives no result. */
const SAMPLES_MIN = 32;

/** Some of the names that were written lately: they show where a table by range is written to. */
class WriteSampler {
  private readonly names: string[] = [];
  private writeCount = 0;

  observe(name: string): void {
    if (this.writeCount % SAMPLE_INTERVAL === 0)
      this.names[(this.writeCount / SAMPLE_INTERVAL) % SAMPLES_MAX] = name;
    this.writeCount++;
  }

  /** The 10th and 90th percentile of the sampled names in the interval; undefined when there are too few. */
  percentileRange(interval: Interval): readonly [low: string, high: string] | undefined {
    const sorted = this.names.filter((name) => isWithin(name, interval)).sort();
    const tailCount = Math.floor(sorted.length / 10);
    return sorted.length < SAMPLES_MIN ? undefined : [sorted[tailCount]!, sorted.at(-1 - tailCount)!];
  }
}
