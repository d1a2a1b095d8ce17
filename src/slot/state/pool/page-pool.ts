/**
 * The buffer pool for the pages of a slot's large values. A large collection or string is stored in pages, so
 * that a command loads and rewrites only the parts that it touches. The pages of one value are stored under
 * its *generation*, an id that is never reused after the key is deleted or overwritten. The pool has one page
 * table per generation, and evicts clean pages with the clock algorithm.
 *
 * Changes reach the storage engine through checkpoints. A checkpoint calls `freeze` to capture the dirty
 * pages, writes them while commands continue, and then calls `thaw`.
 *
 * Invariants:
 * - A page table holds every page whose current version is not in the storage engine: dirty pages (changed
 *   since the last freeze) and frozen pages (being written by a checkpoint). These are never evicted.
 * - A retired generation, whose key was deleted or overwritten, has no page table, so all of its pages leave
 *   memory at once. The next checkpoint writes none of them. Instead, the batch that removes the key writes a
 *   *reclaim row*, a marker that schedules the pages for garbage collection (`slot/checkpoint/page-gc.ts`).
 * - Any page of a live key that is not in memory is in the engine, unless it is a *sparse* page: a page of a
 *   byte array that was never written and reads as zeros (`slot/state/values/sparse-pages.ts`).
 */

import { CorruptionError } from '../../../storage/corruption.js';
import type { Engine } from '../../../storage/engine/engine.js';
import { invariant } from '../../../util/assert.js';
import { pageKey } from '../../model/page-keys.js';
import type { Generation } from '../../model/value-body.js';
import { cellCount, decodePage, pageSize } from '../../tree/page.js';
import type { PageNumber, TreePage } from '../../tree/tree.js';
import { isSparse, ZERO_PAGE } from '../values/sparse-pages.js';
import { ChangedPage } from './changed-page.js';
import type { EvictionResult } from './pool-stats.js';

/**
 * A page in the buffer pool. Unless it is frozen, its content may be replaced or modified in place
 * (`slot/state/pool/changed-page.ts`). A frozen page is immutable.
 */
export interface CachedPage {
  /** Undefined if the page was freed. */
  content: TreePage | undefined;
  bytes: number;
  /**
   * True if the page was read since the eviction hand last passed it, which gives it a second chance. This
   * keeps the upper levels of active trees in memory.
   */
  wasRecentlyUsed: boolean;
}

/** The cached pages of one generation. */
class PageTable {
  readonly pages = new Map<PageNumber, CachedPage>();
  dirty = new Map<PageNumber, CachedPage>();
  /**
   * Dirty pages with this number or higher are new. Nothing in the engine refers to them yet, so a large
   * checkpoint may write them ahead of its atomic batch.
   */
  newFrom = Number.POSITIVE_INFINITY;
  bytes = 0;
  dirtyBytes = 0;

  constructor(
    readonly generation: Generation,
    /** True if all pages of the generation are in memory. */
    public isComplete: boolean,
  ) {}
}

/** The pages of one generation that a checkpoint is writing. */
export interface FrozenPageTable {
  readonly generation: Generation;
  readonly pages: ReadonlyMap<PageNumber, CachedPage>;
  readonly newFrom: PageNumber;
}

interface RetiredGeneration {
  readonly generation: Generation;
  /** If this is set, the checkpoint deletes the pages up to this one instead of writing a reclaim row. */
  readonly lastPage: PageNumber | undefined;
}

export interface FrozenPages {
  readonly pageTables: ReadonlyMap<string, FrozenPageTable>;
  readonly retired: readonly RetiredGeneration[];
  readonly bytes: number;
}

export interface PageId {
  readonly generation: Generation;
  readonly page: PageNumber;
}

export interface EvictionCandidate {
  readonly pageTable: PageTable;
  readonly page: PageNumber;
  readonly cached: CachedPage;
}

/**
 * The data that must not be evicted, because a waiting command needs it. Each record or page is identified by
 * a string, its *pin name*.
 */
export interface PinSet {
  has(name: string): boolean;
}

/**
 * Memory overhead of a map entry, a cached page and the page's objects, excluding its strings. Measured and
 * rounded up.
 */
const PAGE_OVERHEAD_BYTES = 480;
const ROW_OVERHEAD_BYTES = 4;
/**
 * An eviction pass examines at most this many pages per page that it may evict, so that it does not block the
 * event loop.
 */
const SCAN_FACTOR = 5;
/**
 * Finding the pages of a retired generation costs more than deleting a few, so a checkpoint deletes up to this many of
 * one generation, and of one slot, directly.
 */
const DIRECT_PAGES_MAX = { generation: 16, slot: 65_536 };

/** Returns the pin name of a page. Its first character cannot occur in a key name. */
export function pagePinName({ generation, page }: PageId): string {
  return `\u{100}${generation.name}/${page}`;
}

export class PagePool {
  private pageTables = new Map<string, PageTable>();
  private dirtyPageTables = new Set<PageTable>();
  private retired: RetiredGeneration[] = [];
  /** The sum of their `lastPage`. */
  private directPages = 0;
  private frozen: FrozenPages | undefined;
  /** Size of the dirty pages that the next freeze will capture. */
  unfrozenBytes = 0;
  /**
   * Counts the calls to `retire` and `clear`, so that `load` can detect one that happened during its read.
   */
  private retirements = 0;
  /** The hand of the clock eviction algorithm. Each pass continues where the previous one stopped. */
  private clockHand = this.allPages();
  /** Number of pages examined since the last eviction. */
  private scannedSinceEviction = 0;
  bytes = 0;
  /** True if the engine may have unprocessed reclaim rows. */
  mayHaveReclaimRows = true;
  /** True while reclaim rows are being processed. */
  isBeingReclaimed = false;
  /** The approximate size of the values that were given a reclaim row and still have pages. */
  garbageBytes = 0;

  /** Whether the engine may still have pages of retired generations, with or without a reclaim row. */
  get mayHaveGarbage(): boolean {
    const retired = this.retired.length + (this.frozen?.retired.length ?? 0);
    return this.mayHaveReclaimRows || this.isBeingReclaimed || retired > 0;
  }

  get hasUnwritten(): boolean {
    return this.dirtyPageTables.size > 0 || this.retired.length > 0;
  }

  /** Returns a cached page, or undefined if it must be loaded from the engine. */
  find({ generation, page }: PageId): TreePage | undefined {
    const cached = this.pageTables.get(generation.name)?.pages.get(page);
    if (cached === undefined) return undefined;
    // Check the condition first, because building the assertion's fields would cost more than the rest of
    // this method.
    if (cached.content === undefined) invariant(false, 'read of a freed page', { ...generation, page });
    cached.wasRecentlyUsed = true;
    return cached.content;
  }

  /** Returns the newest version of each page of a live generation that may not be in the engine yet. */
  unwritten({ name }: Generation): ReadonlyMap<PageNumber, CachedPage> {
    const pages = new Map(this.frozen?.pageTables.get(name)?.pages);
    for (const [page, cached] of this.pageTables.get(name)?.dirty ?? []) pages.set(page, cached);
    return pages;
  }

  isFullyCached({ name }: Generation): boolean {
    return this.pageTables.get(name)?.isComplete === true;
  }

  /** Registers a new generation. All of its pages will be added through `publish`. */
  addGeneration(generation: Generation): void {
    this.pageTables.set(generation.name, new PageTable(generation, true));
  }

  /**
   * Commits a transaction's page writes. An undefined content frees the page. Pages numbered `newFrom` or
   * higher did not exist before the transaction.
   */
  publish(
    generation: Generation,
    pages: ReadonlyMap<PageNumber, TreePage | undefined>,
    newFrom: PageNumber,
  ): void {
    const pageTable = this.getOrCreatePageTable(generation);
    pageTable.newFrom = Math.min(pageTable.newFrom, newFrom);
    this.dirtyPageTables.add(pageTable);
    const { dirtyBytes } = pageTable;
    for (const [page, content] of pages) this.put(pageTable, page, content);
    this.unfrozenBytes += pageTable.dirtyBytes - dirtyBytes;
  }

  /** Drops a generation that no key refers to any longer. It never had a page beyond `lastPage`. */
  retire(generation: Generation, lastPage = Number.POSITIVE_INFINITY, bytes = 0): void {
    const pageTable = this.pageTables.get(generation.name);
    if (pageTable !== undefined) {
      this.bytes -= pageTable.bytes;
      this.unfrozenBytes -= pageTable.dirtyBytes;
      this.dirtyPageTables.delete(pageTable);
      this.pageTables.delete(generation.name);
      // The eviction hand may still be iterating over this page table.
      pageTable.pages.clear();
    }
    const isDirect = lastPage <= DIRECT_PAGES_MAX.generation && this.directPages < DIRECT_PAGES_MAX.slot;
    if (isDirect) this.directPages += lastPage;
    else this.garbageBytes += bytes;
    this.retired.push({ generation, lastPage: isDirect ? lastPage : undefined });
    this.retirements++;
  }

  /**
   * Drops all pages, because the slot's data was flushed or replaced. Frozen pages are kept until they are
   * written.
   */
  clear(): void {
    this.pageTables = new Map();
    this.clockHand = this.allPages();
    this.dirtyPageTables = new Set();
    this.retired = [];
    this.directPages = 0;
    this.bytes = 0;
    this.unfrozenBytes = 0;
    this.mayHaveReclaimRows = true;
    this.retirements++;
  }

  freeze(): FrozenPages {
    invariant(this.frozen === undefined, 'pages were frozen before the previously frozen pages were written');
    const pageTables = new Map<string, FrozenPageTable>();
    for (const pageTable of this.dirtyPageTables) {
      pageTables.set(pageTable.generation.name, {
        generation: pageTable.generation,
        pages: pageTable.dirty,
        newFrom: pageTable.newFrom,
      });
      pageTable.dirty = new Map();
      pageTable.newFrom = Number.POSITIVE_INFINITY;
      pageTable.dirtyBytes = 0;
    }
    this.frozen = { pageTables, retired: this.retired, bytes: this.unfrozenBytes };
    this.dirtyPageTables = new Set();
    this.retired = [];
    this.directPages = 0;
    this.unfrozenBytes = 0;
    return this.frozen;
  }

  /** Drops frozen pages that will never be written. The caller calls `clear` next. */
  dropFrozen(): void {
    this.frozen = undefined;
  }

  /** Called once the frozen pages are in the engine. */
  thaw(): void {
    const { frozen } = this;
    this.frozen = undefined;
    if (frozen === undefined) return;
    if (frozen.retired.some(({ lastPage }) => lastPage === undefined)) this.mayHaveReclaimRows = true;
    for (const [name, { pages }] of frozen.pageTables) {
      const pageTable = this.pageTables.get(name);
      if (pageTable === undefined) continue;
      // A freed page is never requested again, so its tombstone can be dropped.
      for (const [page, cached] of pages) {
        if (cached.content === undefined && pageTable.pages.get(page) === cached)
          this.drop(pageTable, page, cached);
      }
    }
  }

  /**
   * Loads pages from the engine and returns the number of bytes added. A page that was cached in the meantime
   * is not overwritten. `isStillValid` reports whether the rows that were read are still current.
   *
   * `stateId` is the engine key prefix of the replica's data.
   */
  async load(
    engine: Engine,
    stateId: number,
    needs: readonly PageId[],
    isStillValid: () => boolean,
  ): Promise<number> {
    const { retirements } = this;
    const missing = needs.filter(
      ({ generation, page }) => !this.pageTables.get(generation.name)?.pages.has(page),
    );
    const rows = await engine.getMany(
      missing.map(({ generation, page }) => pageKey(stateId, generation, page)),
    );
    if (!isStillValid()) return 0;
    const before = this.bytes;
    missing.forEach(({ generation, page }, i) => {
      const bytes = rows[i];
      // A missing page may belong to a generation that was retired during the read. Otherwise it indicates
      // corruption, and the command would fault forever.
      if (bytes === undefined && retirements !== this.retirements) return;
      if (bytes === undefined && !isSparse(page))
        throw new CorruptionError(
          `the storage engine is corrupt: page ${page} of generation ${generation.name} in state ${stateId} is missing`,
        );
      const pageTable = this.getOrCreatePageTable(generation);
      if (pageTable.pages.has(page)) return;
      const content = bytes === undefined ? ZERO_PAGE : decodePage(bytes);
      const cached = { content, bytes: pageCost(content), wasRecentlyUsed: false };
      pageTable.pages.set(page, cached);
      this.grow(pageTable, cached.bytes);
    });
    return this.bytes - before;
  }

  /**
   * Evicts clean pages until at most `bytes` remain or `limit` pages have been evicted. A page that was read
   * since the hand last passed it gets a second chance. Returns the number of evicted pages, and whether
   * eviction should continue in the next event loop iteration.
   */
  evict(bytes: number, pinned: PinSet, limit: number): Omit<EvictionResult, 'records'> {
    let pages = 0;
    for (let scanned = 0; this.bytes > bytes; scanned++) {
      if (pages >= limit || scanned >= limit * SCAN_FACTOR) return { pages, hasMore: true };
      // Two full revolutions found nothing to evict, so all remaining pages are dirty or pinned.
      if (this.scannedSinceEviction * PAGE_OVERHEAD_BYTES > 2 * this.bytes) break;
      const next = this.clockHand.next();
      this.scannedSinceEviction++;
      if (next.done) this.clockHand = this.allPages();
      else if (this.canEvict(next.value, pinned)) {
        this.evictOne(next.value);
        pages++;
      }
    }
    this.scannedSinceEviction = 0;
    return { pages, hasMore: false };
  }

  private *allPages(): Generator<EvictionCandidate, undefined> {
    for (const pageTable of this.pageTables.values())
      for (const [page, cached] of pageTable.pages) yield { pageTable, page, cached };
  }

  private canEvict({ pageTable, page, cached }: EvictionCandidate, pinned: PinSet): boolean {
    const { wasRecentlyUsed } = cached;
    cached.wasRecentlyUsed = false;
    if (wasRecentlyUsed || pageTable.dirty.get(page) === cached) return false;
    const { generation } = pageTable;
    return !this.isFrozen(pageTable, page, cached) && !pinned.has(pagePinName({ generation, page }));
  }

  private evictOne({ pageTable, page, cached }: EvictionCandidate): void {
    this.scannedSinceEviction = 0;
    this.drop(pageTable, page, cached);
    pageTable.isComplete = false;
    if (pageTable.pages.size === 0) this.pageTables.delete(pageTable.generation.name);
  }

  private getOrCreatePageTable(generation: Generation): PageTable {
    const name = generation.name;
    let pageTable = this.pageTables.get(name);
    if (pageTable === undefined) {
      pageTable = new PageTable(generation, false);
      this.pageTables.set(name, pageTable);
    }
    return pageTable;
  }

  private put(pageTable: PageTable, page: PageNumber, changed: TreePage | undefined): void {
    const before = pageTable.dirty.get(page);
    const isChanged = changed instanceof ChangedPage;
    if (isChanged && changed.tryApplyInPlace(before?.content)) return;
    if (isChanged && before === undefined && this.tryChangeCleanPage(pageTable, page, changed)) return;
    const content = isChanged ? changed.poolPage : changed;
    const bytes = pageCost(content);
    const deltaBytes = bytes - (before?.bytes ?? 0);
    pageTable.dirtyBytes += deltaBytes;
    if (before !== undefined) {
      // The page is dirty and not frozen, so it can be updated in place.
      before.content = content;
      before.bytes = bytes;
      this.grow(pageTable, deltaBytes);
      return;
    }
    const cached = { content, bytes, wasRecentlyUsed: false };
    pageTable.dirty.set(page, cached);
    this.grow(pageTable, bytes - (pageTable.pages.get(page)?.bytes ?? 0));
    pageTable.pages.set(page, cached);
  }

  /**
   * Modifies a clean page in place and marks it as dirty. A filter that is larger than the dirty data limit is
   * checkpointed so often that nearly every change hits a page that is not dirty.
   */
  private tryChangeCleanPage(pageTable: PageTable, page: PageNumber, changed: ChangedPage): boolean {
    const cached = pageTable.pages.get(page);
    if (cached === undefined || this.isFrozen(pageTable, page, cached)) return false;
    if (!changed.tryApplyInPlace(cached.content)) return false;
    pageTable.dirty.set(page, cached);
    pageTable.dirtyBytes += cached.bytes;
    return true;
  }

  private isFrozen({ generation }: PageTable, page: PageNumber, cached: CachedPage): boolean {
    return this.frozen?.pageTables.get(generation.name)?.pages.get(page) === cached;
  }

  private grow(pageTable: PageTable, deltaBytes: number): void {
    pageTable.bytes += deltaBytes;
    this.bytes += deltaBytes;
  }

  private drop(pageTable: PageTable, page: PageNumber, cached: CachedPage): void {
    if (pageTable.dirty.get(page) === cached)
      invariant(false, 'dropped a dirty page from the buffer pool', { ...pageTable.generation, page });
    pageTable.pages.delete(page);
    pageTable.bytes -= cached.bytes;
    this.bytes -= cached.bytes;
  }
}

function pageCost(content: TreePage | undefined): number {
  const bytes = content === undefined ? 0 : pageSize(content) + cellCount(content) * ROW_OVERHEAD_BYTES;
  return bytes + PAGE_OVERHEAD_BYTES;
}
