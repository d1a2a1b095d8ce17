/**
 * The buffer pool's page fault handler: loads the records and pages that a command is missing, and evicts
 * data to keep the pool within its limit.
 *
 * Command handlers are synchronous. When one needs a *record* (a key and its small value) or a *page* (part
 * of a large value) that is not in memory, it throws a page fault that lists its needs, and is run again
 * after the load. The records of a request's declared keys are loaded before it runs, synchronously if that is
 * fast (`slot/state/pool/inline-reads.ts`). Each slot (shard) has one loader, and all slots of a node share the
 * pool.
 *
 * An *owner* is the read or log entry for which data is loaded. The data is pinned until its owner finishes.
 * Otherwise, owners that together need more than the pool holds would evict each other's records forever. An
 * owner may therefore exceed the pool's limit, and the pool shrinks incrementally afterward.
 *
 * A read may load no more than the reply size limit, and only one read per slot at a time may exceed the
 * slot's share of the pool. A log entry never waits for other owners.
 */

import type { Env } from '../../../runtime/env.js';
import { isCorruption } from '../../../storage/corruption.js';
import { EngineReopened } from '../../../storage/engine/reopening-engine.js';
import { invariant } from '../../../util/assert.js';
import { ChurnMap } from '../../../util/churn-map.js';
import { toKeyName } from '../../model/key-encoding.js';
import { announceLongRead } from '../../model/long-running-commands.js';
import type { PageNeed } from '../../model/txn.js';
import { scanPinName } from '../scan/scan-index.js';
import { type LoadProgress, loadScanRange } from '../scan/scan-index-loader.js';
import type { SlotState } from '../slot-state.js';
import { INLINE_KEYS_MAX } from './inline-reads.js';
import { type PageId, pagePinName } from './page-pool.js';
import type { PoolStats } from './pool-stats.js';
import { RecordLoads } from './record-loads.js';
import type { PoolMember, SharedPool } from './shared-pool.js';

/**
 * Eviction shrinks a slot to this fraction of its memory budget, so that not every load triggers an eviction.
 */
const EVICTION_TARGET_RATIO = 0.9;
/**
 * Number of records or pages that one owner requests at a time. The event loop runs between batches, and a
 * checkpoint that completes in the meantime invalidates only the current batch.
 */
const LOAD_BATCH_SIZE = 256;
const INLINE_LOADS_PER_TRIM = 16;
/** Maximum number of records and pages to evict before yielding the event loop. */
const EVICTIONS_PER_PASS_MAX = 2000;

/** The members of `Slot` that the loader uses. */
export interface LoaderDeps {
  readonly env: Env;
  readonly shared: { readonly stats: PoolStats; readonly pool: SharedPool };
  announceStall(forMs: number): void;
  fatal(error: unknown): void;
}

// biome-ignore lint/suspicious/noConfusingVoidType: A successful load passes on a promise without a value.
type LoadResult = Error | void;

export class Loader {
  private readonly pins = new Pins();
  private readonly loadedBytes = new WeakMap<object, number>();
  /**
   * While pinned data keeps the pool over its limit, eviction is retried only once the pool has grown to this
   * size or the pin count has dropped below `retryEvictionBelowPins`.
   */
  private retryEvictionAtBytes = 0;
  private retryEvictionBelowPins = 0;
  private shrinking = false;
  private inlineLoads = 0;
  private readonly records: RecordLoads;
  private readonly recordsForOverwrite: RecordLoads;
  private readonly pagesInFlight = new ChurnMap<string, Promise<void>>();
  /**
   * The one read that may currently exceed the slot's share of the pool. Other oversized reads wait for it to
   * finish.
   */
  private oversizedOwner: object | undefined;
  private readonly oversizedWaiters: (() => void)[] = [];
  /**
   * The most recently announced long read. A long read blocks the event loop, so the node first announces the
   * stall to its peers, which would otherwise consider it down.
   */
  private longRead: Promise<LoadResult> = Promise.resolve();
  private readonly member: PoolMember;

  constructor(
    private readonly deps: LoaderDeps,
    private readonly state: SlotState,
  ) {
    this.member = deps.shared.pool.join(() => deps.env.defer(() => this.trim()));
    state.cachedRecords.policy = this.member;
    const recordLoads = (forOverwrite: boolean): RecordLoads =>
      new RecordLoads((keys, names) => {
        deps.shared.stats.recordsLoaded += keys.length;
        return state.loadUncached(keys, names, forOverwrite);
      });
    this.records = recordLoads(false);
    this.recordsForOverwrite = recordLoads(true);
  }

  /** Releases the slot's share of the buffer pool. */
  close(): void {
    this.member.leave();
  }

  /**
   * Loads the missing data, and resolves when `owner` may be retried. If the data is corrupt, resolves with
   * that error. Never rejects, because any other failure is fatal.
   */
  load(needs: readonly PageNeed[], progress: LoadProgress, owner: object): Promise<LoadResult> {
    const names = needs.map(pinNameOf);
    this.pins.add(owner, names);
    this.deps.shared.stats.faults++;
    // Evict before the load rather than after it, because the owner needs the loaded data.
    this.trim();
    const [first] = needs;
    const isOneRecord = needs.length === 1 && first!.kind === 'record';
    const loading = isOneRecord
      ? this.loadRecord(first!, names[0]!)
      : this.loadAll(needs, names, progress, owner);
    return loading.catch((error) =>
      isCorruption(error)
        ? this.loadAlone(needs, progress).catch(this.onLoadFailed)
        : this.onLoadFailed(error),
    );
  }

  /**
   * Returns the records that must be loaded before a read with these keys can run, if there are any. It first
   * tries to read them inline. Finding them in advance loads them all at once, and avoids throwing a page
   * fault, which costs more than a small command. If none are missing, the read must run at once, because
   * nothing is pinned.
   */
  missingRecords(keys: readonly Buffer[]): PageNeed[] | undefined {
    const { stats } = this.deps.shared;
    const { recordsLoadedInline } = stats;
    const needs = this.findMissing(keys, false);
    stats.keysFaulted += stats.recordsLoadedInline - recordsLoadedInline;
    if (needs === undefined || needs.length === keys.length) return needs;
    // Unless they are pinned too, transient records are dropped during the load, and each causes another fault.
    for (const key of keys)
      if (this.state.cachedRecords.get(toKeyName(key))?.isTransient) needs.push({ kind: 'record', key });
    return needs;
  }

  /**
   * Like `missingRecords`, for a log entry. An entry may yield the event loop, so its transient records are
   * pinned. `forOverwrite` says that it only replaces or deletes these keys.
   */
  missingRecordsOfEntry(keys: readonly Buffer[], forOverwrite: boolean, owner: object): readonly PageNeed[] {
    return this.findMissing(keys, forOverwrite, owner) ?? [];
  }

  private findMissing(
    keys: readonly Buffer[],
    forOverwrite: boolean,
    owner?: object,
  ): PageNeed[] | undefined {
    let needs: PageNeed[] | undefined;
    let inlineKeys = 0;
    for (const key of keys) {
      const name = toKeyName(key);
      const isAvailable =
        this.isCached(name, forOverwrite) ||
        (needs === undefined && inlineKeys++ < INLINE_KEYS_MAX && this.loadInline(key, name, forOverwrite));
      if (!isAvailable) {
        needs ??= [];
        needs.push({ kind: 'record', key, forOverwrite });
      } else if (owner !== undefined && this.state.cachedRecords.get(name)?.isTransient)
        this.pins.pin(owner, name);
    }
    return needs;
  }

  /**
   * Returns true if the keys are in memory, after reading them inline if necessary. If too many are missing, it
   * reads none: they would be dropped before the request runs, and their second miss would admit them.
   */
  tryLoadAllInline(keys: readonly Buffer[]): boolean {
    if (keys.length <= INLINE_KEYS_MAX) return this.missingRecords(keys) === undefined;
    const uncached = keys.filter((key) => this.state.find(toKeyName(key)) === undefined);
    return uncached.length <= INLINE_KEYS_MAX && this.missingRecords(uncached) === undefined;
  }

  private isCached(name: string, forOverwrite = false): boolean {
    return (forOverwrite ? this.state.findHead(name) : this.state.find(name)) !== undefined;
  }

  private loadRecord(
    { key, forOverwrite }: Extract<PageNeed, { kind: 'record' }>,
    name: string,
  ): Promise<void> {
    return (forOverwrite ? this.recordsForOverwrite : this.records).load(key, name);
  }

  private loadInline(key: Buffer, name: string, forOverwrite: boolean): boolean {
    const { pool, stats } = this.deps.shared;
    const startedMs = pool.inlineReads.begin(this.deps.env);
    if (startedMs === undefined) return false;
    try {
      if (!this.state.loadNow(key, name, forOverwrite)) return false;
    } catch {
      // The asynchronous read runs into the same error, and handles it.
      return false;
    } finally {
      pool.inlineReads.end(this.deps.env, startedMs);
    }
    stats.recordsLoaded++;
    stats.recordsLoadedInline++;
    // The record is not pinned, so nothing may be evicted before the command has run.
    if (++this.inlineLoads % INLINE_LOADS_PER_TRIM === 0) this.deps.env.defer(() => this.trim());
    return true;
  }

  /** Loads are shared between owners, so the corruption that failed one may be in another owner's data. */
  private async loadAlone(needs: readonly PageNeed[], progress: LoadProgress): Promise<void> {
    for (const need of needs) {
      if (need.kind === 'page') await this.state.loadPages([need]);
      if (need.kind === 'record' && !this.isCached(pinNameOf(need), need.forOverwrite))
        await this.state.loadUncached([need.key], [pinNameOf(need)], need.forOverwrite);
      if (need.kind === 'expiries') await this.state.loadExpiries();
      if (need.kind === 'range') await loadScanRange(this.state, need.scanRange, progress);
    }
  }

  /** If the engine was reopened, the next attempt requests the missing data again. */
  private readonly onLoadFailed = (error: unknown): LoadResult => {
    if (isCorruption(error)) return error;
    if (!(error instanceof EngineReopened)) this.deps.fatal(error);
  };

  /**
   * Like `load`, for an owner that can wait. Only one owner that exceeds the slot's share of the pool
   * proceeds at a time.
   */
  loadThrottled(needs: readonly PageNeed[], progress: LoadProgress, owner: object): Promise<LoadResult> {
    const isSmall = this.bytesLoadedFor(owner) <= this.member.shareBytes && !needs.some(isStallAnnouncement);
    return isSmall ? this.load(needs, progress, owner) : this.loadInTurn(needs, progress, owner);
  }

  private async loadInTurn(
    needs: readonly PageNeed[],
    progress: LoadProgress,
    owner: object,
  ): Promise<LoadResult> {
    if (this.bytesLoadedFor(owner) > this.member.shareBytes) {
      while (this.oversizedOwner !== undefined && this.oversizedOwner !== owner) {
        await new Promise<void>((resolve) => this.oversizedWaiters.push(resolve));
      }
      this.oversizedOwner = owner;
    }
    if (!needs.some(isStallAnnouncement)) return this.load(needs, progress, owner);
    // Announce long reads one at a time. Otherwise they would all run back to back, with no other work in
    // between.
    this.longRead = this.longRead.then(() => this.load(needs, progress, owner));
    return this.longRead;
  }

  /** Returns the bytes of pages loaded for this owner so far. */
  bytesLoadedFor(owner: object): number {
    return this.loadedBytes.get(owner) ?? 0;
  }

  /** Unpins the data of an owner that has finished, and evicts whatever exceeds the limit. */
  release(owner: object): void {
    const { stats } = this.deps.shared;
    stats.maxRetries = Math.max(stats.maxRetries, this.pins.loadCountOf(owner));
    const pinCount = this.pins.size;
    this.pins.unpinAll(owner);
    this.state.cachedRecords.onUnpinned(pinCount - this.pins.size);
    if (this.oversizedOwner === owner) {
      this.oversizedOwner = undefined;
      this.oversizedWaiters.shift()?.();
    }
    this.trim();
  }

  trim(): void {
    const { cachedRecords } = this.state;
    if (cachedRecords.hasTransientsToDrop)
      this.deps.shared.stats.recordsEvicted += cachedRecords.dropTransients((name) => this.pins.has(name));
    const { cleanBytes } = this;
    const budgetBytes = this.member.reportUsage(cleanBytes);
    if (cleanBytes <= budgetBytes || this.shrinking) return;
    if (cleanBytes < this.retryEvictionAtBytes && this.pins.size >= this.retryEvictionBelowPins) return;
    this.evict(budgetBytes);
    this.member.reportUsage(this.cleanBytes);
  }

  /** Counts only clean bytes, because dirty records and pages have a separate limit. */
  private get cleanBytes(): number {
    return this.state.poolBytes - this.state.unwrittenPoolBytes;
  }

  private evict(budgetBytes: number): void {
    const { state, pins } = this;
    const { stats } = this.deps.shared;
    const bytes = state.unwrittenPoolBytes + Math.floor(budgetBytes * EVICTION_TARGET_RATIO);
    const { records, pages, hasMore } = state.evict(bytes, pins, EVICTIONS_PER_PASS_MAX);
    stats.recordsEvicted += records;
    stats.pagesEvicted += pages;
    const slackBytes = budgetBytes * (1 - EVICTION_TARGET_RATIO);
    this.retryEvictionAtBytes = this.cleanBytes + slackBytes;
    this.retryEvictionBelowPins = pins.size / 2;
    if (!hasMore) return;
    this.retryEvictionAtBytes = 0;
    this.shrinking = true;
    this.deps.env.defer(() => {
      this.shrinking = false;
      this.trim();
    });
  }

  private async loadAll(
    needs: readonly PageNeed[],
    names: readonly string[],
    progress: LoadProgress,
    owner: object,
  ): Promise<void> {
    const { state } = this;
    for (let from = 0; from < needs.length; from += LOAD_BATCH_SIZE) {
      const loads = new Set<Promise<void>>();
      for (let at = from; at < Math.min(needs.length, from + LOAD_BATCH_SIZE); at++) {
        const need = needs[at]!;
        if (need.kind === 'record' && !this.isCached(names[at]!, need.forOverwrite))
          loads.add(this.loadRecord(need, names[at]!));
      }
      await Promise.all(loads);
    }
    const pages = needs.filter((need) => need.kind === 'page');
    if (pages.length > 0) await this.loadPages(pages, owner);
    for (const need of needs) {
      if (need.kind === 'expiries') await state.loadExpiries();
      if (need.kind === 'range') await loadScanRange(state, need.scanRange, progress);
      if (need.kind !== 'announceStall') continue;
      await announceLongRead(this.deps, need.entries);
      // Allow twice as many entries, because each further announcement restarts the command.
      progress.announcedEntries = 2 * need.entries;
    }
  }

  /** Loads the pages, except those that another owner is already loading. Waits for those loads instead. */
  private async loadPages(pages: readonly PageId[], owner: object): Promise<void> {
    const { pagesInFlight } = this;
    const otherLoads = new Set<Promise<void>>();
    const toLoad = pages.filter((page) => {
      const existingLoad = pagesInFlight.get(pagePinName(page));
      if (existingLoad !== undefined) otherLoads.add(existingLoad);
      return existingLoad === undefined;
    });
    for (const batch of batches(toLoad)) {
      const loading = this.loadPageBatch(batch, owner);
      const names = batch.map(pagePinName);
      for (const name of names) pagesInFlight.set(name, loading);
      try {
        await loading;
      } finally {
        for (const name of names) if (pagesInFlight.get(name) === loading) pagesInFlight.delete(name);
      }
    }
    await Promise.all(otherLoads);
  }

  private async loadPageBatch(batch: readonly PageId[], owner: object): Promise<void> {
    this.deps.shared.stats.pagesLoaded += batch.length;
    const bytes = await this.state.loadPages(batch);
    this.loadedBytes.set(owner, this.bytesLoadedFor(owner) + bytes);
  }
}

/** Returns the name under which the needed data is pinned. Needs that load nothing evictable have `NO_PIN`. */
function pinNameOf(need: PageNeed): string {
  if (need.kind === 'record') return toKeyName(need.key);
  if (need.kind === 'page') return pagePinName(need);
  return need.kind === 'range' ? scanPinName(need.scanRange) : NO_PIN;
}

/** Returns a string that is equal for two page faults if they need the same data. */
export function signatureOfNeeds(needs: readonly PageNeed[]): string {
  return JSON.stringify(
    needs.map((need) => [pinNameOf(need), need.kind === 'record' && need.forOverwrite === true]),
  );
}

/** No key, page or scan range has this name. */
const NO_PIN = '\u{1ff}';

function isStallAnnouncement({ kind }: PageNeed): boolean {
  return kind === 'announceStall';
}

function* batches<Item>(items: readonly Item[]): Iterable<readonly Item[]> {
  for (let at = 0; at < items.length; at += LOAD_BATCH_SIZE) yield items.slice(at, at + LOAD_BATCH_SIZE);
}

interface OwnerPins {
  /** A name occurs once for each time that the owner has pinned it. */
  readonly names: string[];
  loads: number;
}

/**
 * Tracks the records, pages and scan index blocks that must stay in memory because an owner that is waiting
 * for a load will need them again.
 *
 * Pins last until the owner finishes. It restarts after each load, so two owners that together need more than
 * the pool holds would otherwise evict each other's keys forever. The pinned data is limited by the number of
 * requests that a slot accepts and, for a read, by the reply size limit.
 */
class Pins {
  private readonly byOwner = new ChurnMap<object, OwnerPins>();
  /** Number of pins on each name. */
  private readonly pinCounts = new ChurnMap<string, number>();

  /** Number of distinct pinned names. */
  get size(): number {
    return this.pinCounts.size;
  }

  has(name: string): boolean {
    return this.pinCounts.has(name);
  }

  /** Pins the needed data for an owner, which is identified by object identity. */
  add(owner: object, names: readonly string[]): void {
    const pinned = this.pinsOf(owner);
    pinned.loads++;
    for (const name of names) if (name !== NO_PIN) this.addPin(pinned, name);
  }

  /** Pins data that is already in memory. */
  pin(owner: object, name: string): void {
    this.addPin(this.pinsOf(owner), name);
  }

  private addPin({ names }: OwnerPins, name: string): void {
    names.push(name);
    this.pinCounts.set(name, (this.pinCounts.get(name) ?? 0) + 1);
  }

  private pinsOf(owner: object): OwnerPins {
    let pinned = this.byOwner.get(owner);
    if (pinned === undefined) {
      pinned = { names: [], loads: 0 };
      this.byOwner.set(owner, pinned);
    }
    return pinned;
  }

  /** Returns the number of loads that the owner has requested. */
  loadCountOf(owner: object): number {
    return this.byOwner.get(owner)?.loads ?? 0;
  }

  unpinAll(owner: object): void {
    for (const name of this.byOwner.get(owner)?.names ?? []) {
      const remaining = (this.pinCounts.get(name) ?? 0) - 1;
      if (remaining < 0) invariant(false, 'buffer pool entry was unpinned twice', { name });
      if (remaining === 0) this.pinCounts.delete(name);
      else this.pinCounts.set(name, remaining);
    }
    this.byOwner.delete(owner);
  }
}
