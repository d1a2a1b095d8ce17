/**
 * The in-memory state of one slot (a shard): a write-back cache (buffer pool) on top of the slot's rows in
 * the storage engine. The Raft log makes writes durable, so applying an entry changes only this cache, and
 * *checkpoints* write the changes to the engine later. Until then they are also listed in the write buffer
 * (`slot/state/buffer/write-buffer.ts`).
 *
 * Each key has a *record* with its type, expiry and value, cached by *name* (the key as a latin1 string). A
 * large value is stored in separate *pages* under its *generation*, an id that is never reused. All engine
 * keys of the slot start with `stateId`, and a *state pointer* in the engine says which id is current.
 *
 * Invariants:
 * - The current version of a key is its cached record, or else its packed record in the write buffer, or else its row
 *   in the engine. A cached record that is in neither of the other places is never evicted.
 * - `keys`, `expiry` and the cached records change together, and never while a handler is running (see
 *   `slot/state/view.ts`).
 * - Clearing the state switches to a new `stateId` in memory immediately. The next checkpoint switches the
 *   state pointer in the engine, and the old id is garbage collected in the background (see `Checkpointer`).
 */

import { type Engine, NOT_READY, type ReadOptions } from '../../storage/engine/engine.js';
import { getNow } from '../../storage/engine/rows.js';
import { invariant } from '../../util/assert.js';
import type { InternalChanges, InternalRecords } from '../model/internal-records.js';
import { borrowRecordKey, recordKeyOfName, toKeyName } from '../model/key-encoding.js';
import { type Interval, isByName, type Position } from '../model/position.js';
import type { KeyRecord } from '../model/txn.js';
import { BODY_LIMITS, type BodyLimits, lastPageOf } from '../model/value-body.js';
import { KeyLocks } from '../txn/key-locks.js';
import { WriteBuffer } from './buffer/write-buffer.js';
import {
  EXPIRY_WINDOW_SIZE,
  type ExpiryEntry,
  type ExpiryStatus,
  type ExpiryWindow,
} from './expiry/expiry-window.js';
import { LongestLivedKey } from './expiry/longest-lived-key.js';
import { PostingWriter } from './index/posting-writer.js';
import { KeyCensus } from './key-census.js';
import { KeyOwnership } from './key-ownership.js';
import {
  type CachedRecord,
  nextExpiryOf,
  pagedValueOf,
  setHashes,
  TEXT_BYTES_MAX,
  toCompactRecord,
} from './pool/cached-record.js';
import { type PageId, PagePool, type PinSet } from './pool/page-pool.js';
import type { EvictionResult } from './pool/pool-stats.js';
import { RecordCache } from './pool/record-cache.js';
import { RecordOrder } from './pool/record-order.js';
import {
  emptyResidentState,
  type KeySummaries,
  loadResidentState,
  type ResidentState,
} from './pool/resident.js';
import type { InlinePageLoader } from './pool/restarts.js';
import {
  borrowStringHead,
  decodeCompactRecord,
  encodeRecord,
  isStringHead,
  withoutStringValue,
} from './record-codec.js';
import { ScanCursors } from './scan/cursors.js';
import { NameSnapshots } from './scan/name-snapshots.js';
import { ScanIndex } from './scan/scan-index.js';
import type { TxnWrites } from './txn-writes.js';
import type { AccessHistory } from './usage/access-history.js';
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
  /** Set for a temporary state, whose SCAN cursors must outlive it. */
  readonly cursors?: ScanCursors;
}

const DEFAULT_OPTIONS: StateOptions = {
  limits: BODY_LIMITS,
  expiryWindowSize: EXPIRY_WINDOW_SIZE,
  isByRange: false,
  groupId: 0,
};

/** An eviction pass ends after passing this many records for each one that it may evict, without evicting any. */
const SCAN_FACTOR = 5;

export class SlotState {
  readonly buffer: WriteBuffer;
  readonly pages: PagePool;
  inlineLoader: InlinePageLoader | undefined;
  readonly postings: PostingWriter;
  readonly watches = new Watches();
  readonly locks = new KeyLocks();
  /** Which of the table's keys this slot owns. */
  readonly ownership = new KeyOwnership();
  readonly longestLived = new LongestLivedKey();
  readonly order: RecordOrder;
  readonly scanIndex: ScanIndex;
  readonly nameSnapshots: NameSnapshots;
  readonly cachedRecords: RecordCache;
  /** The keys that expire next: the in-memory part of the expiry index. */
  expiry: ExpiryWindow;
  /** The entries that were taken out of `expiry` because their keys are locked. */
  private lockedExpiries: ExpiryEntry[] = [];
  /** False until some key of this replica has had an expiry. `expiry` is empty until then. */
  usesExpiry = false;
  /** The internal records: replicated bookkeeping, such as locks, that clients cannot see. */
  internal: InternalRecords;
  /** Number of keys in the slot, whether or not they are cached. */
  keys: number;
  census: KeyCensus | undefined;
  /** Number of records that the eviction hand has passed since it last evicted one. */
  private scannedSinceEviction = 0;
  readonly options: StateOptions;
  /** Set on the leader if the table has a size limit. */
  usage: SlotUsage | undefined;
  /** Set on every replica of such a table. */
  accesses: AccessHistory | undefined;

  constructor(
    readonly engine: Engine,
    /** Allocates an id for a new, empty state. */
    readonly allocateStateId: () => number,
    stateId: number,
    existing: { readonly keys: number } | undefined,
    options: Partial<StateOptions> = {},
  ) {
    this.options = { ...DEFAULT_OPTIONS, ...options };
    const { expiryWindowSize, isByRange, groupId, cursors = new ScanCursors(groupId) } = this.options;
    this.order = new RecordOrder(isByRange, cursors);
    this.scanIndex = new ScanIndex(isByRange);
    this.nameSnapshots = new NameSnapshots(this.order);
    this.buffer = new WriteBuffer(stateId);
    this.pages = new PagePool(this.buffer);
    this.postings = new PostingWriter(this.buffer);
    ({ expiry: this.expiry, internal: this.internal } = emptyResidentState(expiryWindowSize));
    this.cachedRecords = new RecordCache(existing === undefined || existing.keys === 0);
    this.keys = existing?.keys ?? 0;
    this.resetCensus(this.keys === 0);
  }

  /** The interval of keys that this state owns. It is empty once the slot has been merged into another. */
  get range(): Interval {
    const interval = this.ownership.currentInterval ?? this.order.tableInterval;
    return this.ownership.mergeTarget?.isComplete ? { from: interval.from, to: interval.from } : interval;
  }

  get stateId(): number {
    return this.buffer.active.stateId;
  }

  /** Size of the rows that are in both the pool and the write buffer, and cannot be evicted. */
  get unwrittenPoolBytes(): number {
    const { active, frozen } = this.buffer;
    return this.unwrittenRecordBytes + active.pages.bytes + (frozen?.pages.bytes ?? 0);
  }

  get poolBytes(): number {
    return this.cachedRecords.bytes + this.pages.bytes + this.scanIndex.bytes;
  }

  /** Whether every existing key has a cached record, so that no record needs to be loaded. */
  get isFullyCached(): boolean {
    return this.cachedRecords.isComplete;
  }

  get hasUnwritten(): boolean {
    return !this.buffer.active.isEmpty;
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
    const { active, frozen = active } = this.buffer;
    return [...new Set([frozen, active].flatMap((layer) => [...layer.abandonedStateIds, layer.stateId]))];
  }

  /**
   * Switches to a different or older state in the engine, and discards everything in memory. `resident` is
   * the part of that state that is always in memory: its internal records and its earliest expiries.
   */
  replace(stateId: number, keys: number, resident: ResidentState): void {
    this.buffer.replace(stateId);
    this.watches.clear();
    this.clearCaches(keys === 0);
    this.usage = undefined;
    this.keys = keys;
    this.setResident(resident);
    if (keys === 0) return;
    this.cachedRecords.setFilter(resident.filter);
    if (resident.census?.keys === keys) this.census = resident.census;
  }

  /** Must be called after the last change that precedes the split. */
  summariesOfHalves(splitKey: Position): readonly [left: KeySummaries, right: KeySummaries] {
    const filter = this.cachedRecords.filterOfAllKeys();
    const [left, right] = this.census?.isComplete && !isByName(splitKey) ? this.census.divide(splitKey) : [];
    return [
      { filter, census: left },
      { filter, census: right },
    ];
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
    const cached = this.lookUp(name);
    if (typeof cached !== 'object') return cached;
    if (this.lacksSize(cached)) return undefined;
    cached.wasRecentlyUsed = true;
    return cached.record === undefined ? 'absent' : cached;
  }

  /** A head that was loaded before `usage` was set must be loaded again, so that its size can be subtracted. */
  private lacksSize({ lacksValue, lackingBytes }: CachedRecord): boolean {
    return lacksValue && lackingBytes === 0 && this.usage !== undefined;
  }

  /** Like `findHead`, but does not count as a use, and returns the tombstone of a deleted key if it is cached. */
  lookUp(name: string): CachedRecord | 'absent' | undefined {
    const cached = this.cachedRecords.get(name);
    if (cached !== undefined) return cached;
    if (this.cachedRecords.isKnownAbsent(name)) return 'absent';
    return this.buffer.hasPacked ? this.unpack(name) : undefined;
  }

  /** Caches the packed record of a key, if there is one. */
  private unpack(name: string): CachedRecord | undefined {
    const layers = this.buffer.layers();
    for (let at = layers.length - 1; at >= 0; at--) {
      const layer = layers[at]!;
      const { packed } = layer;
      const address = packed.find(name);
      if (address === undefined) continue;
      const value = packed.copyValue(address);
      const cached = this.order.createRecord(name, value && decodeCompactRecord(value));
      // A layer has room for only one packed version, so a key of the active one must be admitted.
      if (layer === this.buffer.active) this.cachedRecords.put(cached, undefined);
      else this.cachedRecords.putLoaded(cached, undefined);
      this.inlineLoader?.trimLater();
      return cached;
    }
    return undefined;
  }

  private engineKeysOf(names: readonly string[]): readonly Buffer[] {
    return names.map((name) => recordKeyOfName(this.stateId, name, this.order.isByRange));
  }

  /** Commits a change to a key; an undefined `record` deletes it. It must be known whether the key exists (see `find`). */
  publish(name: string, record: KeyRecord | undefined): void {
    this.change(name, record, NO_NAMES);
    this.cachedRecords.endWrites();
  }

  /**
   * Like `publish`, for the changes of a transaction. The pages of a key's previous value are released for garbage
   * collection, unless their generation is in `liveGenerations` because another written key refers to it, as after
   * RENAME.
   */
  publishAll(writes: TxnWrites, liveGenerations: ReadonlySet<string>, touchesWatches: boolean): void {
    writes.forEach((record, name) => {
      this.change(name, record, liveGenerations);
      if (touchesWatches && this.watches.isInUse) this.watches.touch(name);
    });
    this.cachedRecords.endWrites();
  }

  private change(name: string, record: KeyRecord | undefined, liveGenerations: ReadonlySet<string>): void {
    const found = this.lookUp(name);
    if (found === undefined) invariant(false, 'wrote a key whose record has not been loaded', { name });
    const previous = found === 'absent' ? undefined : found;
    if (previous?.record === undefined && record === undefined) return;
    if (this.watches.trackedKeys.isInUse) this.watches.trackedKeys.invalidate(name);
    const paged = pagedValueOf(previous?.record);
    if (paged && !liveGenerations.has(paged.generation.name))
      this.pages.retire(paged.generation, lastPageOf(paged), paged.bytes);
    const cached = this.write(name, record, previous);
    this.keys += (record === undefined ? 0 : 1) - (previous?.record === undefined ? 0 : 1);
    if (previous?.record === undefined) this.cachedRecords.addToNextFilter(name);
    else this.buffer.active.mayReplaceRecords = true;
    this.longestLived.onKeyChanged(cached.name, record);
    const dueMs = nextExpiryOf(record);
    if (dueMs !== undefined) {
      this.usesExpiry = true;
      this.expiry.add({ expireAtMs: dueMs, name });
    }
    this.buffer.moveExpiry(cached.name, nextExpiryOf(previous?.record), dueMs);
    if (this.scanIndex.bytes > 0) this.scanIndex.onKeyChanged(cached, previous);
    this.nameSnapshots.onKeyChanged(previous, cached);
    this.census?.onKeyChanged(previous, cached);
    if (this.census?.isOversized) this.census = undefined;
    this.usage?.onKeyChanged(previous, cached);
    if (record === undefined) this.accesses?.onDeleted(name);
    else this.accesses?.onWritten(name, previous?.record === undefined);
    this.order.writeSampler?.observe(name);
  }

  private write(
    name: string,
    record: KeyRecord | undefined,
    previous: CachedRecord | undefined,
  ): CachedRecord {
    const { cachedRecords, buffer, order } = this;
    if (!cachedRecords.admits(name, previous)) {
      const uncached = order.createRecord(name, record, previous);
      const key = borrowRecordKey(this.stateId, name, order.isByRange);
      setHashes(uncached, key);
      const { packed } = buffer.active;
      if (record?.kind === 'string' && Buffer.isBuffer(record.value))
        packed.add(name, key, record.value, borrowStringHead(record.expireAtMs));
      else packed.add(name, key, record && encodeRecord(record));
      cachedRecords.onBypassed(uncached, previous);
      return uncached;
    }
    const compact = record && toCompactRecord(record, previous?.record === undefined);
    if (typeof compact === 'string' && previous !== undefined && this.tryOverwrite(previous, compact))
      return previous;
    const cached = order.createRecord(previous?.name ?? name, compact, previous);
    cachedRecords.put(cached, previous);
    cached.epoch = buffer.epoch;
    buffer.active.records.put(cached);
    if (record === undefined) buffer.active.mayHaveTombstones = true;
    return cached;
  }

  /** Replaces a string in place. That hides the old value from the observers of the change, but only `usage` needs it. */
  private tryOverwrite(cached: CachedRecord, text: string): boolean {
    const { buffer } = this;
    if (typeof cached.record !== 'string' || this.usage !== undefined || !buffer.isMutable(cached.epoch))
      return false;
    const deltaBytes = this.cachedRecords.overwrite(cached, text);
    if (cached.epoch === buffer.epoch) buffer.active.records.bytes += deltaBytes;
    else buffer.active.records.put(cached);
    cached.epoch = buffer.epoch;
    return true;
  }

  publishInternal(changes: InternalChanges | readonly (readonly [string, Buffer | undefined])[]): void {
    const { internal, newInternalNames } = this.buffer.active;
    for (const [name, value] of changes) {
      // The records of a transaction rarely outlive a layer, and then need no deletion in the engine.
      if (value === undefined && newInternalNames.delete(name)) internal.delete({ name, value });
      else if (
        internal.put({ name, value }) === undefined &&
        value !== undefined &&
        this.internal.get(name) === undefined
      )
        newInternalNames.add(name);
    }
    this.internal.apply(changes);
  }

  /** Removes all keys immediately. The data on disk is garbage collected later. */
  clear(): void {
    this.buffer.clear(this.allocateStateId());
    this.watches.onFlush((name) => this.findHead(name) === 'absent');
    this.clearCaches(true);
    this.keys = 0;
    this.expiry.clear();
    this.lockedExpiries = [];
    this.longestLived.clear();
    this.usage?.onCleared();
    // The internal records survive, but the engine has no rows under the new id yet.
    this.publishInternal(this.internal.all);
  }

  /**
   * Checks whether an expiry index entry still matches its key. The entry of a locked key counts as stale,
   * and is added again when a lock is released.
   */
  classifyExpiry = (entry: ExpiryEntry): ExpiryStatus => {
    const { name, expireAtMs } = entry;
    if (this.locks.isHeld(name)) {
      this.lockedExpiries.push(entry);
      return 'stale';
    }
    const cached = this.lookUp(name);
    if (typeof cached !== 'object') return cached === 'absent' ? 'stale' : 'unknown';
    return nextExpiryOf(cached.record) === expireAtMs ? 'due' : 'stale';
  };

  onLocksReleased(): void {
    if (this.lockedExpiries.length > 0)
      for (const entry of this.lockedExpiries.splice(0)) this.expiry.add(entry);
  }

  /** Loads the records of those keys that are not cached. */
  load(keys: readonly Buffer[]): Promise<void> {
    return this.loadUncached(
      keys.map(toKeyName).filter((name) => this.cachedRecords.get(name)?.lacksValue !== false),
    );
  }

  /** Loads records from the engine. A key that was cached in the meantime is not overwritten. */
  async loadUncached(names: readonly string[], isBlind = false): Promise<void> {
    const headOnly = this.mayOmitValue(isBlind);
    const isCurrent = this.buffer.guard();
    const values = await this.engine.getMany(this.engineKeysOf(names), { headOnly });
    // If a checkpoint completed or the state was replaced during the read, the result may be older than a
    // record that has since been written and evicted.
    if (!isCurrent()) return;
    names.forEach((name, i) => {
      this.cacheLoaded(name, this.lookUp(name), values[i], isBlind, headOnly);
    });
  }

  /** Loads records that `find` has just missed, synchronously and in order. Returns how many the engine had ready. */
  loadNow(names: readonly string[], isBlind = false): number {
    const headOnly = this.mayOmitValue(isBlind);
    let count = 0;
    for (; count < names.length; count++) {
      const name = names[count]!;
      const value = getNow(this.engine, borrowRecordKey(this.stateId, name, this.order.isByRange), {
        headOnly,
      });
      if (value === NOT_READY) break;
      this.cacheLoaded(name, this.cachedRecords.get(name), value, isBlind, headOnly);
    }
    return count;
  }

  /** Tells the engine that `loadNow` is about to be called for a key, unless it is cached or known not to exist. */
  prefetch(name: string, isBlind: boolean): void {
    if (this.cachedRecords.has(name) || this.cachedRecords.isKnownAbsent(name)) return;
    const key = borrowRecordKey(this.stateId, name, this.order.isByRange);
    this.engine.prefetch?.(key, { headOnly: this.mayOmitValue(isBlind) });
  }

  /** A write that replaces or deletes a key needs no value, unless its size must be subtracted from `usage`. */
  private mayOmitValue(isBlind: boolean): boolean {
    return isBlind && this.usage === undefined;
  }

  /** Like `loadUncached`, for pages. Returns the number of bytes added. */
  loadPages(needs: readonly PageId[], removals?: number): Promise<number> {
    return this.pages.load(this.engine, this.stateId, needs, this.buffer.guard(), removals);
  }

  loadPageNow(page: PageId, options?: ReadOptions): boolean {
    return this.pages.loadNow(this.engine, this.stateId, page, options);
  }

  /** Loads the next batch of the expiry index. */
  loadExpiries(): Promise<void> {
    return this.expiry.load(this, this.stateId);
  }

  /** Called once the frozen layer is synced to the engine. Its records and pages are clean from then on. */
  thaw(): void {
    const layer = this.buffer.thaw();
    this.pages.onWritten(layer);
    if (layer.stateId !== this.stateId || !this.isFullyCached || !layer.mayHaveTombstones) return;
    // A tombstone is unnecessary while the cache is complete.
    for (const written of layer.records)
      if (written.record === undefined && this.cachedRecords.get(written.name) === written)
        this.cachedRecords.drop(written);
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
      if (wasRecentlyUsed || this.buffer.isUnwritten(cached.epoch) || pinned.has(cached.name)) continue;
      cachedRecords.drop(cached);
      records++;
      this.scannedSinceEviction = 0;
    }
    this.scannedSinceEviction = 0;
    return { records, pages, hasMore: pages + records >= limit };
  }

  private get unwrittenRecordBytes(): number {
    return this.buffer.active.records.bytes + (this.buffer.frozen?.records.bytes ?? 0);
  }

  private setResident({ expiry, internal }: ResidentState): void {
    this.expiry = expiry;
    this.lockedExpiries = [];
    this.usesExpiry ||= expiry.nextMs !== Number.POSITIVE_INFINITY;
    this.internal = internal;
    this.ownership.load(internal);
    this.locks.reload(internal);
  }

  private resetCensus(isEmptyState: boolean): void {
    this.census = isEmptyState && !this.options.isByRange ? new KeyCensus() : undefined;
  }

  private clearCaches(isEmptyState: boolean): void {
    this.resetCensus(isEmptyState);
    this.cachedRecords.reset(isEmptyState);
    this.scanIndex.clear();
    this.nameSnapshots.clear();
    this.pages.clear();
    this.postings.clear();
  }

  /** Keeps no reference to `loaded`. */
  private cacheLoaded(
    name: string,
    previous: CachedRecord | 'absent' | undefined,
    loaded: Buffer | undefined,
    isBlind: boolean,
    mayBeHead: boolean,
  ): void {
    if (previous === 'absent') return;
    if (previous !== undefined && !(isBlind ? this.lacksSize(previous) : previous.lacksValue)) return;
    // A large value was read only for its size. Deleting many keys must not keep all of theirs in memory.
    const value = isBlind && loaded && loaded.length > TEXT_BYTES_MAX ? withoutStringValue(loaded) : loaded;
    const cached = this.order.createRecord(name, value && decodeCompactRecord(value));
    if (loaded && value) {
      cached.lackingBytes = loaded.length - value.length;
      cached.lacksValue = cached.lackingBytes > 0 || (mayBeHead && isStringHead(value));
    }
    this.cachedRecords.putLoaded(cached, previous);
  }
}

const NO_NAMES: ReadonlySet<string> = new Set();
