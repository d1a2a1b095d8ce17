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

import { DamageError } from '../../../storage/corruption.js';
import type { Engine } from '../../../storage/engine/engine.js';
import { invariant } from '../../../util/assert.js';
import { pageKey } from '../../model/page-keys.js';
import type { Generation } from '../../model/value-body.js';
import { decodePage, rowsOf, sizeOf } from '../../tree/page.js';
import type { PageNumber, TreePage } from '../../tree/tree.js';
import { isSparse, ZEROS } from '../values/sparse-pages.js';
import { ChangedPage } from './changed-page.js';
import type { Evicted } from './pool-stats.js';

/** A page in the pool. While it is dirty, its content is replaced or changed in place (changed-page.ts). A frozen page never changes. */
export interface CachedPage {
  /** Undefined when the page was freed. */
  content: TreePage | undefined;
  bytes: number;
  /** True when it was read since the last search for pages to evict: it stays this time. So the upper levels of trees in use stay. */
  used: boolean;
}

/** Pages of one generation. */
class Shelf {
  readonly pages = new Map<PageNumber, CachedPage>();
  dirty = new Map<PageNumber, CachedPage>();
  /** Dirty pages from this number on are new: nothing in the engine refers to them until their checkpoint is written. */
  newFrom = Number.POSITIVE_INFINITY;
  bytes = 0;
  dirtyBytes = 0;

  constructor(
    readonly generation: Generation,
    /** True when all pages of the generation are in memory. */
    public whole: boolean,
  ) {}
}

/** Pages of one generation that are being written. */
export interface FrozenShelf {
  readonly generation: Generation;
  readonly pages: ReadonlyMap<PageNumber, CachedPage>;
  readonly newFrom: PageNumber;
}

export interface FrozenPages {
  readonly shelves: ReadonlyMap<string, FrozenShelf>;
  readonly retired: readonly Generation[];
  readonly bytes: number;
}

export interface PageOfGeneration {
  readonly generation: Generation;
  readonly page: PageNumber;
}

export interface PlacedPage {
  readonly shelf: Shelf;
  readonly page: PageNumber;
  readonly cached: CachedPage;
}

/** Names of what must stay in memory. */
export interface Pinned {
  has(name: string): boolean;
}

/** What a map entry, a cached page, and a page's objects cost beside its strings; measured, rounded up. */
const PAGE_OVERHEAD_BYTES = 480;
const ROW_OVERHEAD_BYTES = 4;
/** An eviction examines at most this many pages for each one that it may drop, so that it doesn't hold up the event loop. */
const LOOKED_AT_EACH = 5;

/** The name that pins a page. Its first character occurs in no key's name. */
export function pinName({ generation, page }: PageOfGeneration): string {
  return `\u{100}${generation.name}/${page}`;
}

export class PagePool {
  private shelves = new Map<string, Shelf>();
  private dirtyShelves = new Set<Shelf>();
  private retired: Generation[] = [];
  private frozen: FrozenPages | undefined;
  /** Bytes that the next freeze will take. */
  unfrozenBytes = 0;
  /** Counts calls of `retire` and `forget`, so that `load` notices one that came while it read. */
  private retirements = 0;
  /** The clock hand of eviction: each search goes on where the last one ended. */
  private hand = this.round();
  /** Pages examined since the last one was dropped. */
  private passed = 0;
  bytes = 0;
  /** The engine may have reclaim rows that were not processed yet. */
  mayReclaim = true;
  /** True while reclaim rows are being processed. */
  isBeingReclaimed = false;

  /** Whether the engine may have pages of retired generations, with or without a reclaim row. */
  get mayHaveLeftovers(): boolean {
    const retired = this.retired.length + (this.frozen?.retired.length ?? 0);
    return this.mayReclaim || this.isBeingReclaimed || retired > 0;
  }

  get hasUnwritten(): boolean {
    return this.dirtyShelves.size > 0 || this.retired.length > 0;
  }

  /** Undefined when only the engine knows the page. */
  find({ generation, page }: PageOfGeneration): TreePage | undefined {
    const cached = this.shelves.get(generation.name)?.pages.get(page);
    if (cached === undefined) return undefined;
    // Checked first: building the message costs more than all the rest.
    if (cached.content === undefined) invariant(false, 'a freed page is read', { ...generation, page });
    cached.used = true;
    return cached.content;
  }

  /** The newest version of each page of a live generation that the engine may not hold yet. */
  unwritten({ name }: Generation): ReadonlyMap<PageNumber, CachedPage> {
    const pages = new Map(this.frozen?.shelves.get(name)?.pages);
    for (const [page, cached] of this.shelves.get(name)?.dirty ?? []) pages.set(page, cached);
    return pages;
  }

  holdsAll({ name }: Generation): boolean {
    return this.shelves.get(name)?.whole === true;
  }

  /** Begins a generation: all of its pages will come through `publish`. */
  begin(generation: Generation): void {
    this.shelves.set(generation.name, new Shelf(generation, true));
  }

  /** Publishes what a run did; undefined frees a page. `newFrom`: the generation had no page of this number, or above, before the run. */
  publish(
    generation: Generation,
    pages: ReadonlyMap<PageNumber, TreePage | undefined>,
    newFrom: PageNumber,
  ): void {
    const shelf = this.shelfOf(generation);
    shelf.newFrom = Math.min(shelf.newFrom, newFrom);
    this.dirtyShelves.add(shelf);
    const { dirtyBytes } = shelf;
    for (const [page, content] of pages) this.put(shelf, page, content);
    this.unfrozenBytes += shelf.dirtyBytes - dirtyBytes;
  }

  /** Drops a generation that no key holds any more. */
  retire(generation: Generation): void {
    const shelf = this.shelves.get(generation.name);
    if (shelf !== undefined) {
      this.bytes -= shelf.bytes;
      this.unfrozenBytes -= shelf.dirtyBytes;
      this.dirtyShelves.delete(shelf);
      this.shelves.delete(generation.name);
      // The eviction hand may still be iterating over this shelf.
      shelf.pages.clear();
    }
    this.retired.push(generation);
    this.retirements++;
  }

  /** Forgets all pages, as the state was replaced. Frozen ones stay until they are written. */
  forget(): void {
    this.shelves = new Map();
    this.hand = this.round();
    this.dirtyShelves = new Set();
    this.retired = [];
    this.bytes = 0;
    this.unfrozenBytes = 0;
    this.mayReclaim = true;
    this.retirements++;
  }

  freeze(): FrozenPages {
    invariant(this.frozen === undefined, 'pages are frozen over others that are not written');
    const shelves = new Map<string, FrozenShelf>();
    for (const shelf of this.dirtyShelves) {
      shelves.set(shelf.generation.name, {
        generation: shelf.generation,
        pages: shelf.dirty,
        newFrom: shelf.newFrom,
      });
      shelf.dirty = new Map();
      shelf.newFrom = Number.POSITIVE_INFINITY;
      shelf.dirtyBytes = 0;
    }
    this.frozen = { shelves, retired: this.retired, bytes: this.unfrozenBytes };
    this.dirtyShelves = new Set();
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
    if (frozen.retired.length > 0) this.mayReclaim = true;
    for (const [name, { pages }] of frozen.shelves) {
      const shelf = this.shelves.get(name);
      if (shelf === undefined) continue;
      // A freed page's number is never asked for again.
      for (const [page, cached] of pages) {
        if (cached.content === undefined && shelf.pages.get(page) === cached) this.drop(shelf, page, cached);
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
    needs: readonly PageOfGeneration[],
    still: () => boolean,
  ): Promise<number> {
    const { retirements } = this;
    const missing = needs.filter(
      ({ generation, page }) => !this.shelves.get(generation.name)?.pages.has(page),
    );
    const rows = await engine.getMany(
      missing.map(({ generation, page }) => pageKey(stateId, generation, page)),
    );
    if (!still()) return 0;
    const before = this.bytes;
    missing.forEach(({ generation, page }, i) => {
      const bytes = rows[i];
      // A missing page may belong to a generation that was retired meanwhile. Otherwise it is damage, and would fault again and again.
      if (bytes === undefined && retirements !== this.retirements) return;
      if (bytes === undefined && !isSparse(page))
        throw new DamageError(
          `engine: page ${page} of generation ${generation.name} of state ${stateId} is nowhere`,
        );
      const shelf = this.shelfOf(generation);
      if (shelf.pages.has(page)) return;
      const content = bytes === undefined ? ZEROS : decodePage(bytes);
      const cached = { content, bytes: costOf(content), used: false };
      shelf.pages.set(page, cached);
      this.grow(shelf, cached.bytes);
    });
    return this.bytes - before;
  }

  /**
   * Drops clean pages until at most `bytes` are held, or `most` are dropped. A page that was read since the hand last passed gets a second
   * chance. Returns how many were dropped, and whether eviction should go on in the next turn of the event loop.
   */
  evict(bytes: number, pinned: Pinned, most: number): Omit<Evicted, 'records'> {
    let pages = 0;
    for (let looked = 0; this.bytes > bytes; looked++) {
      if (pages >= most || looked >= most * LOOKED_AT_EACH) return { pages, isCut: true };
      // Two rounds without finding any: the rest is dirty or pinned.
      if (this.passed * PAGE_OVERHEAD_BYTES > 2 * this.bytes) break;
      const next = this.hand.next();
      this.passed++;
      if (next.done) this.hand = this.round();
      else if (this.mayDrop(next.value, pinned)) {
        this.evictOne(next.value);
        pages++;
      }
    }
    this.passed = 0;
    return { pages, isCut: false };
  }

  private *round(): Generator<PlacedPage, undefined> {
    for (const shelf of this.shelves.values())
      for (const [page, cached] of shelf.pages) yield { shelf, page, cached };
  }

  private mayDrop({ shelf, page, cached }: PlacedPage, pinned: Pinned): boolean {
    const { used } = cached;
    cached.used = false;
    if (used || shelf.dirty.get(page) === cached) return false;
    const { generation } = shelf;
    const writing = this.frozen?.shelves.get(generation.name)?.pages;
    return writing?.get(page) !== cached && !pinned.has(pinName({ generation, page }));
  }

  private evictOne({ shelf, page, cached }: PlacedPage): void {
    this.passed = 0;
    this.drop(shelf, page, cached);
    shelf.whole = false;
    if (shelf.pages.size === 0) this.shelves.delete(shelf.generation.name);
  }

  private shelfOf(generation: Generation): Shelf {
    const name = generation.name;
    let shelf = this.shelves.get(name);
    if (shelf === undefined) {
      shelf = new Shelf(generation, false);
      this.shelves.set(name, shelf);
    }
    return shelf;
  }

  private put(shelf: Shelf, page: PageNumber, changed: TreePage | undefined): void {
    const before = shelf.dirty.get(page);
    const isChanged = changed instanceof ChangedPage;
    if (isChanged && changed.changesInPlace(before?.content)) return;
    const content = isChanged ? changed.settled : changed;
    const bytes = costOf(content);
    const more = bytes - (before?.bytes ?? 0);
    shelf.dirtyBytes += more;
    if (before !== undefined) {
      // The page is dirty and not frozen, so it may be changed in place.
      before.content = content;
      before.bytes = bytes;
      this.grow(shelf, more);
      return;
    }
    const cached = { content, bytes, used: false };
    shelf.dirty.set(page, cached);
    this.grow(shelf, bytes - (shelf.pages.get(page)?.bytes ?? 0));
    shelf.pages.set(page, cached);
  }

  private grow(shelf: Shelf, more: number): void {
    shelf.bytes += more;
    this.bytes += more;
  }

  private drop(shelf: Shelf, page: PageNumber, cached: CachedPage): void {
    if (shelf.dirty.get(page) === cached)
      invariant(false, 'a page is dropped that is not written', { ...shelf.generation, page });
    shelf.pages.delete(page);
    shelf.bytes -= cached.bytes;
    this.bytes -= cached.bytes;
  }
}

function costOf(content: TreePage | undefined): number {
  const bytes = content === undefined ? 0 : sizeOf(content) + rowsOf(content) * ROW_OVERHEAD_BYTES;
  return bytes + PAGE_OVERHEAD_BYTES;
}
