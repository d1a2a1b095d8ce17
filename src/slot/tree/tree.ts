/**
 * Counted B+tree (an order-statistic tree), the storage structure of large collections. This file defines its
 * interfaces and traversal. There are two kinds of tree:
 *
 * - Ordered (`ordered-tree.ts`). A hash maps fields to values, a set stores members with empty values, and a
 *   stream maps IDs to fields. A sorted set maps members to scores, and also stores (score, member) keys with
 *   empty values.
 * - Positional (`positional-tree.ts`). A list stores values by rank, that is, by zero-based position.
 *
 * An inner page stores the number of entries under each child, so a lookup by rank is as fast as a lookup by
 * key. Pages are small (about `pageBytesTarget`), because a change rewrites its entire page, and all
 * ancestors if a count changes.
 *
 * Invariants, checked by test/slot/tree-check.ts:
 *
 * - All leaves are at the same depth, and no page is empty. A root that is an inner page has at least two
 *   children.
 * - The counts and separators of an inner page match its subtrees.
 * - A page holds at most `pageBytesTarget` bytes, unless it holds a single oversized entry or at most three
 *   children.
 * - If entries are small, a page is at least a third full. Pages at the two edges of the tree are exempt,
 *   because they are still filling up.
 *
 * An entry larger than a page gets a leaf of its own. Its neighbors can then change without rewriting it.
 * Overflow pages would save nothing, because an entry is always read and written in full.
 *
 * `Pages.read` throws a page fault if a page is not in memory, and the tree code never catches it. The
 * command's attempt is discarded with all its writes, the page is loaded, and the command restarts. Reads
 * proceed level by level and prefetch pages that are known to be needed. An operation on a completely cold
 * tree therefore takes at most depth + 2 attempts, plus one per prefetch batch if it reads or frees many
 * pages.
 */
import { invariant } from '../../util/assert.js';
import {
  cellCount,
  findChildIndex,
  findKeyIndex,
  type InnerPage,
  type LeafPage,
  type PageNumber,
  type TreePage,
} from './page.js';

export type { PageNumber, TreePage } from './page.js';

/**
 * The pages of one collection, as seen by one execution attempt of a command. All trees of a key share these
 * pages and their numbering.
 */
export interface Pages {
  /**
   * Returns the page. If the page is not in memory, throws so that the command is retried after loading it.
   */
  read(page: PageNumber): TreePage;
  /** Stores a page. `content` is immutable: a changed page must be a new object. */
  write(page: PageNumber, content: TreePage): void;
  /**
   * Returns a page number that the collection has never used. It is >= the `nextPage` of all the collection's
   * roots.
   */
  allocate(): PageNumber;
  free(page: PageNumber): void;
  /** Like `free`, for leaves that the tree has not read. */
  freeLeaves?(leaves: readonly PageNumber[]): void;
  /**
   * Throws like `read` if any of these pages is not in memory, and reports all the missing ones so that they
   * are loaded together.
   */
  prefetch?(pages: readonly PageNumber[]): void;
  /** True if prefetching is unnecessary. */
  readonly allInMemory?: boolean;
  /** Announces that this many entries are about to be read. May throw like `read`. */
  willRead?(entries: number): void;
  /** Reports new content and the pages that it replaces, so that the size of the leaves can be tracked. */
  countLeaves?(content: TreePage, replaced: readonly { readonly page: TreePage }[]): void;
}

/** The descriptor of a tree, which is stored in the key's record. */
export interface TreeRoot {
  /** The root page, or 0 if the tree is empty. */
  readonly page: PageNumber;
  /** Number of levels, or 0 if the tree is empty. */
  readonly height: number;
  readonly count: number;
  /** Greater than every page number ever allocated to this tree. */
  readonly nextPage: PageNumber;
}

export interface TreeShape {
  readonly pageBytesTarget: number;
  /** Number of strings per entry: 1 for a value, 2 for a key and a value. */
  readonly width: 1 | 2;
}

export const EMPTY_ROOT: TreeRoot = { page: 0, height: 0, count: 0, nextPage: 1 };
export const PAGE_BYTES_TARGET = 1024;
/**
 * Maximum number of pages in one prefetch. A command that reads an entire tree holds up to this many more
 * pages after each restart.
 */
export const READ_AHEAD_PAGES_MAX = 16_384;

/**
 * One level of a path. In a leaf, `index` is the position at which the entry is or would be inserted. In an
 * inner page, it is the index of the child that the path follows.
 */
export interface PathStep {
  readonly number: PageNumber;
  readonly page: TreePage;
  readonly index: number;
}

/** A path from the root to a leaf. Empty for an empty tree. */
export type Path = readonly PathStep[];

/** Chooses the index to follow in each page of a descent. It is called once per level, root first. */
export type ChildSelector = (page: TreePage) => number;

/**
 * Returns a selector for the entry at `rank`. If `rank` equals the entry count, it selects the position after
 * the last entry.
 */
export function selectByRank(rank: number): ChildSelector {
  let remaining = rank;
  return (page) => {
    if (page.kind === 'leaf') return remaining;
    let index = 0;
    while (index < page.counts.length - 1 && remaining >= page.counts[index]!)
      remaining -= page.counts[index++]!;
    return index;
  };
}

/**
 * Returns a selector for the first entry >= `key` in the leaf that covers `key`, or for the end of that leaf
 * if it has no such entry.
 */
export function selectByKey(key: Buffer): ChildSelector {
  return (page) => (page.kind === 'leaf' ? findKeyIndex(page, key) : findChildIndex(page, key));
}

export function pathTo(pages: Pages, root: TreeRoot, selector: ChildSelector): PathStep[] {
  const path: PathStep[] = [];
  let number = root.page;
  for (let levelsLeft = root.height; levelsLeft > 0; levelsLeft--) {
    const page = pages.read(number);
    invariant(
      (page.kind === 'leaf') === (levelsLeft === 1),
      'page kind does not match its level in the tree',
      { number },
    );
    const index = selector(page);
    path.push({ number, page, index });
    if (page.kind === 'inner') number = page.children[index]!;
  }
  return path;
}

/**
 * Descends along several paths at once, so that each level takes one load, however many of its pages are
 * needed.
 */
export function descend(pages: Pages, root: TreeRoot, selectors: readonly ChildSelector[]): PathStep[][] {
  const paths: PathStep[][] = selectors.map(() => []);
  const numbers = selectors.map(() => root.page);
  for (let level = 0; level < root.height; level++) {
    if (level > 0 && selectors.length > 1) prefetchAll(pages, [...new Set(numbers)]);
    for (let i = 0; i < selectors.length; i++) {
      const number = numbers[i]!;
      const page = pages.read(number);
      invariant(
        (page.kind === 'leaf') === (level === root.height - 1),
        'page kind does not match its level in the tree',
        {
          number,
        },
      );
      const index = selectors[i]!(page);
      paths[i]!.push({ number, page, index });
      if (page.kind === 'inner') numbers[i] = page.children[index]!;
    }
  }
  return paths;
}

export function leafOf(path: Path): LeafPage {
  return path.at(-1)!.page as LeafPage;
}

/** Returns whether the path follows the first cell of every page down to `depth`. */
export function isAtStart(path: Path, depth: number): boolean {
  for (let at = 0; at <= depth; at++) if (path[at]!.index > 0) return false;
  return true;
}

/**
 * Returns whether the path follows the last child of every inner page down to `depth` and, in a leaf, points
 * past the last entry.
 */
export function isAtEnd(path: Path, depth: number): boolean {
  for (let at = 0; at <= depth; at++) {
    const { page, index } = path[at]!;
    if (index < cellCount(page) - (page.kind === 'inner' ? 1 : 0)) return false;
  }
  return true;
}

/** Returns the number of entries before the one that the path points to. */
export function rankOf(path: Path): number {
  let rank = 0;
  for (const { page, index } of path) rank += page.kind === 'leaf' ? index : countBefore(page, index);
  return rank;
}

/**
 * Prefetches all pages for the ranks in [`from`, `to`), level by level, for a command that will read all of
 * them. `limit` restricts it to the first leaves or, if negative, to the last ones. Returns the number of leaves.
 */
export function readAhead(pages: Pages, root: TreeRoot, from: number, to: number, limit = to): number {
  if (from >= to) return 0;
  // Rank of the first entry under the level's first page. It may be less than `from`.
  let start = 0;
  let level = [root.page];
  for (let depth = 1; depth < root.height; depth++) {
    const children: PageNumber[] = [];
    let rank = start;
    let first = true;
    for (const number of level) {
      const { children: pageChildren, counts } = pages.read(number) as InnerPage;
      for (let index = 0; index < pageChildren.length; index++) {
        const end = rank + counts[index]!;
        if (end > from && rank < to) {
          if (first) start = rank;
          first = false;
          children.push(pageChildren[index]!);
        }
        rank = end;
      }
    }
    level = children;
    if (depth === root.height - 1) level = limit < 0 ? children.slice(limit) : children.slice(0, limit);
    prefetchAll(pages, level);
  }
  return level.length;
}

/** Yields every page of the tree, level by level. The pages of a level are loaded together. */
export function* allPages(pages: Pages, root: TreeRoot): Iterable<readonly [PageNumber, TreePage]> {
  let level = root.height === 0 ? [] : [root.page];
  while (level.length > 0) {
    prefetchAll(pages, level);
    const nextLevel: PageNumber[] = [];
    for (const number of level) {
      const page = pages.read(number);
      yield [number, page];
      if (page.kind === 'inner') for (const child of page.children) nextLevel.push(child);
    }
    level = nextLevel;
  }
}

/** Frees the subtrees at `subtreeRoots`, each `height` levels high, without reading their leaves. */
export function freeSubtrees(pages: Pages, subtreeRoots: readonly PageNumber[], height: number): void {
  let level = subtreeRoots;
  for (let levelsLeft = height; levelsLeft > 1 && level.length > 0; levelsLeft--) {
    prefetchAll(pages, level);
    const nextLevel = level.flatMap((number) => (pages.read(number) as InnerPage).children);
    for (const number of level) pages.free(number);
    level = nextLevel;
  }
  if (pages.freeLeaves !== undefined) return pages.freeLeaves(level);
  for (const number of level) pages.free(number);
}

/** Prefetches the pages in batches. Each batch is in memory before the next one is requested. */
export function prefetchAll(pages: Pages, numbers: readonly PageNumber[]): void {
  if (pages.prefetch === undefined) return;
  if (numbers.length <= READ_AHEAD_PAGES_MAX) return pages.prefetch(numbers);
  for (let at = 0; at < numbers.length; at += READ_AHEAD_PAGES_MAX) {
    pages.prefetch(numbers.slice(at, at + READ_AHEAD_PAGES_MAX));
  }
}

function countBefore(page: InnerPage, index: number): number {
  let count = 0;
  for (let i = 0; i < index; i++) count += page.counts[i]!;
  return count;
}
