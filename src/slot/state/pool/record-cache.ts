/**
 * The cached records of one slot, by key name, and their eviction.
 *
 * Records are evicted with the clock algorithm. A record that the admission policy has rejected is *transient*:
 * it is dropped as soon as it is clean and no command is waiting for it.
 *
 * Invariant: while there is a `filter`, it contains every existing key that is not cached. A state that starts
 * empty has one, until it outgrows its share of the pool.
 */
import { type CachedRecord, cachedBytes } from './cached-record.js';
import { KeyFilter } from './key-filter.js';

/** The decisions that depend on the rest of the node's buffer pool. */
export interface CachePolicy {
  /** Called when a key enters the cache. Returns false if its record should be transient. */
  admits(name: string): boolean;
  readonly filterBytesMax: number;
}

const ADMIT_ALL: CachePolicy = { admits: () => true, filterBytesMax: 0 };
/** Transient records are dropped in groups of at least this size. */
const TRANSIENT_GROUP = 64;
const INSERTIONS_PER_HAND_STEP = 1024;

export class RecordCache {
  policy = ADMIT_ALL;
  private readonly records = new Map<string, CachedRecord>();
  /** The hand of the clock. A map iterator also visits the entries that are added later. */
  private hand: Iterator<CachedRecord> | undefined;
  private insertions = 0;
  private transients: CachedRecord[] = [];
  private dropTransientsAt = TRANSIENT_GROUP;
  private filter: KeyFilter | undefined;
  /** The size of the records, without the filter. */
  recordBytes = 0;

  constructor(isEmptyState: boolean) {
    this.reset(isEmptyState);
  }

  get bytes(): number {
    return this.recordBytes + (this.filter?.bytes ?? 0);
  }

  get size(): number {
    return this.records.size;
  }

  /** True if every existing key is cached. */
  get isComplete(): boolean {
    return this.filter?.bytes === 0;
  }

  get(name: string): CachedRecord | undefined {
    return this.records.get(name);
  }

  has(name: string): boolean {
    return this.records.has(name);
  }

  values(): Iterable<CachedRecord> {
    return this.records.values();
  }

  /** For a key that is not cached, returns true if it is known not to exist. */
  isKnownAbsent(name: string): boolean {
    return this.filter !== undefined && !this.filter.mayContain(name);
  }

  /** Caches the newest version of a key. `previous` is the cached version that it replaces. */
  put(cached: CachedRecord, previous: CachedRecord | undefined): void {
    this.records.set(cached.name, cached);
    this.recordBytes += cachedBytes(cached);
    if (previous === undefined) {
      cached.isTransient = !this.policy.admits(cached.name);
      // Until it is advanced, an iterator keeps alive every backing table that the map has discarded, and the
      // records in them (`util/churn-map.ts`). Transient records come and go without any eviction pass.
      if (++this.insertions % INSERTIONS_PER_HAND_STEP === 0) this.hand?.next();
      return;
    }
    this.recordBytes -= cachedBytes(previous);
    // Loading a key in order to change it is one use, but changing it twice is not.
    cached.isTransient = previous.isTransient && previous.epoch === 0;
    cached.wasRecentlyUsed = previous.wasRecentlyUsed;
  }

  /** Called when a record has been loaded from the engine or written to it. */
  onClean(cached: CachedRecord): void {
    if (cached.isTransient) this.transients.push(cached);
  }

  /** Called when pins have been released. Pinned records postpone the next drop, so this brings it forward. */
  onUnpinned(count: number): void {
    this.dropTransientsAt = Math.max(TRANSIENT_GROUP, this.dropTransientsAt - 2 * count);
  }

  get hasTransientsToDrop(): boolean {
    return this.transients.length >= this.dropTransientsAt;
  }

  /** Drops the transient records that are not pinned, and returns their number. */
  dropTransients(isPinned: (name: string) => boolean): number {
    const { transients } = this;
    this.transients = [];
    let dropped = 0;
    for (const cached of transients) {
      if (this.records.get(cached.name) !== cached) continue;
      if (isPinned(cached.name)) this.transients.push(cached);
      else {
        this.drop(cached);
        dropped++;
      }
    }
    this.dropTransientsAt = 2 * this.transients.length + TRANSIENT_GROUP;
    return dropped;
  }

  /** Advances the clock's hand, and returns the record that it passes. The cache must not be empty. */
  advanceHand(): CachedRecord {
    for (;;) {
      this.hand ??= this.records.values();
      const next = this.hand.next();
      if (!next.done) return next.value;
      this.hand = undefined;
    }
  }

  /** Removes a record whose current version is in the engine. */
  drop(cached: CachedRecord): void {
    this.records.delete(cached.name);
    this.recordBytes -= cachedBytes(cached);
    if (cached.record === undefined || this.filter === undefined) return;
    if (!this.filter.add(cached.name, this.policy.filterBytesMax)) this.filter = undefined;
  }

  /** Drops the filter if the slot's share of the pool has become too small for it. */
  shrinkFilter(): void {
    if (this.filter !== undefined && this.filter.bytes > 2 * this.policy.filterBytesMax)
      this.filter = undefined;
  }

  /** Forgets all records. `isEmptyState` says that no key exists. */
  reset(isEmptyState: boolean): void {
    this.records.clear();
    this.hand = undefined;
    this.transients = [];
    this.dropTransientsAt = TRANSIENT_GROUP;
    this.recordBytes = 0;
    this.filter = isEmptyState ? new KeyFilter() : undefined;
  }
}
