/**
 * The in-memory state of one slot (a shard): a write-back cache (buffer pool) on top of the slot's rows in
 * the storage engine. The Raft log makes writes durable, so applying an entry changes only this cache, and
 * *checkpoints* write the changes to the engine later. A checkpoint calls `freeze` to capture the dirty data,
 * writes it while commands continue, and then calls `thaw`.
 *
 * Each key has a *record* with its type, expiry and value, cached by *name* (the key as a latin1 string). A
 * large value is stored in separate *pages* under its *generation*, an id that is never reused. All engine
 * keys of the slot start with `stateId`, and a *state pointer* in the engine says which id is current.
 *
 * Invariants:
 * - `cachedRecords` holds every key whose current version is not in the engine. Those records are either
 *   `dirty` (changed since the last freeze) or `frozen` (being written by a checkpoint), and are never
 *   evicted.
 * - `keys`, `expiry` and the cached records change together, and never while a handler is running (see
 *   `slot/state/view.ts`).
 * - Clearing the state switches to a new `stateId` in memory immediately. The next checkpoint switches the
 *   state pointer in the engine, and the old id is garbage collected in the background (see `Checkpointer`).
 */

import { type Engine, NOT_READY } from '../../storage/engine/engine.js';
import { getNow } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import type { InternalChanges, InternalRecords } from '../model/internal-records.js';
import { recordKey, toKeyName } from '../model/key-encoding.js';
import type { Interval } from '../model/position.js';
import { isBefore } from '../model/position.js';
import type { KeyRecord, ScanPosition, ScanRange } from '../model/txn.js';
import { BODY_LIMITS, type BodyLimits, lastPageOf } from '../model/value-body.js';
import { KeyLocks } from '../txn/key-locks.js';
import {
  EXPIRY_WINDOW_SIZE,
  type ExpiryEntry,
  type ExpiryStatus,
  type ExpiryWindow,
  readExpiries,
} from './expiry/expiry-window.js';
import { LongestLivedKey } from './expiry/longest-lived-key.js';
import { type PostingLayer, PostingStore } from './index/posting-store.js';
import { KeyOwnership } from './key-ownership.js';
import { type CachedRecord, nextExpiryOf, pagedValueOf, toCompactRecord } from './pool/cached-record.js';
import { DirtyRecords } from './pool/dirty-records.js';
import { type FrozenPages, type PageId, PagePool, type PinSet } from './pool/page-pool.js';
import type { EvictionResult } from './pool/pool-stats.js';
import { RecordCache } from './pool/record-cache.js';
import { RecordOrder } from './pool/record-order.js';
import { emptyResidentState, loadResidentState, type ResidentState } from './pool/resident.js';
import { decodeRecord, isStringHead } from './record-codec.js';
import { type LoadedRange, ScanIndex, scanPinName } from './scan/scan-index.js';
import type { SlotUsage } from './usage/slot-usage.js';
import { Watches } from './watches.js';

/** Options for creating a slot's state. */
export interface StateOptions {
  readonly limits: BodyLimits;
  /** Number of expiry index entries to keep in memory. It does not affect any result. */
  readonly expiryWindowSize: number;
  /**
   * Whether the table is range-partitioned, which means that its keys are sorted by name instead of by hash.
   */
  readonly isByRange: boolean;
  readonly groupId: number;
}

const DEFAULT_OPTIONS: StateOptions = {
  limits: BODY_LIMITS,
  expiryWindowSize: EXPIRY_WINDOW_SIZE,
  isByRange: false,
  groupId: 0,
};

/** An eviction pass ends after passing this many records for each one that it may evict, without evicting any. */
const SCAN_FACTOR = 5;

/** The changes that one checkpoint writes for this state. */
export interface FrozenState {
  readonly stateId: number;
  /** Ids of the states that become garbage with this checkpoint. */
  readonly abandonedStateIds: readonly number[];
  readonly cachedRecords: DirtyRecords;
  readonly pages: FrozenPages;
  readonly internal: InternalChanges;
  readonly postings: PostingLayer;
}

export class SlotState {
  readonly pages = new PagePool();
  /** The entries of secondary indexes that are not in the engine yet. */
  readonly postings = new PostingStore();
  readonly watches = new Watches();
  readonly locks = new KeyLocks();
  /** Which of the table's keys this slot owns. */
  readonly ownership = new KeyOwnership();
  readonly longestLived = new LongestLivedKey();
  readonly order: RecordOrder;
  readonly scanIndex: ScanIndex;
  readonly cachedRecords: RecordCache;
  private dirty: DirtyRecords;
  private frozen: FrozenState | undefined;
  /** The state ids that `clear` has replaced since the last freeze. */
  private abandoned: number[] = [];
  /** The keys that expire next: the in-memory part of the expiry index. */
  expiry: ExpiryWindow;
  /** False until some key of this replica has had an expiry. `expiry` is empty until then. */
  usesExpiry = false;
  /** The internal records: replicated bookkeeping, such as locks, that clients cannot see. */
  internal: InternalRecords;
  /** Number of keys in the slot, whether or not they are cached. */
  keys: number;
  /** Number of records that the eviction hand has passed since it last evicted one. */
  private scannedSinceEviction = 0;
  /** Incremented whenever the engine's content may have changed, which invalidates loads in flight. */
  engineVersion = 0;
  /**
   * Number of calls to `freeze` that captured a change. As long as it is unchanged, no change applied from
   * now on reaches the engine.
   */
  freezeCount = 0;
  readonly options: StateOptions;
  /** Set on the leader if the table has a size limit. */
  usage: SlotUsage | undefined;

  constructor(
    private readonly engine: Engine,
    private readonly newStateId: () => number,
    public stateId: number,
    existing: { readonly keys: number } | undefined,
    options: Partial<StateOptions> = {},
  ) {
    this.options = { ...DEFAULT_OPTIONS, ...options };
    const { expiryWindowSize, isByRange, groupId } = this.options;
    this.order = new RecordOrder(isByRange, groupId);
    this.scanIndex = new ScanIndex(isByRange);
    this.dirty = new DirtyRecords(isByRange);
    ({ expiry: this.expiry, internal: this.internal } = emptyResidentState(expiryWindowSize));
    this.cachedRecords = new RecordCache(existing === undefined || existing.keys === 0);
    this.keys = existing?.keys ?? 0;
  }

  /** The interval of keys that this state owns. It is empty once the slot has been merged into another. */
  get range(): Interval {
    const interval = this.ownership.currentInterval ?? this.order.tableInterval;
    return this.ownership.mergeTarget?.isComplete ? { from: interval.from, to: interval.from } : interval;
  }

  get dirtyBytes(): number {
    const { frozen } = this;
    if (frozen === undefined) return this.unfrozenBytes;
    return this.unfrozenBytes + frozen.cachedRecords.bytes + frozen.pages.bytes + frozen.postings.bytes;
  }

  /** Size of the dirty data that the next freeze will capture. Writes slow down and then stall as it grows. */
  get unfrozenBytes(): number {
    return (
      this.dirty.bytes + this.pages.unfrozenBytes + this.internal.dirtyBytes + this.postings.unfrozenBytes
    );
  }

  get poolBytes(): number {
    return this.cachedRecords.bytes + this.pages.bytes + this.scanIndex.bytes + this.postings.bytes;
  }

  /** Whether every existing key has a cached record, so that no record needs to be loaded. */
  get isFullyCached(): boolean {
    return this.cachedRecords.isComplete;
  }

  get hasUnwritten(): boolean {
    const hasNewId = this.abandoned.length > 0;
    if (this.postings.unfrozenBytes > 0) return true;
    return this.dirty.size > 0 || hasNewId || this.pages.hasUnwritten || this.internal.hasUnwritten;
  }

  /** Loads the part of the state that is always in memory. Must be called once, before any other method. */
  async open(): Promise<void> {
    this.setResident(await loadResidentState(this.engine, this.stateId, this.options.expiryWindowSize));
  }

  /**
   * The state ids that the engine may still refer to or hold data for, and that become garbage when this
   * state is replaced.
   */
  get obsoleteStateIds(): readonly number[] {
    const { frozen } = this;
    const frozenIds = frozen === undefined ? [] : [...frozen.abandonedStateIds, frozen.stateId];
    return [...new Set([...frozenIds, ...this.abandoned, this.stateId])];
  }

  /** Allocates an id for a new, empty state. */
  allocateStateId(): number {
    return this.newStateId();
  }

  /**
   * Switches to a different or older state in the engine, and discards everything in memory. `resident` is
   * the part of that state that is always in memory: its internal records and its earliest expiries.
   */
  replace(stateId: number, keys: number, resident: ResidentState): void {
    invariant(this.frozen === undefined, 'state was replaced while frozen', { stateId });
    this.watches.clear();
    this.clearCaches(keys === 0);
    this.usage = undefined;
    this.abandoned = [];
    this.stateId = stateId;
    this.keys = keys;
    this.setResident(resident);
  }

  /**
   * Returns the cached record, `'absent'` if the key is known not to exist, or undefined if the key must be
   * loaded from the engine.
   */
  find(name: string): CachedRecord | 'absent' | undefined {
    const found = this.findHead(name);
    return typeof found === 'object' && found.lacksValue ? undefined : found;
  }

  /** Like `find`, for a caller that needs only the record's type and expiry, or is about to replace it. */
  findHead(name: string): CachedRecord | 'absent' | undefined {
    const cached = this.cachedRecords.get(name);
    if (cached === undefined) return this.cachedRecords.isKnownAbsent(name) ? 'absent' : undefined;
    cached.wasRecentlyUsed = true;
    if (cached.record === undefined) return 'absent';
    this.usage?.accesses?.onRead(name);
    return cached;
  }

  /**
   * Commits a change to a key; an undefined `record` deletes it. It must be known whether the key exists (see
   * `find`). The pages of the key's previous value are released for garbage collection, unless their
   * generation is in `liveGenerations` because a key written by the same transaction still refers to it, as
   * after RENAME.
   */
  publish(
    name: string,
    record: KeyRecord | undefined,
    liveGenerations: ReadonlySet<string> = NO_NAMES,
  ): void {
    const previous = this.cachedRecords.get(name);
    if (previous === undefined && !this.cachedRecords.isKnownAbsent(name))
      invariant(false, 'wrote a key whose record has not been loaded', { name });
    if (previous?.record === undefined && record === undefined) return;
    if (this.watches.trackedKeys.isInUse) this.watches.trackedKeys.invalidate(name);
    const paged = pagedValueOf(previous?.record);
    if (paged && !liveGenerations.has(paged.generation.name))
      this.pages.retire(paged.generation, lastPageOf(paged), paged.bytes);
    const compact = record && toCompactRecord(record);
    const cached = this.order.createRecord(
      previous?.name ?? name,
      compact,
      previous?.storedExpireAtMs,
      previous,
    );
    this.keys += (record === undefined ? 0 : 1) - (previous?.record === undefined ? 0 : 1);
    this.longestLived.onKeyChanged(cached.name, record);
    const dueMs = nextExpiryOf(record);
    if (dueMs !== undefined) {
      this.usesExpiry = true;
      this.expiry.add({ expireAtMs: dueMs, name });
    }
    this.cachedRecords.put(cached, previous);
    this.dirty.put(cached, previous);
    if (this.scanIndex.bytes > 0) this.scanIndex.onKeyChanged(cached, previous);
    this.ownership.splitKeyCounter?.onKeyChanged(previous, cached);
    this.usage?.onKeyChanged(previous, cached);
    this.order.writeSampler?.observe(name);
  }

  /** Removes all keys immediately. The data on disk is garbage collected later. */
  clear(): void {
    this.abandoned.push(this.stateId);
    this.stateId = this.newStateId();
    this.watches.onFlush((name) => this.findHead(name) === 'absent');
    this.clearCaches(true);
    this.keys = 0;
    this.expiry.clear();
    this.longestLived.clear();
    this.usage?.onCleared();
    this.internal.markAllDirty();
  }

  /**
   * Checks whether an expiry index entry still matches its key. The entry of a locked key counts as stale,
   * and is added again when the lock is released.
   */
  classifyExpiry = ({ name, expireAtMs }: ExpiryEntry): ExpiryStatus => {
    if (this.locks.isHeld(name)) return 'stale';
    const cached = this.cachedRecords.get(name);
    if (cached === undefined) return this.cachedRecords.isKnownAbsent(name) ? 'stale' : 'unknown';
    return nextExpiryOf(cached.record) === expireAtMs ? 'due' : 'stale';
  };

  /** Loads the records of those keys that are not cached. */
  load(keys: readonly Buffer[]): Promise<void> {
    const uncached = keys.filter((key) => this.cachedRecords.get(toKeyName(key))?.lacksValue !== false);
    return this.loadUncached(uncached, uncached.map(toKeyName));
  }

  /** Loads records from the engine. A key that was cached in the meantime is not overwritten. */
  async loadUncached(keys: readonly Buffer[], names: readonly string[], isBlind = false): Promise<void> {
    const forOverwrite = this.mayOmitValue(isBlind);
    const { stateId, engineVersion } = this;
    const values = await this.engine.getMany(
      keys.map((key) => recordKey(stateId, this.order.hashesOf(key), key)),
      { forOverwrite },
    );
    // If a checkpoint completed or the state was replaced during the read, the result may be older than a
    // record that has since been written and evicted.
    if (stateId !== this.stateId || engineVersion !== this.engineVersion) return;
    names.forEach((name, i) => {
      this.cacheLoaded(name, values[i], forOverwrite);
    });
  }

  /** Loads an uncached record synchronously (`Engine.getNow`). Returns false if the engine declines. */
  loadNow(key: Buffer, name: string, isBlind = false): boolean {
    const forOverwrite = this.mayOmitValue(isBlind);
    const value = getNow(this.engine, recordKey(this.stateId, this.order.hashesOf(key), key), {
      forOverwrite,
    });
    if (value === NOT_READY) return false;
    this.cacheLoaded(name, value, forOverwrite);
    return true;
  }

  /** A write that replaces or deletes a key needs no value, unless its size must be subtracted from `usage`. */
  private mayOmitValue(isBlind: boolean): boolean {
    return isBlind && this.usage === undefined;
  }

  /** Like `loadUncached`, for pages. Returns the number of bytes added. */
  loadPages(needs: readonly PageId[]): Promise<number> {
    const { stateId, engineVersion } = this;
    const isStillValid = (): boolean => stateId === this.stateId && engineVersion === this.engineVersion;
    return this.pages.load(this.engine, stateId, needs, isStillValid);
  }

  /** Loads the next batch of the expiry index. */
  async loadExpiries(): Promise<void> {
    const { stateId, engineVersion, expiry } = this;
    const { horizon } = expiry;
    if (horizon === undefined) return;
    const { part, next } = await readExpiries(this.engine, stateId, horizon, expiry.windowSize);
    // A checkpoint that completed during the read may have written entries that `part` lacks. If the horizon
    // has moved, a different batch is needed.
    if (stateId !== this.stateId || engineVersion !== this.engineVersion || horizon !== expiry.horizon)
      return;
    expiry.extend(part, next, this.unwrittenExpiries());
  }

  private *unwrittenExpiries(): Iterable<ExpiryEntry> {
    for (const { name, record } of this.unwritten()) {
      const dueMs = nextExpiryOf(record);
      if (dueMs !== undefined) yield { expireAtMs: dueMs, name };
    }
  }

  /** Freezes all dirty data, to be written by one checkpoint. */
  freeze(): FrozenState {
    invariant(this.frozen === undefined, 'state was frozen twice');
    const { stateId, abandoned: abandonedStateIds, dirty: cachedRecords } = this;
    const internal = this.internal.freeze();
    const [pages, postings] = [this.pages.freeze(), this.postings.freeze()];
    // Pages change only together with their record.
    if (cachedRecords.size + internal.size + postings.bytes > 0) this.freezeCount++;
    this.frozen = { stateId, abandonedStateIds, cachedRecords, pages, internal, postings };
    this.dirty = new DirtyRecords(this.order.isByRange);
    this.abandoned = [];
    return this.frozen;
  }

  /** Drops the frozen changes, because another state is replacing this one. */
  dropFrozen(): void {
    this.frozen = undefined;
    this.pages.dropFrozen();
    this.postings.dropFrozen();
  }

  /** Called once the frozen changes are synced to the engine. */
  thaw(): void {
    const { frozen } = this;
    invariant(frozen !== undefined, 'state was thawed without being frozen');
    this.frozen = undefined;
    this.engineVersion++;
    this.pages.thaw();
    this.postings.dropFrozen();
    if (frozen.stateId !== this.stateId) return;
    for (const written of frozen.cachedRecords) {
      this.cachedRecords.onClean(written);
      // Most writes do not change the expiry, so the lookup can be skipped.
      if (written.record !== undefined && written.storedExpireAtMs === nextExpiryOf(written.record)) continue;
      const current = this.cachedRecords.get(written.name);
      if (current === undefined) continue;
      current.storedExpireAtMs = nextExpiryOf(written.record);
      // A tombstone is unnecessary while the cache is complete.
      if (current === written && written.record === undefined && this.isFullyCached)
        this.cachedRecords.drop(current);
    }
  }

  /**
   * Evicts scan index blocks, clean records and clean pages in proportion to their sizes, until the pool
   * holds at most `bytes` or `limit` items have been evicted.
   */
  evict(bytes: number, pinned: PinSet = NO_NAMES, limit = Number.POSITIVE_INFINITY): EvictionResult {
    if (this.poolBytes <= bytes) return { records: 0, pages: 0, hasMore: false };
    const pagesBytes = Math.floor((this.pages.bytes * bytes) / this.poolBytes);
    this.scanIndex.evict(Math.floor((this.scanIndex.bytes * bytes) / this.poolBytes), pinned);
    const { pages, hasMore } = this.pages.evict(pagesBytes, pinned, limit);
    if (hasMore) return { records: 0, pages, hasMore };
    const { cachedRecords } = this;
    cachedRecords.shrinkFilter();
    let records = 0;
    // Stop when no clean record is left. Otherwise every load would scan all records for nothing.
    while (this.poolBytes > bytes && cachedRecords.recordBytes > this.unwrittenRecordBytes) {
      // Two full revolutions found nothing to evict, so all clean records are pinned.
      if (this.scannedSinceEviction > 2 * cachedRecords.size) break;
      if (pages + records >= limit || ++this.scannedSinceEviction % (SCAN_FACTOR * limit) === 0)
        return { records, pages, hasMore: true };
      const cached = cachedRecords.advanceHand();
      const { wasRecentlyUsed } = cached;
      cached.wasRecentlyUsed = false;
      if (wasRecentlyUsed || this.isUnwritten(cached) || pinned.has(cached.name)) continue;
      cachedRecords.drop(cached);
      records++;
      this.scannedSinceEviction = 0;
    }
    this.scannedSinceEviction = 0;
    return { records, pages, hasMore: pages + records >= limit };
  }

  private isUnwritten(cached: CachedRecord): boolean {
    return this.dirty.has(cached) || this.frozen?.cachedRecords.has(cached) === true;
  }

  private get unwrittenRecordBytes(): number {
    return this.dirty.bytes + (this.frozen?.cachedRecords.bytes ?? 0);
  }

  /**
   * Yields the newest version of every cached record that is not in the engine yet, approximately restricted
   * to the given range.
   */
  *unwritten(from?: ScanPosition, to?: ScanPosition): Iterable<CachedRecord> {
    if (this.frozen?.stateId === this.stateId) {
      for (const cached of this.frozen.cachedRecords.between(from, to))
        if (this.cachedRecords.get(cached.name) === cached) yield cached;
    }
    yield* this.dirty.between(from, to);
  }

  /** Returns the names of the internal records whose current version may not be in the engine. */
  unwrittenInternalNames(): readonly string[] {
    return [...(this.frozen?.internal.keys() ?? []), ...this.internal.dirtyNames];
  }

  /**
   * Returns an end position that limits a scan range to about `count` unwritten records, because merging them
   * with the engine's rows also takes time.
   */
  limitScanEnd(count: number, { from, to }: ScanRange): ScanPosition | undefined {
    const ends = [this.dirty, this.frozen?.cachedRecords].map((records) =>
      records?.positionAfter(count, from),
    );
    return ends.reduce(
      (end, other) => (end === undefined || (other && isBefore(other, end)) ? other : end),
      to,
    );
  }

  /** Adds loaded keys to the scan index. `scanRange` is the missing range that caused the load. */
  addScanRange(loaded: LoadedRange, scanRange: ScanRange): void {
    this.scanIndex.add(loaded, scanPinName(scanRange), this.unwritten(loaded.from, loaded.to));
  }

  private setResident({ expiry, internal }: ResidentState): void {
    this.expiry = expiry;
    this.usesExpiry ||= expiry.nextMs !== Number.POSITIVE_INFINITY;
    this.internal = internal;
    this.ownership.load(internal);
    this.locks.reload(internal);
  }

  private clearCaches(isEmptyState: boolean): void {
    this.ownership.splitKeyCounter?.cancel();
    this.cachedRecords.reset(isEmptyState);
    this.dirty = new DirtyRecords(this.order.isByRange);
    this.scanIndex.clear();
    this.pages.clear();
    this.postings.clear();
    this.engineVersion++;
  }

  private cacheLoaded(name: string, value: Buffer | undefined, forOverwrite: boolean): void {
    const previous = this.cachedRecords.get(name);
    if (previous !== undefined && (forOverwrite || !previous.lacksValue)) return;
    if (value === undefined && this.isFullyCached) return;
    const record = value && decodeRecord(value);
    const cached = this.order.createRecord(name, record && toCompactRecord(record), nextExpiryOf(record));
    cached.lacksValue = forOverwrite && value !== undefined && isStringHead(value);
    this.cachedRecords.put(cached, previous);
    this.cachedRecords.onClean(cached);
  }
}

const NO_NAMES: ReadonlySet<string> = new Set();
