/**
 * The counted B+tree that large collections live in: its interfaces, and how it is walked.
 *
 *   ordered (ordered-tree.ts)        hash: field -> value; set: member -> nothing; sorted set: member -> score, and
 *                                    score and member -> nothing; stream: id -> fields
 *   positional (positional-tree.ts)  list: values by rank
 *
 * Every inner row counts the entries below it, so that ranks are found as fast as keys. Pages are small (about
 * `pageBytesTarget`), because a change writes its whole page, and all above it where a count changes.
 *
 * Invariants, checked by test/slot/tree-check.ts:
 * - all leaves are at one depth; no page is empty; the root of two levels or more has at least two children
 * - rows' counts and separators match what is below
 * - a page holds at most `pageBytesTarget`, or one entry that is larger by itself, or three children or fewer
 * - where entries are small, a page is a third full at least; at the tree's two edges it need not be, because it fills up there
 *
 * An entry larger than a page stands alone in a leaf of its size: it is read and written whole anyway, and its neighbours change
 * without it. A chain of pages would save nothing: all of it would be read, and written, whenever one of its pages is.
 *
 * `Pages.read` throws if a page is not in memory; nothing here catches it. The run is dropped with all it wrote, the page is loaded,
 * and the run begins anew. Reading goes level by level, and loads known pages ahead (`prefetch`), so that an
 * operation on a wholly cold tree is run at most depth + 2 times, and once more for each group of pages where it reads or frees many.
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

/** The pages of one collection as a run sees them. All trees of a key share them, and their numbers. */
export interface Pages {
  /** Throws, to have the run repeated, when memory lacks the page. */
  read(page: PageNumber): TreePage;
  /** `content` never changes; a changed page is a new object. */
  write(page: PageNumber, content: TreePage): void;
  /** A number that the collection never had: at or above the `nextPage` of all its roots. */
  allocate(): PageNumber;
  free(page: PageNumber): void;
  /** Throws like `read`, naming every one of these pages that is not in memory, so that they are loaded together. */
  prefetch?(pages: readonly PageNumber[]): void;
  /** Announces that so many entries are going to be read. May throw like `read`. */
  willRead?(entries: number): void;
}

/** What a key's record keeps of a tree. */
export interface TreeRoot {
  /** 0 where the tree is empty. */
  readonly page: PageNumber;
  /** Levels; 0 where the tree is empty. */
  readonly height: number;
  readonly count: number;
  /** Above every page number that this tree was ever given. */
  readonly nextPage: PageNumber;
}

export interface TreeShape {
  readonly pageBytesTarget: number;
  /** Strings in an entry: 1 for a value, 2 for a key and a value. */
  readonly width: 1 | 2;
}

export const EMPTY_ROOT: TreeRoot = { page: 0, height: 0, count: 0, nextPage: 1 };
export const PAGE_BYTES_TARGET = 1024;
/** Most pages in one prefetch: a run that reads a whole tree holds up to this many more at each restart. */
export const READ_AHEAD_PAGES_MAX = 16_384;

/** One level of a path. In a leaf, `row` is where an entry is or would be; in an inner page, the child taken. */
export interface PathStep {
  readonly number: PageNumber;
  readonly page: TreePage;
  readonly index: number;
}

/** From the root to a leaf; empty in an empty tree. */
export type Path = readonly PathStep[];

/** Chooses the row of each page on the way down, root first. */
export type ChildSelector = (page: TreePage) => number;

/** Aims at the entry of this rank; if the rank is the count, just past the last entry. */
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

/** Aims at the first entry at or above the key, or past the end of the leaf where the key belongs. */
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

/** Descends several paths at once, so that a level costs one load, however many of its pages are needed. */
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

/** Whether the path takes the first row of every page down to this depth. */
export function isAtStart(path: Path, depth: number): boolean {
  for (let at = 0; at <= depth; at++) if (path[at]!.index > 0) return false;
  return true;
}

/** Whether the path takes the last child of every page down to this depth and, in a leaf, is past the last row. */
export function isAtEnd(path: Path, depth: number): boolean {
  for (let at = 0; at <= depth; at++) {
    const { page, index } = path[at]!;
    if (index < cellCount(page) - (page.kind === 'inner' ? 1 : 0)) return false;
  }
  return true;
}

/** Entries before the one that the path leads to. */
export function rankOf(path: Path): number {
  let rank = 0;
  for (const { page, index } of path) rank += page.kind === 'leaf' ? index : countBefore(page, index);
  return rank;
}

/** Loads all pages of the ranks `from` to `to`, level by level, for a run that will read them all. */
export function readAhead(pages: Pages, root: TreeRoot, from: number, to: number): void {
  if (from >= to) return;
  // The rank of the first entry below the level's first page; it may be less than `from`.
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
    prefetchAll(pages, children);
    level = children;
  }
}

/** Every page of a tree, level by level; each level is loaded together. */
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

/** Frees the subtrees whose roots are `subtreeRoots`, each `height` levels high, without reading their leaves. */
export function freeSubtrees(pages: Pages, subtreeRoots: readonly PageNumber[], height: number): void {
  let level = subtreeRoots;
  for (let levelsLeft = height; levelsLeft > 1 && level.length > 0; levelsLeft--) {
    prefetchAll(pages, level);
    const nextLevel = level.flatMap((number) => (pages.read(number) as InnerPage).children);
    for (const number of level) pages.free(number);
    level = nextLevel;
  }
  for (const number of level) pages.free(number);
}

/** Prefetches the pages in groups: each group is in memory before the next is asked for. */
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
