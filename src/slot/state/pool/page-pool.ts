/**
 * The buffer pool for the pages of a slot's large values. A large collection or string is stored in pages, so
 * that a command loads and rewrites only the parts that it touches. The pages of one value are stored under
 * its *generation*, an id that is never reused after the key is deleted or overwritten. The pool has one page
 * table per generation, and evicts clean pages with the clock algorithm.
 *
 * Invariants:
 * - A page table holds every page whose current version is not in the storage engine. These pages are
 *   also in the write buffer (`slot/state/buffer/write-buffer.ts`), and are never evicted.
 * - A retired generation, whose key was deleted or overwritten, has no page table, so all of its pages leave
 *   memory at once. The next checkpoint writes none of them. Instead, the batch that removes the key writes a
 *   *reclaim row*, a marker that schedules the pages for garbage collection (`slot/checkpoint/page-gc.ts`).
 * - Any page of a live key that is not in memory is in the engine, unless it is a *sparse* page: a page of a
 *   byte array that was never written and reads as zeros (`slot/state/values/sparse-pages.ts`).
 */

import { CorruptionError } from '../../../storage/corruption.js';
import { type Engine, NOT_READY, type ReadOptions } from '../../../storage/engine/engine.js';
import { getNow } from '../../../storage/engine/rows.js';
import { invariant } from '../../../util/assert.js';
import { pageKey } from '../../model/page-keys.js';
import type { Generation } from '../../model/value-body.js';
import { cellCount, decodePage, pageSize } from '../../tree/page.js';
import type { PageNumber, TreePage } from '../../tree/tree.js';
import type { Layer } from '../buffer/layer.js';
import { compareGenerations, type PageRow } from '../buffer/row-kinds.js';
import type { WriteBuffer } from '../buffer/write-buffer.js';
import { isSparse, ZERO_PAGE } from '../values/sparse-pages.js';
import { ChangedPage } from './changed-page.js';
import type { EvictionResult } from './pool-stats.js';

export interface CachedPage extends PageRow {
  /** See `WriteBuffer.epoch`. */
  readonly epoch: number;
  /**
   * True if the page was read since the eviction hand last passed it, which gives it a second chance. This
   * keeps the upper levels of active trees in memory.
   */
  wasRecentlyUsed: boolean;
}

/** The cached pages of one generation. */
class PageTable {
  readonly pages = new Map<PageNumber, CachedPage>();
  bytes = 0;

  constructor(
    readonly generation: Generation,
    /** True if all pages of the generation are in memory. */
    public isComplete: boolean,
  ) {}
}

export interface PageId {
  readonly generation: Generation;
  readonly page: PageNumber;
}

/**
 * The data that must not be evicted, because a waiting command needs it. A record or scan range is identified by
 * a string, its *pin name*.
 */
export interface PinSet {
  has(name: string): boolean;
  hasPage?(page: PageId): boolean;
}

/**
 * Memory overhead of a map entry, a cached page and the page's objects, excluding its strings. Measured and
 * rounded up.
 */
const PAGE_OVERHEAD_BYTES = 480;
const ROW_OVERHEAD_BYTES = 4;
const TOMBSTONE_BYTES = 96;
/**
 * An eviction pass examines at most this many pages per page that it may evict, so that it does not block the
 * event loop.
 */
const SCAN_FACTOR = 5;
/**
 * Finding the pages of a retired generation costs more than deleting a few, so a checkpoint deletes up to this many of
 * one generation directly. The limit for the slot counts all of its dirty pages, and is meant only for mass deletions.
 */
const DIRECT_PAGES_MAX = { generation: 16, slot: 262_144 };

export class PagePool {
  private pageTables = new Map<string, PageTable>();
  /** Changes whenever pages cease to exist, so that `load` can tell an outdated request from corruption. */
  removals = 0;
  /** The hand of the clock eviction algorithm. Each pass continues where the previous one stopped. */
  private clockHand = this.allPages();
  /** How often the hand has started over since the last eviction. */
  private wrapsSinceEviction = 0;
  bytes = 0;
  /** True if the engine may have unprocessed reclaim rows. */
  mayHaveReclaimRows = true;
  /** True while reclaim rows are being processed. */
  isBeingReclaimed = false;
  /** The approximate size of the values that were given a reclaim row and still have pages. */
  garbageBytes = 0;

  constructor(readonly buffer: WriteBuffer) {}

  /** Whether the engine may still have pages of retired generations, with or without a reclaim row. */
  get mayHaveGarbage(): boolean {
    const hasRetired = this.buffer.layers().some(({ reclaims }) => reclaims.size > 0);
    return this.mayHaveReclaimRows || this.isBeingReclaimed || hasRetired;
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

  /** Returns true if the page is cached, or is known to have been freed. */
  has({ generation, page }: PageId): boolean {
    return this.pageTables.get(generation.name)?.pages.has(page) === true;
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
    for (const [page, content] of pages) this.put(pageTable, page, content, page >= newFrom);
  }

  /** Drops a generation that no key refers to any longer. It never had a page beyond `lastPage`. */
  retire(generation: Generation, lastPage = Number.POSITIVE_INFINITY, bytes = 0): void {
    const pageTable = this.pageTables.get(generation.name);
    if (pageTable !== undefined) {
      this.bytes -= pageTable.bytes;
      this.discardWrites(generation);
      this.pageTables.delete(generation.name);
      // The eviction hand may still be iterating over this page table.
      pageTable.pages.clear();
    }
    const { pages, reclaims } = this.buffer.active;
    if (lastPage <= DIRECT_PAGES_MAX.generation && pages.size < DIRECT_PAGES_MAX.slot) {
      for (let page = 1; page <= lastPage; page++)
        pages.put({ generation, page, content: undefined, bytes: TOMBSTONE_BYTES, isNew: false });
    } else {
      reclaims.put(generation);
      this.garbageBytes += bytes;
    }
    this.removals++;
  }

  private discardWrites(generation: Generation): void {
    const { pages } = this.buffer.active;
    const discarded: PageRow[] = [];
    for (const row of pages.seek((other) => compareGenerations(other.generation, generation) < 0)) {
      if (row.generation.name !== generation.name) break;
      discarded.push(row);
    }
    for (const row of discarded.reverse()) pages.delete(row);
  }

  /** Drops all pages, because the slot's data was flushed or replaced. */
  clear(): void {
    this.pageTables = new Map();
    this.clockHand = this.allPages();
    this.bytes = 0;
    this.mayHaveReclaimRows = true;
    this.removals++;
  }

  /** Called once a frozen layer is in the engine. */
  onWritten({ pages, reclaims }: Layer): void {
    if (reclaims.size > 0) this.mayHaveReclaimRows = true;
    for (const row of pages) {
      // A freed page is never requested again, so its tombstone can be dropped.
      if (row.content !== undefined) continue;
      this.removals++;
      const cached = this.pageTables.get(row.generation.name)?.pages.get(row.page);
      if (cached === row) this.drop(cached);
    }
  }

  /**
   * Loads pages from the engine and returns the number of bytes added. A page that was cached in the meantime
   * is not overwritten. `isStillValid` reports whether the rows that were read are still current.
   *
   * `stateId` is the engine key prefix of the replica's data, and `removals` is from when the pages were missed.
   */
  async load(
    engine: Engine,
    stateId: number,
    needs: readonly PageId[],
    isStillValid: () => boolean,
    removals = this.removals,
  ): Promise<number> {
    const missing = needs.filter((page) => !this.has(page));
    const rows = await engine.getMany(
      missing.map(({ generation, page }) => pageKey(stateId, generation, page)),
    );
    if (!isStillValid()) return 0;
    const before = this.bytes;
    missing.forEach((page, i) => {
      // The page may have been removed since it was missed. A sparse page is removed only with its generation.
      if (rows[i] !== undefined || isSparse(page.page) || removals === this.removals)
        this.addLoaded(stateId, page, rows[i]);
    });
    return this.bytes - before;
  }

  /** Reads a page synchronously. If that fails, it returns false, and `load` reports the error. */
  loadNow(engine: Engine, stateId: number, pageId: PageId, options?: ReadOptions): boolean {
    try {
      const bytes = getNow(engine, pageKey(stateId, pageId.generation, pageId.page), options);
      if (bytes !== NOT_READY) this.addLoaded(stateId, pageId, bytes && Buffer.from(bytes));
      return bytes !== NOT_READY;
    } catch {
      return false;
    }
  }

  private addLoaded(stateId: number, { generation, page }: PageId, bytes: Buffer | undefined): void {
    if (this.has({ generation, page })) return;
    if (bytes === undefined && !isSparse(page))
      throw new CorruptionError(
        `the storage engine is corrupt: page ${page} of generation ${generation.name} in state ${stateId} is missing`,
      );
    const content = bytes === undefined ? ZERO_PAGE : decodePage(bytes);
    this.cache(this.getOrCreatePageTable(generation), page, content, 0);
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
      if (this.wrapsSinceEviction > 2) break;
      const next = this.clockHand.next();
      if (next.done) {
        this.wrapsSinceEviction++;
        this.clockHand = this.allPages();
      } else if (this.canEvict(next.value, pinned)) {
        this.evictOne(next.value);
        pages++;
      }
    }
    this.wrapsSinceEviction = 0;
    return { pages, hasMore: false };
  }

  /** Evicts a page without a second chance, unless it is dirty or pinned. */
  discard({ generation, page }: PageId, pinned: PinSet): void {
    const cached = this.pageTables.get(generation.name)?.pages.get(page);
    if (cached === undefined) return;
    cached.wasRecentlyUsed = false;
    if (this.canEvict(cached, pinned)) this.evictOne(cached);
  }

  private *allPages(): Generator<CachedPage, undefined> {
    for (const { pages } of this.pageTables.values()) yield* pages.values();
  }

  private canEvict(cached: CachedPage, pinned: PinSet): boolean {
    const { wasRecentlyUsed } = cached;
    cached.wasRecentlyUsed = false;
    return !wasRecentlyUsed && !this.buffer.isUnwritten(cached.epoch) && !pinned.hasPage?.(cached);
  }

  private evictOne(cached: CachedPage): void {
    this.wrapsSinceEviction = 0;
    const pageTable = this.drop(cached);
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

  private put(pageTable: PageTable, page: PageNumber, changed: TreePage | undefined, isNew: boolean): void {
    const { epoch, active } = this.buffer;
    const before = pageTable.pages.get(page);
    const content = changed instanceof ChangedPage ? this.applyChanges(before, changed) : changed;
    if (before?.epoch !== epoch) {
      const cached = this.cache(pageTable, page, content, epoch);
      cached.isNew = active.pages.put(cached)?.isNew ?? isNew;
      return;
    }
    const deltaBytes = pageCost(content) - before.bytes;
    before.content = content;
    before.bytes += deltaBytes;
    active.pages.bytes += deltaBytes;
    this.grow(pageTable, deltaBytes);
  }

  /**
   * Modifies a page in place, unless a checkpoint or a snapshot may still read it. That includes clean pages: a filter
   * that is larger than the dirty data limit is checkpointed so often that nearly every change hits one.
   */
  private applyChanges(before: CachedPage | undefined, changed: ChangedPage): TreePage | undefined {
    const isMutable = before && this.buffer.isMutable(before.epoch);
    return isMutable && changed.tryApplyInPlace(before.content) ? before.content : changed.poolPage;
  }

  private cache(
    pageTable: PageTable,
    page: PageNumber,
    content: TreePage | undefined,
    epoch: number,
  ): CachedPage {
    const { generation, pages } = pageTable;
    const before = pages.get(page);
    const bytes = pageCost(content);
    const cached = { generation, page, content, bytes, epoch, isNew: false, wasRecentlyUsed: false };
    pages.set(page, cached);
    this.grow(pageTable, bytes - (before?.bytes ?? 0));
    return cached;
  }

  private grow(pageTable: PageTable, deltaBytes: number): void {
    pageTable.bytes += deltaBytes;
    this.bytes += deltaBytes;
  }

  private drop({ generation, page, bytes, epoch }: CachedPage): PageTable {
    if (this.buffer.isUnwritten(epoch))
      invariant(false, 'dropped a dirty page from the buffer pool', { ...generation, page });
    const pageTable = this.pageTables.get(generation.name)!;
    pageTable.pages.delete(page);
    this.grow(pageTable, -bytes);
    return pageTable;
  }
}

function pageCost(content: TreePage | undefined): number {
  const bytes = content === undefined ? 0 : pageSize(content) + cellCount(content) * ROW_OVERHEAD_BYTES;
  return bytes + PAGE_OVERHEAD_BYTES;
}
