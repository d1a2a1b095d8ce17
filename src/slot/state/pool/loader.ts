/**
 * The buffer pool's page fault handler: loads the records and pages that a command is missing, and evicts
 * data to keep the pool within its limit.
 *
 * Command handlers are synchronous. When one needs a *record* (a key and its small value) or a *page* (part
 * of a large value) that is not in memory, it throws a page fault that lists its needs, and is run again
 * after the load. Each slot (shard) has one loader, and all slots of a node share the pool.
 *
 * An *owner* is the read or log entry for which data is loaded. The data is pinned until its owner finishes.
 * Otherwise, owners that together need more than the pool holds would evict each other's records forever. An
 * owner may therefore exceed the pool's limit, and the pool shrinks incrementally afterward.
 *
 * A read may load no more than the reply size limit, and only one read per slot at a time may exceed the
 * slot's share of the pool. A log entry never waits for other owners.
 */

import type { Env } from '../../../runtime/env.js';
import type { Engine } from '../../../storage/engine/engine.js';
import { EngineReopened } from '../../../storage/engine/reopening-engine.js';
import { invariant } from '../../../util/assert.js';
import { ChurnMap } from '../../../util/churn-map.js';
import { toKeyName } from '../../model/key-encoding.js';
import { announceLongRead } from '../../model/long-running-commands.js';
import type { PageNeed } from '../../model/txn.js';
import { scanPinName } from '../scan/scan-index.js';
import { type LoadProgress, loadScanRange } from '../scan/scan-index-loader.js';
import type { SlotState } from '../slot-state.js';
import { pagePinName } from './page-pool.js';
import type { PoolStats } from './pool-stats.js';
import type { PoolMember, SharedPool } from './shared-pool.js';

/**
 * Eviction shrinks a slot to this fraction of its memory budget, so that not every load triggers an eviction.
 */
const EVICTION_TARGET_RATIO = 0.9;
/**
 * Number of records or pages to read from the engine at a time. The event loop runs between batches, and a
 * checkpoint that completes in the meantime invalidates only the current batch.
 */
const LOAD_BATCH_SIZE = 256;
/** Maximum number of records and pages to evict before yielding the event loop. */
const EVICTIONS_PER_PASS_MAX = 2000;

/** The members of `Slot` that the loader uses. */
export interface LoaderDeps {
  readonly env: Env;
  readonly disks: { readonly engine: Engine };
  readonly shared: { readonly stats: PoolStats; readonly pool: SharedPool };
  announceStall(forMs: number): void;
  fatal(error: unknown): void;
}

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
  private readonly inFlight = new ChurnMap<string, Promise<void>>();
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
  private longRead = Promise.resolve();
  private readonly member: PoolMember;

  constructor(
    private readonly deps: LoaderDeps,
    private readonly state: SlotState,
  ) {
    this.member = deps.shared.pool.join(() => deps.env.defer(() => this.trim()));
  }

  /** Releases the slot's share of the buffer pool. */
  close(): void {
    this.member.leave();
  }

  /**
   * Loads the missing data, and resolves when `owner` may be retried. Never rejects, because an engine read
   * failure is fatal.
   */
  async load(needs: readonly PageNeed[], progress: LoadProgress, owner: object): Promise<void> {
    this.pins.add(owner, needs);
    this.deps.shared.stats.faults++;
    // Evict before the load rather than after it, because the owner needs the loaded data.
    this.trim();
    try {
      await this.loadAll(needs, progress, owner);
    } catch (error) {
      // If the engine was reopened, the next attempt requests the missing data again.
      if (!(error instanceof EngineReopened)) this.deps.fatal(error);
    }
  }

  /**
   * Like `load`, for an owner that can wait. Only one owner that exceeds the slot's share of the pool
   * proceeds at a time.
   */
  async loadThrottled(needs: readonly PageNeed[], progress: LoadProgress, owner: object): Promise<void> {
    if (this.bytesLoadedFor(owner) > this.member.shareBytes) {
      while (this.oversizedOwner !== undefined && this.oversizedOwner !== owner) {
        await new Promise<void>((resolve) => this.oversizedWaiters.push(resolve));
      }
      this.oversizedOwner = owner;
    }
    if (!needs.some(({ kind }) => kind === 'announceStall')) return this.load(needs, progress, owner);
    // Announce long reads one at a time. Otherwise they would all run back to back, with no other work in
    // between.
    this.longRead = this.longRead.then(() => this.load(needs, progress, owner));
    await this.longRead;
  }

  /** Returns the bytes of pages loaded for this owner so far. */
  bytesLoadedFor(owner: object): number {
    return this.loadedBytes.get(owner) ?? 0;
  }

  /** Unpins the data of an owner that has finished, and evicts whatever exceeds the limit. */
  release(owner: object): void {
    const { stats } = this.deps.shared;
    stats.maxRetries = Math.max(stats.maxRetries, this.pins.loadCountOf(owner));
    this.pins.unpinAll(owner);
    if (this.oversizedOwner === owner) {
      this.oversizedOwner = undefined;
      this.oversizedWaiters.shift()?.();
    }
    this.trim();
  }

  trim(): void {
    const { cleanBytes } = this;
    const budgetBytes = this.member.reportUsage(cleanBytes);
    if (cleanBytes <= budgetBytes || this.shrinking) return;
    if (cleanBytes < this.retryEvictionAtBytes && this.pins.size >= this.retryEvictionBelowPins) return;
    this.evict(budgetBytes);
    this.member.reportUsage(this.cleanBytes);
  }

  /** Counts only clean bytes, because dirty records and pages have a separate limit. */
  private get cleanBytes(): number {
    return this.state.poolBytes - this.state.dirtyBytes;
  }

  private evict(budgetBytes: number): void {
    const { state, pins } = this;
    const { stats } = this.deps.shared;
    const bytes = state.dirtyBytes + Math.floor(budgetBytes * EVICTION_TARGET_RATIO);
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

  private async loadAll(needs: readonly PageNeed[], progress: LoadProgress, owner: object): Promise<void> {
    const { state } = this;
    const { stats } = this.deps.shared;
    const { engine } = this.deps.disks;
    const keys = needs.flatMap((need) => (need.kind === 'record' ? [need.key] : []));
    const pages = needs.flatMap((need) => (need.kind === 'page' ? [need] : []));
    await this.loadDeduplicated(keys, toKeyName, (batch) => {
      stats.recordsLoaded += batch.length;
      return state.load(batch);
    });
    await this.loadDeduplicated(pages, pagePinName, async (batch) => {
      stats.pagesLoaded += batch.length;
      this.loadedBytes.set(owner, this.bytesLoadedFor(owner) + (await state.loadPages(batch)));
    });
    for (const need of needs) {
      if (need.kind === 'expiries') await state.loadExpiries();
      if (need.kind === 'range') await loadScanRange(engine, state, need.scanRange, progress);
      if (need.kind !== 'announceStall') continue;
      await announceLongRead(this.deps, need.entries);
      // Allow twice as many entries, because each further announcement restarts the command.
      progress.announcedEntries = 2 * need.entries;
    }
  }

  /** Loads the items, except those that another owner is already loading. Waits for those loads instead. */
  private async loadDeduplicated<Item>(
    items: readonly Item[],
    nameOfItem: (item: Item) => string,
    load: (batch: readonly Item[]) => Promise<void>,
  ): Promise<void> {
    const { inFlight } = this;
    const otherLoads = new Set<Promise<void>>();
    const toLoad = items.filter((item) => {
      const existingLoad = inFlight.get(nameOfItem(item));
      if (existingLoad !== undefined) otherLoads.add(existingLoad);
      return existingLoad === undefined;
    });
    for (const batch of batches(toLoad)) {
      const loading = load(batch);
      for (const item of batch) inFlight.set(nameOfItem(item), loading);
      try {
        await loading;
      } finally {
        for (const item of batch) {
          if (inFlight.get(nameOfItem(item)) === loading) inFlight.delete(nameOfItem(item));
        }
      }
    }
    await Promise.all(otherLoads);
  }
}

function* batches<Item>(items: readonly Item[]): Iterable<readonly Item[]> {
  for (let at = 0; at < items.length; at += LOAD_BATCH_SIZE) yield items.slice(at, at + LOAD_BATCH_SIZE);
}

interface OwnerPins {
  readonly names: Set<string>;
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
  /** Number of owners that pin each name. */
  private readonly pinCounts = new ChurnMap<string, number>();

  /** Number of distinct pinned names. */
  get size(): number {
    return this.pinCounts.size;
  }

  has(name: string): boolean {
    return this.pinCounts.has(name);
  }

  /** Pins the needed data for an owner, which is identified by object identity. */
  add(owner: object, needs: readonly PageNeed[]): void {
    let pinned = this.byOwner.get(owner);
    if (pinned === undefined) {
      pinned = { names: new Set(), loads: 0 };
      this.byOwner.set(owner, pinned);
    }
    pinned.loads++;
    for (const need of needs) {
      if (need.kind === 'record') this.pin(pinned, toKeyName(need.key));
      if (need.kind === 'page') this.pin(pinned, pagePinName(need));
      if (need.kind === 'range') this.pin(pinned, scanPinName(need.scanRange));
    }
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

  private pin({ names }: OwnerPins, name: string): void {
    if (names.has(name)) return;
    names.add(name);
    this.pinCounts.set(name, (this.pinCounts.get(name) ?? 0) + 1);
  }
}
