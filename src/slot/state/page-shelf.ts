/**
 * The pages of a generation in memory (page-pool.ts).
 */

import type { Generation } from '../model/body.js';
import type { PageNumber, TreePage } from '../tree/tree.js';

/** A page in the pool. While it is dirty, its content is replaced or changed in place (changed-page.ts). A frozen page never changes. */
export interface CachedPage {
  /** Undefined when the page was freed. */
  content: TreePage | undefined;
  bytes: number;
  /** True when it was read since the last search for pages to evict: it stays this time. So the upper levels of trees in use stay. */
  used: boolean;
}

/** Pages of one generation. */
export class Shelf {
  readonly pages = new Map<PageNumber, CachedPage>();
  dirty = new Map<PageNumber, CachedPage>();
  /** Dirty pages from this number on are new: what the engine holds at the next freeze does not lead to them. */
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
