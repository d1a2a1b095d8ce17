/**
 * Loads what a run lacks into memory, and keeps the pool within its bound.
 *
 * What a run has asked for is pinned until the run ends; otherwise runs that together need more than the pool would evict each other's
 * records for ever. So a run may exceed the pool's bound, and the pool shrinks in steps when it has ended. A read may hold no more than the
 * size limit of a reply, and only one of a slot's reads at a time may go on beyond the slot's share. An entry never waits for other runs.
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

/** Share of its allowed memory that a slot keeps when it evicts: a little less than all, so that not every load evicts. */
const EVICTION_TARGET_RATIO = 0.9;
/**
 * Records or pages read from the engine at once. The event loop runs in between, and a checkpoint that ends meanwhile invalidates only the
 * slice that is being read.
 */
const LOAD_BATCH_SIZE = 256;
/** Records and pages that are dropped before the event loop gets its turn. */
const EVICTIONS_PER_PASS_MAX = 2000;

/** The slot (slot.ts) as its loader sees it. */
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
  /** While pins keep the pool over its bound, eviction is not tried again until the pool holds this much, ... */
  private retryEvictionAtBytes = 0;
  /** ... or fewer names than this are pinned. */
  private retryEvictionBelowPins = 0;
  private shrinking = false;
  private readonly inFlight = new ChurnMap<string, Promise<void>>();
  /** The run that may now hold more than the pool. Others wait for it to end. */
  private oversizedOwner: object | undefined;
  private readonly oversizedWaiters: (() => void)[] = [];
  /** The long read that was announced last. */
  private longRead = Promise.resolve();
  private readonly member: PoolMember;

  constructor(
    private readonly deps: LoaderDeps,
    private readonly state: SlotState,
  ) {
    this.member = deps.shared.pool.join(() => deps.env.defer(() => this.trim()));
  }

  /** Gives back the slot's share of the pool. */
  close(): void {
    this.member.leave();
  }

  /** Resolves when `waiting` may run again; never rejects: an engine that can't be read stops the process. */
  async load(needs: readonly PageNeed[], progress: LoadProgress, owner: object): Promise<void> {
    this.pins.add(owner, needs);
    this.deps.shared.stats.faults++;
    // Evict before the load, not after: the waiting run needs what is loaded.
    this.trim();
    try {
      await this.loadAll(needs, progress, owner);
    } catch (error) {
      // What is missing is asked for again by the next run.
      if (!(error instanceof EngineReopened)) this.deps.fatal(error);
    }
  }

  /** Like `load`, for a run that can wait: of runs that hold more than the pool, one at a time goes on. */
  async loadThrottled(needs: readonly PageNeed[], progress: LoadProgress, owner: object): Promise<void> {
    if (this.bytesLoadedFor(owner) > this.member.shareBytes) {
      while (this.oversizedOwner !== undefined && this.oversizedOwner !== owner) {
        await new Promise<void>((resolve) => this.oversizedWaiters.push(resolve));
      }
      this.oversizedOwner = owner;
    }
    if (!needs.some(({ kind }) => kind === 'silence')) return this.load(needs, progress, owner);
    // One at a time: otherwise all announced reads would follow each other, and nothing else would run in between.
    this.longRead = this.longRead.then(() => this.load(needs, progress, owner));
    await this.longRead;
  }

  /** Bytes of pages loaded for this run so far. */
  bytesLoadedFor(owner: object): number {
    return this.loadedBytes.get(owner) ?? 0;
  }

  /** Called when the run has ended: what it loaded may be evicted, and what exceeds the bound is. */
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

  /** Clean bytes only: dirty records and pages have a bound of their own. */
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
      if (need.kind !== 'silence') continue;
      await announceLongRead(this.deps, need.entries);
      // Allow twice as many entries, because each further announcement restarts the run.
      progress.announcedEntries = 2 * need.entries;
    }
  }

  /** Runs one load of each item at a time: other runs that lack the same wait for it. */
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
 * Keys, pages and names that must stay in memory because a run that waits for loads will need them again.
 *
 * Pins last until that run has ended: it begins anew after each load, and two runs that together need more
 * than the pool would otherwise evict each other's keys for ever. They are bounded by the requests that a slot takes, and for a read by
 * the size limit of a reply.
 */
class Pins {
  private readonly byOwner = new ChurnMap<object, OwnerPins>();
  /** How many runs pin a name. */
  private readonly pinCounts = new ChurnMap<string, number>();

  /** Number of different names. */
  get size(): number {
    return this.pinCounts.size;
  }

  has(name: string): boolean {
    return this.pinCounts.has(name);
  }

  /** Pins for a run. `run` must be the same object each time. */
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

  /** Loads that the run has asked for. */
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
