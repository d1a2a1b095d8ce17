/**
 * The cached records of one slot, by key name, and their eviction.
 *
 * Records are evicted with the clock algorithm. A record that the admission policy has rejected is *transient*:
 * it is dropped as soon as no command is waiting for it, and its next version is written past the cache.
 *
 * Invariant: while there is a `filter`, it contains every existing key that is not cached. It also matches every
 * transient record, which would not have been loaded otherwise. A state that starts empty has a filter, until it
 * outgrows its share of the pool. A split passes it on. Any other state gets one from
 * `slot/state/pool/filter-builder.ts`.
 */

import { sumOf } from '../../../util/lists.js';
import { type CachedRecord, cachedBytes } from './cached-record.js';
import { KeyFilter } from './key-filter.js';
import { hashKey, hashName } from './name-hash.js';
import { NameTable } from './name-table.js';

/** The decisions that depend on the rest of the node's buffer pool. */
export interface CachePolicy {
  /** Called when a key enters the cache. Returns false if its record should be transient. */
  admits(name: string): boolean;
  readonly filterBytesMax: number;
}

const ADMIT_ALL: CachePolicy = { admits: () => true, filterBytesMax: 0 };
/** Transient records are dropped in groups of at least this size. */
const TRANSIENT_GROUP = 64;
/** Adding more keys to the filter at once would block the event loop for too long. */
const HANDED_OVER_KEYS_MAX = 2_000_000;

const scratch = new Int32Array(1024);

export class RecordCache {
  policy = ADMIT_ALL;
  private records = new NameTable<CachedRecord>();
  private readonly bypassed: number[] = [];
  private transients: CachedRecord[] = [];
  private dropTransientsAt = TRANSIENT_GROUP;
  private filter: KeyFilter | undefined;
  /** The filter that is being built. It gets every key that is created in the meantime. */
  nextFilter: KeyFilter | undefined;
  /** The number of loads that a filter would have saved. */
  futileLoads = 0;
  /** The size of the records, without the filter. */
  recordBytes = 0;

  constructor(isEmptyState: boolean) {
    this.reset(isEmptyState);
  }

  get bytes(): number {
    return this.recordBytes + this.filterBytes;
  }

  private get filterBytes(): number {
    const { filter } = this;
    return filter === undefined ? (this.nextFilter?.bytes ?? 0) : Math.ceil(filter.bytes / filter.users.size);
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
    return this.records.get(name) !== undefined;
  }

  values(): Iterable<CachedRecord> {
    return this.records.values();
  }

  /** For a key that is not cached, returns true if it is known not to exist. */
  isKnownAbsent(name: string): boolean {
    return this.filter !== undefined && !this.filter.mayContain(hashName(name));
  }

  /** Omits keys that are known not to exist. Unlike separate lookups, this creates no names, and its CPU cache misses overlap. */
  withoutAbsent(keys: readonly Buffer[]): readonly Buffer[] {
    const { filter, records } = this;
    if (filter === undefined) return keys;
    const hashes =
      keys.length <= scratch.length ? scratch.subarray(0, keys.length) : new Int32Array(keys.length);
    for (let at = 0; at < keys.length; at++) hashes[at] = hashKey(keys[at]!);
    filter.ruleOut(hashes);
    records.prefetch(hashes);
    return keys.filter((_, at) => filter.mayContain(hashes[at]!) || records.hasHash(hashes[at]!));
  }

  /** Returns true if a new version of the key should stay cached. `previous` is its cached version. */
  admits(name: string, previous: CachedRecord | undefined): boolean {
    // Loading a key in order to change it is one use.
    return previous === undefined ? this.policy.admits(name) : !previous.isTransient;
  }

  /** Caches the newest version of a key. `previous` is the cached version that it replaces. */
  put(cached: CachedRecord, previous: CachedRecord | undefined): void {
    this.records.set(cached);
    this.recordBytes += cachedBytes(cached);
    if (previous === undefined) return;
    this.recordBytes -= cachedBytes(previous);
    cached.wasRecentlyUsed = previous.wasRecentlyUsed;
  }

  /** Changes a record in place, which spares V8 the promotion of a new one. Returns the change in its size. */
  overwrite(cached: CachedRecord, text: string): number {
    const bytesBefore = cachedBytes(cached);
    cached.record = text;
    cached.lacksValue = false;
    cached.lackingBytes = 0;
    const deltaBytes = cachedBytes(cached) - bytesBefore;
    this.recordBytes += deltaBytes;
    return deltaBytes;
  }

  /** Like `put`, for a record that can be loaded again. It is transient unless it is admitted. */
  putLoaded(cached: CachedRecord, previous: CachedRecord | undefined): void {
    this.put(cached, previous);
    if (cached.record === undefined && this.filter === undefined) this.futileLoads++;
    cached.isTransient = !this.admits(cached.name, previous);
    if (cached.isTransient) this.transients.push(cached);
  }

  /** Called when a key has been written without being cached. `endWrites` must follow before it is looked up. */
  onBypassed({ name, record }: CachedRecord, previous: CachedRecord | undefined): void {
    if (previous !== undefined) this.remove(previous);
    else if (record !== undefined && this.filter !== undefined) this.bypassed.push(hashName(name));
  }

  /** Updates the filter. Doing so between the writes of a transaction could make a key that it found absent unknown. */
  endWrites(): void {
    while (this.bypassed.length > 0) this.addToFilter(this.bypassed.pop()!, true);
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
    return this.records.advanceHand();
  }

  /** Removes a record that can be loaded again. */
  drop(cached: CachedRecord): void {
    this.remove(cached);
    if (cached.record !== undefined && !cached.isTransient) this.addToFilter(hashName(cached.name), false);
  }

  private remove(cached: CachedRecord): void {
    this.records.delete(cached.name);
    this.recordBytes -= cachedBytes(cached);
  }

  /** Returns false if no filter is left. */
  private addToFilter(hash: number, isNew: boolean): boolean {
    const { filter } = this;
    if (filter === undefined) return false;
    const bytesMax = filter.isFull
      ? sumOf([...filter.users], ({ policy }) => policy.filterBytesMax)
      : filter.bytes;
    if (filter.add(hash, bytesMax, isNew)) return true;
    this.setFilter(undefined);
    return false;
  }

  setFilter(filter: KeyFilter | undefined): void {
    this.filter?.users.delete(this);
    this.filter = filter;
    filter?.users.add(this);
  }

  /** Adds the cached keys to the filter, and returns it. */
  filterOfAllKeys(): KeyFilter | undefined {
    const { filter, records } = this;
    if (filter === undefined || records.size > HANDED_OVER_KEYS_MAX) return undefined;
    return records.everyHash((hash) => this.addToFilter(hash, true)) ? filter : undefined;
  }

  addToNextFilter(name: string): void {
    if (this.nextFilter?.add(hashName(name), this.policy.filterBytesMax) === false)
      this.nextFilter = undefined;
  }

  /** Starts to use `nextFilter`, which must contain every existing key. Returns false if it has overflowed. */
  switchFilter(): boolean {
    for (const { name } of this.transients) this.addToNextFilter(name);
    this.setFilter(this.nextFilter);
    this.nextFilter = undefined;
    return this.filter !== undefined;
  }

  /** Drops the filter if the slot's share of the pool has become too small for it. */
  shrinkFilter(): void {
    if (this.filter !== undefined && this.filterBytes > 2 * this.policy.filterBytesMax)
      this.setFilter(undefined);
  }

  /** Forgets all records. `isEmptyState` says that no key exists. */
  reset(isEmptyState: boolean): void {
    this.records = new NameTable();
    this.transients = [];
    this.dropTransientsAt = TRANSIENT_GROUP;
    this.recordBytes = 0;
    this.futileLoads = 0;
    this.nextFilter = undefined;
    this.setFilter(isEmptyState ? new KeyFilter() : undefined);
  }
}
