/**
 * The order of a slot's records in memory and in the engine: hash order, or in a table by range the order of their names. Such a table also needs
 * SCAN cursors (slot/state/scan/cursors.ts), and a sample of recently written names to choose where to split (node/splits/split-key.ts).
 */
import { type KeyHashes, placeOf } from '../../model/key-encoding.js';
import { ALL_HASH_SLOTS, ALL_NAMES, type Interval, isWithin } from '../../model/position.js';
import type { ScanPosition } from '../../model/txn.js';
import { ScanCursors } from '../scan/cursors.js';
import {
  type CachedRecord,
  hashPositionOf,
  type KeptRecord,
  makeCachedRecord,
  NOT_HASHED,
  UNPLACED,
} from './cached-record.js';

export class RecordOrder {
  readonly cursors: ScanCursors;
  /** Set for a table by range only. */
  readonly written: WrittenNames | undefined;
  /** All keys that a table can have. */
  readonly whole: Interval;
  private readonly place: typeof UNPLACED | typeof NOT_HASHED;

  constructor(
    readonly isByRange: boolean,
    groupId: number,
  ) {
    this.cursors = new ScanCursors(groupId);
    if (isByRange) this.written = new WrittenNames();
    this.whole = isByRange ? ALL_NAMES : ALL_HASH_SLOTS;
    this.place = isByRange ? NOT_HASHED : UNPLACED;
  }

  placeOf = (key: Buffer): KeyHashes => placeOf(key, this.isByRange);

  positionOf(cached: CachedRecord): ScanPosition {
    return this.isByRange ? cached.name : hashPositionOf(cached);
  }

  /** `before` is the key's cached record until now. */
  record(
    name: string,
    record: KeptRecord | undefined,
    storedExpireAtMs?: number,
    before?: CachedRecord,
  ): CachedRecord {
    return makeCachedRecord(name, record, storedExpireAtMs, this.place, before);
  }
}

/** One of this many names is kept. */
const EVERY = 16;
const KEPT = 64;
/** With fewer names than this, `mostIn` gives no result. */
const FEWEST = 32;

/** Some of the names that were written lately: they show where a table by range is written to. */
class WrittenNames {
  private readonly names: string[] = [];
  private seen = 0;

  saw(name: string): void {
    if (this.seen % EVERY === 0) this.names[(this.seen / EVERY) % KEPT] = name;
    this.seen++;
  }

  /** The 10th and 90th percentile of the sampled names in the interval; undefined when there are too few. */
  mostIn(interval: Interval): readonly [low: string, high: string] | undefined {
    const inOrder = this.names.filter((name) => isWithin(name, interval)).sort();
    const outside = Math.floor(inOrder.length / 10);
    return inOrder.length < FEWEST ? undefined : [inOrder[outside]!, inOrder.at(-1 - outside)!];
  }
}
