/**
 * The pages of a state's large collections that are in memory: one shelf for each generation.
 *
 * Invariants:
 * - A shelf holds every page that the engine does not hold as it is now: `dirty` (changed since the last freeze) and frozen ones
 *   (being written by a checkpoint). Those are never evicted.
 * - A retired generation has no shelf: its pages leave memory at once, however many. The next checkpoint to freeze writes none of
 *   them, but a reclaim row (slot/checkpoint/page-gc.ts), in the batch that removes the key's record.
 * - A live key's page that is missing here is in the engine, unless it is a sparse page of zeros (slot/state/values/sparse-pages.ts).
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

/** A page in the pool. While it is dirty, its content is replaced or changed in place (changed-page.ts). A frozen page never changes. */
export interface CachedPage {
  /** Undefined when the page was freed. */
  content: TreePage | undefined;
  bytes: number;
  /** True when it was read since the last search for pages to evict: it stays this time. So the upper levels of trees in use stay. */
  wasRecentlyUsed: boolean;
}

/** Pages of one generation. */
class PageTable {
  readonly pages = new Map<PageNumber, CachedPage>();
  dirty = new Map<PageNumber, CachedPage>();
  /** Dirty pages from this number on are new: nothing in the engine refers to them until their checkpoint is written. */
  newFrom = Number.POSITIVE_INFINITY;
  bytes = 0;
  dirtyBytes = 0;

  constructor(
    readonly generation: Generation,
    /** True when all pages of the generation are in memory. */
    public isComplete: boolean,
  ) {}
}

/** Pages of one generation that are being written. */
export interface FrozenPageTable {
  readonly generation: Generation;
  readonly pages: ReadonlyMap<PageNumber, CachedPage>;
  readonly newFrom: PageNumber;
}

export interface FrozenPages {
  readonly pageTables: ReadonlyMap<string, FrozenPageTable>;
  readonly retired: readonly Generation[];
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

/** Names of what must stay in memory. */
export interface PinSet {
  has(name: string): boolean;
}

/** What a map entry, a cached page, and a page's objects cost beside its strings; measured, rounded up. */
const PAGE_OVERHEAD_BYTES = 480;
const ROW_OVERHEAD_BYTES = 4;
/** An eviction examines at most this many pages for each one that it may drop, so that it doesn't hold up the event loop. */
const SCAN_FACTOR = 5;

/** The name that pins a page. Its first character occurs in no key's name. */
export function pagePinName({ generation, page }: PageId): string {
  return `\u{100}${generation.name}/${page}`;
}

export class PagePool {
  private pageTables = new Map<string, PageTable>();
  private dirtyPageTables = new Set<PageTable>();
  private retired: Generation[] = [];
  private frozen: FrozenPages | undefined;
  /** Bytes that the next freeze will take. */
  unfrozenBytes = 0;
  /** Counts calls of `retire` and `forget`, so that `load` notices one that came while it read. */
  private retirements = 0;
  /** The clock hand of eviction: each search goes on where the last one ended. */
  private clockHand = this.allPages();
  /** Pages examined since the last one was dropped. */
  private scannedSinceEviction = 0;
  bytes = 0;
  /** The engine may have reclaim rows that were not processed yet. */
  mayHaveReclaimRows = true;
  /** True while reclaim rows are being processed. */
  isBeingReclaimed = false;

  /** Whether the engine may have pages of retired generations, with or without a reclaim row. */
  get mayHaveGarbage(): boolean {
    const retired = this.retired.length + (this.frozen?.retired.length ?? 0);
    return this.mayHaveReclaimRows || this.isBeingReclaimed || retired > 0;
  }

  get hasUnwritten(): boolean {
    return this.dirtyPageTables.size > 0 || this.retired.length > 0;
  }

  /** Undefined when only the engine knows the page. */
  find({ generation, page }: PageId): TreePage | undefined {
    const cached = this.pageTables.get(generation.name)?.pages.get(page);
    if (cached === undefined) return undefined;
    // Checked first: building the message costs more than all the rest.
    if (cached.content === undefined) invariant(false, 'read of a freed page', { ...generation, page });
    cached.wasRecentlyUsed = true;
    return cached.content;
  }

  /** The newest version of each page of a live generation that the engine may not hold yet. */
  unwritten({ name }: Generation): ReadonlyMap<PageNumber, CachedPage> {
    const pages = new Map(this.frozen?.pageTables.get(name)?.pages);
    for (const [page, cached] of this.pageTables.get(name)?.dirty ?? []) pages.set(page, cached);
    return pages;
  }

  isFullyCached({ name }: Generation): boolean {
    return this.pageTables.get(name)?.isComplete === true;
  }

  /** Begins a generation: all of its pages will come through `publish`. */
  addGeneration(generation: Generation): void {
    this.pageTables.set(generation.name, new PageTable(generation, true));
  }

  /** Publishes what a run did; undefined frees a page. `newFrom`: the generation had no page of this number, or above, before the run. */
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

  /** Drops a generation that no key holds any more. */
  retire(generation: Generation): void {
    const pageTable = this.pageTables.get(generation.name);
    if (pageTable !== undefined) {
      this.bytes -= pageTable.bytes;
      this.unfrozenBytes -= pageTable.dirtyBytes;
      this.dirtyPageTables.delete(pageTable);
      this.pageTables.delete(generation.name);
      // The eviction hand may still be iterating over this shelf.
      pageTable.pages.clear();
    }
    this.retired.push(generation);
    this.retirements++;
  }

  /** Forgets all pages, as the state was replaced. Frozen ones stay until they are written. */
  clear(): void {
    this.pageTables = new Map();
    this.clockHand = this.allPages();
    this.dirtyPageTables = new Set();
    this.retired = [];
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
    this.unfrozenBytes = 0;
    return this.frozen;
  }

  /** Drops frozen pages that will never be written; `forget` follows. */
  dropFrozen(): void {
    this.frozen = undefined;
  }

  /** Called when the frozen pages are in the engine. */
  thaw(): void {
    const { frozen } = this;
    this.frozen = undefined;
    if (frozen === undefined) return;
    if (frozen.retired.length > 0) this.mayHaveReclaimRows = true;
    for (const [name, { pages }] of frozen.pageTables) {
      const pageTable = this.pageTables.get(name);
      if (pageTable === undefined) continue;
      // A freed page's number is never asked for again.
      for (const [page, cached] of pages) {
        if (cached.content === undefined && pageTable.pages.get(page) === cached)
          this.drop(pageTable, page, cached);
      }
    }
  }

  /**
   * Loads pages into memory, and returns how many bytes were added. A page that was cached meanwhile is kept. `still`: whether the rows
   * that were read are still the newest.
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
      // A missing page may belong to a generation that was retired meanwhile. Otherwise it is damage, and would fault again and again.
      if (bytes === undefined && retirements !== this.retirements) return;
      if (bytes === undefined && !isSparse(page))
        throw new CorruptionError(
          `engine: page ${page} of generation ${generation.name} in state ${stateId} is missing`,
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
   * Drops clean pages until at most `bytes` are held, or `most` are dropped. A page that was read since the hand last passed gets a second
   * chance. Returns how many were dropped, and whether eviction should go on in the next turn of the event loop.
   */
  evict(bytes: number, pinned: PinSet, limit: number): Omit<EvictionResult, 'records'> {
    let pages = 0;
    for (let scanned = 0; this.bytes > bytes; scanned++) {
      if (pages >= limit || scanned >= limit * SCAN_FACTOR) return { pages, hasMore: true };
      // Two rounds without finding any: the rest is dirty or pinned.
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
    const frozenPages = this.frozen?.pageTables.get(generation.name)?.pages;
    return frozenPages?.get(page) !== cached && !pinned.has(pagePinName({ generation, page }));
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
    const content = isChanged ? changed.poolPage : changed;
    const bytes = pageCost(content);
    const deltaBytes = bytes - (before?.bytes ?? 0);
    pageTable.dirtyBytes += deltaBytes;
    if (before !== undefined) {
      // The page is dirty and not frozen, so it may be changed in place.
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
