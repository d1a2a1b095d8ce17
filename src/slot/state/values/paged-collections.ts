/**
 * Paged storage for large collections: implements the handles of `slot/model/value-handles.ts` on top of
 * B+trees.
 *
 * `PagedOrdered` is a sorted map, and `PagedItems` is a list. A collection's *body*, which is stored with its
 * key, holds only the tree roots. The pages are stored under the collection's *generation*, an id that is
 * never reused after the key is deleted. They are loaded on demand: a missing page throws `PageFault`, and
 * the command restarts after the load.
 *
 * Pages are accessed through a `PageReader` (a view or a transaction), which knows the command's uncommitted
 * changes and which pages are not in memory. All trees of one body share a single space of page numbers.
 */

import { pushAll } from '../../../util/lists.js';
import type { BodyLimits, Generation } from '../../model/value-body.js';
import type { Change, Direction, EditableItems, EditableOrdered, Pair } from '../../model/value-handles.js';
import { sortedIndexes } from '../../tree/key-sort.js';
import { OrderedTree } from '../../tree/ordered-tree.js';
import { PositionalTree } from '../../tree/positional-tree.js';
import {
  descend,
  type PageNumber,
  type Pages,
  selectByRank,
  type TreePage,
  type TreeRoot,
} from '../../tree/tree.js';
import type { PageId } from '../pool/page-pool.js';
import { CollectionSize } from './collection-size.js';

/** Read access to pages, as the current command sees them. */
export interface PageReader {
  readonly limits: BodyLimits;
  /** Returns a page. Throws `PageFault` if it is not in memory. */
  readPage(pageId: PageId): TreePage;
  /** Returns true if all pages of the generation are in memory, so that prefetching is unnecessary. */
  isFullyCached(generation: Generation): boolean;
  /** Throws a single `PageFault` for all of these pages that are not in memory. */
  prefetchPages(generation: Generation, pages: readonly PageNumber[]): void;
  /**
   * Declares that the command is about to read this many entries. A long read blocks the event loop, so this
   * throws `PageFault` if the node must first warn its peers not to consider it down.
   */
  willRead(entries: number): void;
}

export interface PageWriter extends PageReader {
  /**
   * Writes a page, or frees it if `content` is undefined. Pages numbered `newFrom` or higher did not exist
   * before the edit, so a large checkpoint may write them ahead of its atomic batch.
   */
  writePage(pageId: PageId, content: TreePage | undefined, newFrom: PageNumber): void;
  /** Allocates a generation for a key whose value has become large. */
  newGeneration(key: Buffer): Generation;
  /** Whether a new paged collection records its size. */
  readonly recordsSizes: boolean;
  /** Whether range deletions are measured (`slot/state/values/collection-size.ts`). */
  readonly measuresTrims?: boolean;
  /** Whether deleting a large part of a sorted set rebuilds its member tree. */
  readonly rebuildsMembers?: boolean;
}

/** Shorter reads do not use read-ahead. */
const READ_AHEAD_ENTRIES_MIN = 64;

/**
 * Up to this many keys are looked up individually if all pages are in memory, which is faster than sorting
 * them.
 */
const INDIVIDUAL_LOOKUPS_MAX = 8;

/**
 * The page store that the B+trees of one generation share. It allocates page numbers and tracks whether
 * anything changed.
 */
export class GenerationPages implements Pages {
  /** Whether any page was written or freed. */
  changed = false;
  private lazySize: CollectionSize | undefined;
  private nextPage: PageNumber;
  /** The first page number that was unused when the collection was opened. */
  private readonly newFrom: PageNumber;

  constructor(
    private readonly deps: PageReader | PageWriter,
    private readonly generation: Generation,
    private readonly roots: readonly TreeRoot[],
    /** If true, the edit must end with `sizeAfter`, which frees the leaves of deleted ranges. */
    private readonly measuresTrims = false,
  ) {
    this.newFrom = roots.reduce((next, root) => Math.max(next, root.nextPage), 1);
    this.nextPage = this.newFrom;
  }

  read(page: PageNumber): TreePage {
    return this.deps.readPage({ generation: this.generation, page });
  }

  get allInMemory(): boolean {
    return this.deps.isFullyCached(this.generation);
  }

  prefetch(pages: readonly PageNumber[]): void {
    if (!this.allInMemory) this.deps.prefetchPages(this.generation, pages);
  }

  willRead(entries: number): void {
    this.deps.willRead(entries);
  }

  write(page: PageNumber, content: TreePage): void {
    this.put(page, content);
  }

  allocate(): PageNumber {
    return this.nextPage++;
  }

  free(page: PageNumber): void {
    this.put(page, undefined);
  }

  countLeaves(content: TreePage, replaced: readonly { readonly page: TreePage }[]): void {
    this.size.countLeaves(content, replaced);
  }

  freeLeaves(leaves: readonly PageNumber[]): void {
    if (this.measuresTrims) pushAll(this.size.deletedLeaves, leaves);
    else for (const leaf of leaves) this.free(leaf);
  }

  /** Returns the size of the collection after its changes. */
  sizeAfter(bytesBefore: number, after: readonly TreeRoot[]): number {
    const { size } = this;
    if (!this.measuresTrims) return size.assumeAverage(bytesBefore, after);
    const bytes = size.measure(bytesBefore, after, this.deps.limits.pageBytesTarget);
    for (const leaf of size.deletedLeaves) this.free(leaf);
    return bytes;
  }

  private get size(): CollectionSize {
    this.lazySize ??= new CollectionSize(this, this.roots);
    return this.lazySize;
  }

  private put(page: PageNumber, content: TreePage | undefined): void {
    this.changed = true;
    (this.deps as PageWriter).writePage({ generation: this.generation, page }, content, this.newFrom);
  }
}

export class PagedOrdered implements EditableOrdered {
  private readonly tree: OrderedTree;

  constructor(
    private readonly pages: GenerationPages,
    root: TreeRoot,
    pageBytesTarget: number,
  ) {
    this.tree = new OrderedTree(pages, root, pageBytesTarget);
  }

  get root(): TreeRoot {
    return this.tree.root;
  }

  get count(): number {
    return this.tree.count;
  }

  get(key: Buffer): Buffer | undefined {
    return this.tree.get(key);
  }

  getAll(keys: readonly Buffer[]): readonly (Buffer | undefined)[] {
    if (keys.length <= INDIVIDUAL_LOOKUPS_MAX && this.pages.allInMemory)
      return keys.map((key) => this.tree.get(key));
    const order = sortedIndexes(keys);
    const values: (Buffer | undefined)[] = keys.map(() => undefined);
    this.tree.getAll(order.map((at) => keys[at]!)).forEach((value, i) => {
      values[order[i]!] = value;
    });
    return values;
  }

  at(rank: number): Pair | undefined {
    return this.tree.at(rank);
  }

  countBelow(key: Buffer): number {
    return this.tree.rank(key).rank;
  }

  iterateFrom(rank: number, direction: Direction, limit = Number.POSITIVE_INFINITY): Iterable<Pair> {
    const { from, to } = rankRange(rank, direction, limit, this.count);
    if (shouldReadAhead(limit)) this.tree.readAhead(from, to);
    return direction === 'up' ? this.tree.ascend(from, to) : this.tree.descend(from, to);
  }

  prefetchRanks(ranks: readonly number[]): void {
    if (!this.pages.allInMemory) descend(this.pages, this.root, ranks.map(selectByRank));
  }

  put(key: Buffer, value: Buffer): Buffer | undefined {
    return this.tree.put(key, value);
  }

  delete(key: Buffer): Buffer | undefined {
    return this.tree.delete(key);
  }

  change(changes: readonly Change[]): readonly (Buffer | undefined)[] {
    return this.tree.change(changes);
  }

  deleteRange(from: number, to: number): void {
    this.tree.deleteRange(from, to);
  }

  /** Like `build`, for keys that sort after all existing ones. */
  extend(texts: readonly string[]): void {
    this.tree.extend(texts);
  }

  /** Bulk loads an empty tree from interleaved keys and values, which must be sorted by key. */
  build(texts: readonly string[]): void {
    this.tree.build(texts);
  }
}

export class PagedItems implements EditableItems {
  private readonly tree: PositionalTree;

  constructor(pages: Pages, root: TreeRoot, pageBytesTarget: number) {
    this.tree = new PositionalTree(pages, root, pageBytesTarget);
  }

  get root(): TreeRoot {
    return this.tree.root;
  }

  get count(): number {
    return this.tree.count;
  }

  at(rank: number): Buffer | undefined {
    return this.tree.at(rank);
  }

  iterateFrom(rank: number, direction: Direction, limit = Number.POSITIVE_INFINITY): Iterable<Buffer> {
    const { from, to } = rankRange(rank, direction, limit, this.count);
    if (shouldReadAhead(limit)) this.tree.readAhead(from, to);
    return direction === 'up' ? this.tree.ascend(from, to) : this.tree.descend(from, to);
  }

  ranksOf(item: Buffer, rank: number, direction: Direction, limit = this.count): Iterable<number> {
    const { from, to } = rankRange(rank, direction, limit, this.count);
    return this.tree.ranksOf(item, from, to, direction === 'up' ? 1 : -1);
  }

  set(rank: number, item: Buffer): void {
    this.tree.setAt(rank, item);
  }

  insert(rank: number, items: readonly Buffer[]): void {
    this.tree.insertAt(rank, items);
  }

  deleteRange(from: number, to: number): void {
    this.tree.deleteRange(from, to);
  }

  build(texts: readonly string[]): void {
    this.tree.build(texts);
  }
}

/** Returns true if the read is long enough to load all of its pages at once. */
function shouldReadAhead(limit: number): boolean {
  return limit > READ_AHEAD_ENTRIES_MIN && limit < Number.POSITIVE_INFINITY;
}

/** Returns the ranks that a read covers as [from, to), regardless of its direction. */
function rankRange(
  rank: number,
  direction: Direction,
  limit: number,
  count: number,
): { readonly from: number; readonly to: number } {
  if (rank < 0 || rank >= count) return { from: 0, to: 0 };
  return direction === 'up'
    ? { from: rank, to: Math.min(count, rank + limit) }
    : { from: Math.max(0, rank + 1 - limit), to: rank + 1 };
}
