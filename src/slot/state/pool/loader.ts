/**
 * The buffer pool's page fault handler: loads the records and pages that a command is missing, and evicts
 * data to keep the pool within its limit.
 *
 * Command handlers are synchronous. When one needs a *record* (a key and its small value) or a *page* (part
 * of a large value) that is not in memory, it throws a page fault that lists its needs, and is run again
 * after the load. The records of a request's declared keys are loaded before it runs, synchronously if that is
 * fast (`slot/state/pool/inline-reads.ts`). Pages are also read synchronously if a restart would discard much
 * work (`slot/state/pool/restarts.ts`). Each slot (shard) has one loader, and all slots of a node share the pool.
 *
 * An *owner* is the read or log entry for which data is loaded. The data is pinned until its owner finishes.
 * Otherwise, owners that together need more than the pool holds would evict each other's records forever. An
 * owner may therefore exceed the pool's limit, and the pool shrinks incrementally afterward.
 *
 * A read may load no more than the reply size limit, and only one read per slot at a time may exceed the
 * slot's share of the pool. A log entry never waits for other owners, and streams the pages that do not fit.
 */

import { type Env, isLoopBudgetSpent } from '../../../runtime/env.js';
import { isCorruption } from '../../../storage/corruption.js';
import { EngineReopened } from '../../../storage/engine/reopening-engine.js';
import { ChurnMap } from '../../../util/churn-map.js';
import { sumOf } from '../../../util/lists.js';
import { fromKeyName, toKeyName } from '../../model/key-encoding.js';
import { announceAndWait, stallMsOfRead } from '../../model/long-running-commands.js';
import type { PageNeed } from '../../model/txn.js';
import { type LoadProgress, loadScanRange, type ReadonlyLoadProgress } from '../scan/scan-index-loader.js';
import type { SlotState } from '../slot-state.js';
import { bufferBytes } from './cached-record.js';
import { EXPECTED_KEY_BYTES_MAX, ExpectedReads } from './expected-reads.js';
import { FilterBuilder } from './filter-builder.js';
import { INLINE_KEYS_MAX, INLINE_PAGES_MAX } from './inline-reads.js';
import { PageMap } from './page-map.js';
import type { PageId } from './page-pool.js';
import { Pins, pinNameOf } from './pins.js';
import type { PoolStats } from './pool-stats.js';
import { RecordLoads } from './record-loads.js';
import { type InlinePageLoader, mayLoadMuch, READ_AHEAD_BYTES_MAX, type Restarts } from './restarts.js';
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
/** While pinned data keeps the pool over its limit, reads that have loaded more than this take turns. */
const SMALL_READ_BYTES = 256 * 1024;
/** The first batch of pages is smaller, because their size is not known yet. */
const FIRST_PAGE_BATCH_SIZE = 32;
/** Later batches are limited to about this size. A command that streams keeps as much, and has pinned more. */
const PAGE_BATCH_BYTES = 2 * 1024 * 1024;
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

/** What an attempt was missing. */
interface Fault {
  readonly needs: readonly PageNeed[];
  readonly progress: LoadProgress;
  readonly owner: object;
  readonly pagesAhead: readonly PageId[];
  /** `PagePool.removals` at the time of the attempt. */
  readonly removals: number;
}

export class Loader implements InlinePageLoader {
  private readonly expectedReads = new ExpectedReads();
  private readonly pins = new Pins();
  /** The command of each owner that has pinned pages. */
  private readonly commands = new ChurnMap<object, Restarts>();
  /** The owners that can wait for their turn. */
  private readonly throttled = new WeakSet<object>();
  private readonly streamed = { pages: [] as PageId[], bytes: 0 };
  /**
   * While pinned data keeps the pool over its limit, eviction is retried only once the pool has grown to this
   * size or the pin count has dropped below `retryEvictionBelowPins`.
   */
  private retryEvictionAtBytes = 0;
  private retryEvictionBelowPins = 0;
  private shrinking = false;
  private isClosed = false;
  private inlineLoads = 0;
  /** True if a considerable share of the keys of the latest log entry had to be read. */
  private hasEntryMissed = false;
  private isTrimDeferred = false;
  private readonly records: RecordLoads;
  private readonly recordHeads: RecordLoads;
  private readonly pagesInFlight = new PageMap<Promise<number>>();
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
  private longRead: Promise<void> = Promise.resolve();
  private readonly member: PoolMember;
  private readonly filterBuilder: FilterBuilder;

  constructor(
    private readonly deps: LoaderDeps,
    private readonly state: SlotState,
  ) {
    this.member = deps.shared.pool.join(() => deps.env.defer(() => this.trim()));
    state.cachedRecords.policy = this.member;
    state.inlineLoader = this;
    this.filterBuilder = new FilterBuilder(deps.env, state);
    const recordLoads = (headOnly: boolean): RecordLoads =>
      new RecordLoads(deps.env, async (names) => {
        deps.shared.stats.recordsLoaded += names.length;
        await state.loadUncached(names, headOnly);
        this.trimLater(names.length);
      });
    this.records = recordLoads(false);
    this.recordHeads = recordLoads(true);
  }

  /** Releases the slot's share of the buffer pool. */
  close(): void {
    this.isClosed = true;
    for (const [owner] of [...this.commands]) this.unpinPages(owner);
    this.filterBuilder.close();
    this.state.postings.clear();
    this.state.cachedRecords.setFilter(undefined);
    this.member.leave();
  }

  /**
   * Loads the missing data, and resolves when `owner` may be retried. If the data is corrupt, resolves with
   * that error. Never rejects, because any other failure is fatal.
   */
  load(needs: readonly PageNeed[], progress: LoadProgress, owner: object): Promise<LoadResult> {
    const { restarts } = progress;
    if (this.commands.get(owner) !== restarts) this.unpinPages(owner);
    if (restarts !== undefined) {
      this.commands.set(owner, restarts);
      restarts.readBytesMax = progress.readBytesMax;
    }
    const pagesAhead = restarts?.onFault(this.state, needs, this.deps.env.loopIterationMs()) ?? [];
    const fault = { needs, progress, owner, pagesAhead, removals: this.state.pages.removals };
    const names = needs.map(pinNameOf);
    this.pins.add(owner, names);
    this.deps.shared.stats.faults++;
    // Evict before the load rather than after it, because the owner needs the loaded data.
    this.trim();
    const [first] = needs;
    const isOneRecord = needs.length === 1 && first!.kind === 'record' && !restarts?.stallMs;
    const loading = isOneRecord ? this.loadRecord(first!, names[0]!) : this.loadAll(fault, names);
    return loading.catch((error) =>
      isCorruption(error) ? this.loadAlone(fault).catch(this.onLoadFailed) : this.onLoadFailed(error),
    );
  }

  /** Called before each attempt, to time it. */
  onAttempt({ restarts }: ReadonlyLoadProgress): void {
    restarts?.onAttempt(this.deps.env.loopIterationMs());
  }

  /**
   * Returns the records that must be loaded before a read with these keys can run, if there are any. It first
   * tries to read them inline. Finding them in advance loads them all at once, and avoids throwing a page
   * fault, which costs more than a small command. If none are missing, the read must run at once, because
   * nothing is pinned.
   */
  missingRecords(keys: readonly Buffer[], headOnly = false): PageNeed[] | undefined {
    const { stats } = this.deps.shared;
    const { recordsLoadedInline } = stats;
    this.expectedReads.onRead();
    const needs = this.findMissing(keys, headOnly);
    stats.keysFaulted += stats.recordsLoadedInline - recordsLoadedInline;
    if (needs === undefined || needs.length === keys.length) return needs;
    for (const key of keys) if (this.needsPin(toKeyName(key))) needs.push({ kind: 'record', key, headOnly });
    return needs;
  }

  /** Notes that a read of the key's value is about to run. */
  expectRead(key: Buffer): void {
    const name = this.expectedReads.add(key);
    if (name !== undefined && this.deps.shared.pool.inlineReads.wasAllowed) this.state.prefetch(name, false);
  }

  /**
   * Like `expectRead`, for a read that can be postponed. If its record must come from the disk, this starts the load. Waiting
   * for the result costs half as much as a page fault.
   */
  prepareRead(key: Buffer): Promise<void> | undefined {
    const { env, shared } = this.deps;
    const { inlineReads } = shared.pool;
    if (inlineReads.wasAllowed || inlineReads.begin(env) !== undefined) return void this.expectRead(key);
    if (key.length > EXPECTED_KEY_BYTES_MAX) return undefined;
    const name = toKeyName(key);
    if (this.isCached(name)) return undefined;
    shared.stats.keysFaulted++;
    return this.records.loadAhead(name);
  }

  /** True if it is worth calling `expectWrite`. In a bulk load it is not, because no key needs to be read. */
  get expectsWrites(): boolean {
    return this.hasEntryMissed && this.deps.shared.pool.inlineReads.wasAllowed;
  }

  /** Notes that a log entry with this key has been proposed. */
  expectWrite(key: Buffer, isBlind: boolean): void {
    this.state.prefetch(toKeyName(key), isBlind);
  }

  /** Returns true if the record is cached, but may be dropped at the next opportunity and cause another fault. */
  private needsPin(name: string): boolean {
    const cached = this.state.cachedRecords.get(name);
    return cached !== undefined && (cached.isTransient || !cached.wasRecentlyUsed);
  }

  /**
   * Like `missingRecords`, for a log entry. An entry may yield the event loop, so its transient records are
   * pinned. `headOnly` says that it does not need their values.
   */
  missingRecordsOfEntry(keys: readonly Buffer[], headOnly: boolean, owner: object): readonly PageNeed[] {
    return this.findMissing(keys, headOnly, owner) ?? [];
  }

  private findMissing(keys: readonly Buffer[], headOnly: boolean, owner?: object): PageNeed[] | undefined {
    let missing: string[] | undefined;
    const mayBeBulkLoad = owner !== undefined && !this.hasEntryMissed && keys.length > INLINE_KEYS_MAX;
    for (const key of mayBeBulkLoad ? this.state.cachedRecords.withoutAbsent(keys) : keys) {
      const name = toKeyName(key);
      if (this.isCached(name, headOnly)) this.pinIfNeeded(owner, name);
      else if (missing === undefined) missing = [name];
      else missing.push(name);
    }
    if (owner !== undefined && keys.length > 0)
      this.hasEntryMissed = 8 * (missing?.length ?? 0) > keys.length;
    if (missing === undefined) return undefined;
    const names = missing.length === 1 ? missing : [...new Set(missing)];
    const loaded = this.loadInline(names, headOnly, owner === undefined && !headOnly);
    for (let at = 0; at < loaded; at++) this.pinIfNeeded(owner, names[at]!);
    if (loaded === names.length) return undefined;
    return names.slice(loaded).map((name) => ({ kind: 'record', key: fromKeyName(name), headOnly }));
  }

  private pinIfNeeded(owner: object | undefined, name: string): void {
    if (owner !== undefined && this.needsPin(name)) this.pins.pin(owner, name);
  }

  /**
   * Returns true if the keys are in memory, after reading them inline if necessary. If too many are missing, it
   * reads none: they would be dropped before the request runs, and their second miss would admit them.
   */
  tryLoadAllInline(keys: readonly Buffer[], headOnly = false): boolean {
    if (keys.length <= INLINE_KEYS_MAX) return this.missingRecords(keys, headOnly) === undefined;
    const uncached = keys.filter((key) => !this.isCached(toKeyName(key), headOnly));
    return uncached.length <= INLINE_KEYS_MAX && this.missingRecords(uncached, headOnly) === undefined;
  }

  private isCached(name: string, headOnly = false): boolean {
    return (headOnly ? this.state.findHead(name) : this.state.find(name)) !== undefined;
  }

  private loadRecord({ headOnly }: Extract<PageNeed, { kind: 'record' }>, name: string): Promise<void> {
    return (headOnly ? this.recordHeads : this.records).load(name);
  }

  private beginInlineRead(): number | undefined {
    const { env, shared } = this.deps;
    const { inlineReads } = shared.pool;
    return inlineReads.isEnabled && !isLoopBudgetSpent(env) ? inlineReads.begin(env) : undefined;
  }

  /** Loads the records in order, for as long as inline reads are allowed, and returns their number. */
  private loadInline(names: readonly string[], headOnly: boolean, addsExpected: boolean): number {
    const { inlineReads } = this.deps.shared.pool;
    const count = Math.min(names.length, INLINE_KEYS_MAX);
    let loaded = 0;
    while (loaded < count) {
      const startedMs = this.beginInlineRead();
      if (startedMs === undefined) break;
      const batch = names.slice(loaded, Math.min(count, loaded + inlineReads.batchRows));
      if (addsExpected) this.expectedReads.fill(batch, inlineReads.batchRows, (name) => !this.isCached(name));
      const ready = this.loadRecordsNow(batch, headOnly);
      inlineReads.end(this.deps.env, startedMs, batch.length);
      loaded += ready;
      if (ready < batch.length) break;
    }
    return Math.min(loaded, count);
  }

  loadRecordInline(name: string, restarts: Restarts): void {
    const { env, shared } = this.deps;
    const startedMs = env.loopIterationMs();
    if (!shared.pool.inlineReads.isEnabled || !this.isRunning(restarts) || !restarts.hasTime(startedMs))
      return;
    if (this.loadRecordsNow([name], false) > 0) this.pins.pin(restarts.owner, name);
    restarts.readMs += env.loopIterationMs() - startedMs;
  }

  private loadRecordsNow(names: readonly string[], headOnly: boolean): number {
    let count = 0;
    try {
      count = this.state.loadNow(names, headOnly);
    } catch {
      // The asynchronous read runs into the same error, and handles it.
    }
    const { stats } = this.deps.shared;
    stats.recordsLoaded += count;
    stats.recordsLoadedInline += count;
    this.trimLater(count);
    return count;
  }

  /** Data that was read inline may be unpinned, so nothing may be evicted before the command has run. */
  trimLater(loads = 1): void {
    this.inlineLoads += loads;
    if (this.isTrimDeferred || this.inlineLoads < INLINE_LOADS_PER_TRIM) return;
    this.inlineLoads = 0;
    this.isTrimDeferred = true;
    this.deps.env.defer(() => {
      this.isTrimDeferred = false;
      this.trim();
    });
  }

  loadPagesInline(pages: readonly PageId[], misses: number, restarts: Restarts | undefined): number {
    if (restarts?.isStreaming) return Number(this.streamPage(pages[0]!));
    const { env, shared } = this.deps;
    const { inlineReads } = shared.pool;
    const isPreferred = inlineReads.isEnabled && restarts?.prefersInline(pages.length) === true;
    if (!isPreferred && misses > INLINE_PAGES_MAX) return 0;
    const tryLoad = (page: PageId): boolean => {
      const startedMs = isPreferred ? env.loopIterationMs() : this.beginInlineRead();
      if (startedMs === undefined || (isPreferred && !restarts.hasTime(startedMs))) return false;
      const isLoaded = this.loadPageInline(page, restarts);
      if (isPreferred) restarts.readMs += env.loopIterationMs() - startedMs;
      else inlineReads.end(env, startedMs);
      return isLoaded;
    };
    let loaded = 0;
    while (loaded < pages.length && tryLoad(pages[loaded]!)) loaded++;
    return loaded;
  }

  private loadPageInline(page: PageId, restarts: Restarts | undefined): boolean {
    if (restarts !== undefined && !(this.mayPin(restarts) && this.tryTakeTurn(restarts))) return false;
    const { bytes } = this.state.pages;
    if (!this.state.loadPageNow(page)) return false;
    this.deps.shared.stats.pagesLoaded++;
    this.trimLater();
    if (restarts === undefined) return true;
    this.pinPage(restarts, page);
    this.addLoadedBytes(restarts, this.state.pages.bytes - bytes);
    return true;
  }

  /** Evicting during an attempt is safe here, because the command reads any missing page again. */
  private streamPage(page: PageId): boolean {
    const { state, streamed } = this;
    if (streamed.bytes > PAGE_BATCH_BYTES) {
      for (const earlier of streamed.pages.splice(0)) state.pages.discard(earlier, this.pins);
      streamed.bytes = 0;
    }
    const { bytes } = state.pages;
    if (!state.loadPageNow(page, { mayBeSlow: true })) return false;
    this.deps.shared.stats.pagesLoaded++;
    streamed.pages.push(page);
    streamed.bytes += state.pages.bytes - bytes;
    return true;
  }

  private mustStream({ readBytesMax, bytesLoaded }: Restarts): boolean {
    const { pool } = this.deps.shared;
    const isLargeWrite = readBytesMax === undefined && bytesLoaded > PAGE_BATCH_BYTES;
    return isLargeWrite && pool.isFullyPinned && pool.inlineReads.isEnabled;
  }

  /** An owner may be released during a load, for example if it times out. */
  private isRunning(restarts: Restarts): boolean {
    return this.commands.get(restarts.owner) === restarts;
  }

  private mayPin(restarts: Restarts): boolean {
    // A command that streams faults only for a page that cannot be read inline.
    const hasRoom = restarts.isStreaming || !this.mustStream(restarts);
    return hasRoom && !restarts.isOverLimit && this.isRunning(restarts);
  }

  private pinPage(restarts: Restarts, page: PageId): void {
    restarts.pinnedPages.push(page);
    this.pins.pinPage(page);
  }

  private addLoadedBytes(restarts: Restarts, bytes: number): void {
    if (!this.isRunning(restarts)) return;
    restarts.bytesLoaded += bytes;
    this.deps.shared.pool.pinnedBytes += bytes;
  }

  private unpinPages(owner: object): void {
    const restarts = this.commands.get(owner);
    if (restarts === undefined) return;
    this.addLoadedBytes(restarts, -restarts.bytesLoaded);
    for (const page of restarts.pinnedPages.splice(0)) this.pins.unpinPage(page);
    this.commands.delete(owner);
  }

  /** Loads are shared between owners, so the corruption that failed one may be in another owner's data. */
  private async loadAlone({ needs, progress, removals }: Fault): Promise<void> {
    for (const need of needs) {
      if (need.kind === 'page') await this.state.loadPages([need], removals);
      if (need.kind === 'record' && !this.isCached(pinNameOf(need), need.headOnly))
        await this.state.loadUncached([pinNameOf(need)], need.headOnly);
      if (need.kind === 'expiries') await this.state.loadExpiries();
      if (need.kind === 'range') await loadScanRange(this.state, need.scanRange, progress);
    }
  }

  /** If the engine was reopened, the next attempt requests the missing data again. */
  private readonly onLoadFailed = (error: unknown): LoadResult => {
    if (isCorruption(error)) return error;
    if (!(error instanceof EngineReopened || this.isClosed)) this.deps.fatal(error);
  };

  /**
   * Like `load`, for an owner that can wait. Only one owner that exceeds the slot's share of the pool
   * proceeds at a time. The load stops early once the owner has loaded more than `bytesMax`.
   */
  loadThrottled(
    needs: readonly PageNeed[],
    progress: LoadProgress,
    owner: object,
    bytesMax = Number.POSITIVE_INFINITY,
  ): Promise<LoadResult> {
    if (mayLoadMuch(needs)) this.throttled.add(owner);
    progress.readBytesMax = bytesMax;
    return this.load(needs, progress, owner);
  }

  /** Returns false if the owner must wait for an oversized read before it loads more pages. */
  private tryTakeTurn({ owner, bytesLoaded, readBytesMax }: Restarts, bytesAhead = 0): boolean {
    if (!this.throttled.has(owner)) return true;
    const { shareBytes } = this.member;
    // A query has no read limit. It loads one batch at a time, and would time out if each waited for a turn.
    const mustShare = this.deps.env.memory.pool.isOverLimit && Number.isFinite(readBytesMax);
    if (bytesLoaded + bytesAhead <= (mustShare ? Math.min(SMALL_READ_BYTES, shareBytes) : shareBytes))
      return true;
    this.oversizedOwner ??= owner;
    return this.oversizedOwner === owner;
  }

  /** Unpins the data of an owner that has finished, and evicts whatever exceeds the limit. */
  release(owner: object): void {
    const { stats } = this.deps.shared;
    stats.maxRetries = Math.max(stats.maxRetries, this.pins.loadCountOf(owner));
    this.unpinPages(owner);
    const pinCount = this.pins.size;
    this.pins.unpinAll(owner);
    this.state.cachedRecords.onUnpinned(pinCount - this.pins.size);
    if (this.oversizedOwner === owner) {
      this.oversizedOwner = undefined;
      for (const wake of this.oversizedWaiters.splice(0)) wake();
    }
    this.trim();
  }

  trim(): void {
    const { cachedRecords } = this.state;
    this.filterBuilder.startIfDue();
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
    // A pass visits all pinned data, so the distance between passes must grow with it.
    const slackBytes = Math.max(budgetBytes, this.cleanBytes) * (1 - EVICTION_TARGET_RATIO);
    this.retryEvictionAtBytes = hasMore || this.cleanBytes <= budgetBytes ? 0 : this.cleanBytes + slackBytes;
    this.retryEvictionBelowPins = pins.size / 2;
    if (!hasMore) return;
    this.shrinking = true;
    this.deps.env.defer(() => {
      this.shrinking = false;
      this.trim();
    });
  }

  private async loadAll(fault: Fault, names: readonly string[]): Promise<void> {
    const { needs, progress, owner } = fault;
    const { restarts } = progress;
    const { state } = this;
    await this.loadRecords(fault, names);
    if (restarts !== undefined) {
      await this.loadPages(fault, restarts);
      await this.readAhead(fault, restarts);
      restarts.isStreaming ||= this.mustStream(restarts);
    }
    for (const need of needs) {
      if (need.kind === 'expiries') await state.loadExpiries();
      if (need.kind === 'range') await loadScanRange(state, need.scanRange, progress);
      // Allow twice as many entries, because each further announcement restarts the command.
      if (need.kind === 'announceStall') progress.announcedEntries = 2 * need.entries;
    }
    // An announcement for an earlier attempt may have run out during the load.
    const stallMs = stallMsOfRead(progress.announcedEntries / 2) + (restarts?.stallMs ?? 0);
    if (stallMs === 0) return;
    if (!this.throttled.has(owner)) return announceAndWait(this.deps, stallMs);
    // Announce long reads one at a time. Otherwise they would all run back to back, with no other work in
    // between.
    this.longRead = this.longRead.then(() => announceAndWait(this.deps, stallMs));
    await this.longRead;
  }

  /** A read is charged for large strings as it is for pages. All other records are small. */
  private async loadRecords({ needs, progress }: Fault, names: readonly string[]): Promise<void> {
    const read = Number.isFinite(progress.readBytesMax) ? progress.restarts : undefined;
    for (let at = 0, size = read ? FIRST_PAGE_BATCH_SIZE : LOAD_BATCH_SIZE; at < needs.length;) {
      if (read) await this.takeTurn(read);
      if (read && !this.mayPin(read)) return;
      const loads = new Set<Promise<void>>();
      const loaded: string[] = [];
      for (; at < needs.length && loaded.length < size; at++) {
        const need = needs[at]!;
        if (need.kind !== 'record' || this.isCached(names[at]!, need.headOnly)) continue;
        loads.add(this.loadRecord(need, names[at]!));
        loaded.push(names[at]!);
      }
      await Promise.all(loads);
      const bytes = read
        ? sumOf(loaded, (name) => bufferBytes(this.state.cachedRecords.get(name)?.record))
        : 0;
      if (read && bytes > 0) {
        this.addLoadedBytes(read, bytes);
        // The reply may be tiny, so strings fail a read only if the node has no room for them.
        const roomBytes = Math.max(0, this.deps.env.memory.root.limitBytes - read.readBytesMax!);
        read.exemptBytes = Math.min(read.exemptBytes + bytes, roomBytes);
        this.member.reportUsage(this.cleanBytes);
      }
      size = nextBatchSize(size, bytes);
    }
  }

  private async takeTurn(restarts: Restarts): Promise<void> {
    while (this.isRunning(restarts) && !this.tryTakeTurn(restarts))
      await new Promise<void>((wake) => this.oversizedWaiters.push(wake));
  }

  /** Loads the pages, except those that another owner is already loading. Waits for those loads instead. */
  private async loadPages({ needs, removals }: Fault, restarts: Restarts): Promise<void> {
    const pages = needs.filter((need) => need.kind === 'page');
    for (let from = 0, size = FIRST_PAGE_BATCH_SIZE; from < pages.length;) {
      await this.takeTurn(restarts);
      if (!this.mayPin(restarts)) return;
      const otherLoads = new Set<Promise<number>>();
      const batch: PageId[] = [];
      for (const page of pages.slice(from, from + size)) {
        this.pinPage(restarts, page);
        const otherLoad = this.pagesInFlight.get(page);
        if (otherLoad !== undefined) otherLoads.add(otherLoad);
        else if (!this.state.pages.has(page)) batch.push(page);
      }
      const bytes = batch.length === 0 ? 0 : await this.loadPageBatch(batch, removals);
      this.addLoadedBytes(restarts, bytes);
      await Promise.all(otherLoads);
      from += size;
      size = nextBatchSize(size, bytes);
    }
  }

  private async loadPageBatch(batch: readonly PageId[], removals: number): Promise<number> {
    this.deps.shared.stats.pagesLoaded += batch.length;
    const loading = this.state.loadPages(batch, removals);
    for (const page of batch) this.pagesInFlight.set(page, loading);
    try {
      return await loading;
    } finally {
      for (const page of batch) this.pagesInFlight.delete(page);
      this.member.reportUsage(this.cleanBytes);
    }
  }

  /** The owner has not asked for these pages, so neither their size nor their corruption makes it fail. */
  private async readAhead({ pagesAhead, removals }: Fault, restarts: Restarts): Promise<void> {
    for (let at = 0; at < pagesAhead.length; at += FIRST_PAGE_BATCH_SIZE) {
      if (restarts.bytesAhead >= READ_AHEAD_BYTES_MAX || !this.mayPin(restarts)) return;
      if (!this.tryTakeTurn(restarts, restarts.bytesAhead)) return;
      const batch = pagesAhead.slice(at, at + FIRST_PAGE_BATCH_SIZE);
      for (const page of batch) this.pinPage(restarts, page);
      this.deps.shared.stats.pagesLoaded += batch.length;
      try {
        restarts.bytesAhead += await this.state.loadPages(batch, removals);
      } catch (error) {
        if (!isCorruption(error)) throw error;
      }
    }
  }
}

function nextBatchSize(size: number, loadedBytes: number): number {
  return Math.min(4 * size, LOAD_BATCH_SIZE, Math.ceil((size * PAGE_BATCH_BYTES) / loadedBytes));
}
