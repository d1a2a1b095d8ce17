/**
 * B+tree range scans: iterates over a range of ranks leaf by leaf, in either direction.
 *
 * An entry's *rank* is its zero-based position in the tree. Only some pages are in memory. Reading or
 * prefetching any other page throws a *page fault*, after which the page is loaded from disk.
 *
 * Pages are read lazily and prefetched in growing windows. A scan that stops early has loaded few pages, and
 * a long scan causes few page faults, each of which restarts the command. A caller that needs the entire
 * range calls `readAhead` first, which reads only inner pages on each restart.
 */
import { invariant } from '../../util/assert.js';
import { type ByteList, equalsAt, unpackList } from './byte-list.js';
import { cellCount, type InnerPage, type LeafPage } from './page.js';
import { descend, type Pages, prefetchAll, selectByRank, type TreeRoot } from './tree.js';

/** Size of the first prefetch window, in pages. */
const READ_AHEAD_PAGES_MIN = 4;
/**
 * Size of the largest prefetch window. A scan may stop at any time, and should not have loaded much more than
 * it has read.
 */
const WINDOW_PAGES_MAX = 256;

/**
 * A scan that has read more than this many entries is assumed to read its entire range, and announces that
 * with `Pages.willRead`.
 */
const FULL_SCAN_THRESHOLD = 4096;

/**
 * Up to this many entries are extracted from a leaf individually. For more, the entire leaf is unpacked,
 * which costs about as much as extracting a dozen entries.
 */
const UNPACK_THRESHOLD = 16;

export type Direction = 1 | -1;

/**
 * The entries of one leaf with indexes in [`from`, `to`). They are read in descending order if the direction
 * is -1.
 */
interface LeafRange {
  readonly leaf: LeafPage;
  readonly from: number;
  readonly to: number;
}

/** An inner page on the scan's path, with the progress of prefetching its children. */
interface Level {
  readonly page: InnerPage;
  index: number;
  /** Index of the first child, in scan direction, that has not been prefetched. */
  prefetchFrom: number;
}

/**
 * Yields the entries with ranks in [`from`, `to`) in the given direction, using `entryAt` to extract each one
 * from its leaf. Pages are read lazily, so the tree must not be modified during the iteration.
 */
export function* scanEntries<T>(
  pages: Pages,
  tree: { readonly root: TreeRoot },
  from: number,
  to: number,
  direction: Direction,
  entryAt: (strings: ByteList, index: number) => T,
): Generator<T> {
  const { root } = tree;
  for (const range of scanLeaves(pages, root, Math.max(0, from), Math.min(to, root.count), direction)) {
    const shouldUnpack = range.to - range.from > UNPACK_THRESHOLD;
    const strings = shouldUnpack ? unpackList(range.leaf.strings) : range.leaf.strings;
    const start = direction === 1 ? range.from : range.to - 1;
    for (let index = start; index >= range.from && index < range.to; index += direction) {
      invariant(tree.root === root, 'tree was modified during iteration');
      yield entryAt(strings, index);
    }
  }
}

/**
 * Like `scanEntries`, but yields the ranks of the values that equal `value`. Each other value costs one
 * comparison and no allocation.
 */
export function* scanRanksOfValue(
  pages: Pages,
  tree: { readonly root: TreeRoot },
  value: Buffer,
  from: number,
  to: number,
  direction: Direction,
): Generator<number> {
  const { root } = tree;
  let rank = direction === 1 ? from : to - 1;
  for (const { leaf, ...range } of scanLeaves(pages, root, from, to, direction)) {
    const start = direction === 1 ? range.from : range.to - 1;
    for (let index = start; index >= range.from && index < range.to; index += direction, rank += direction) {
      if (!equalsAt(leaf.strings, index, value)) continue;
      invariant(tree.root === root, 'tree was modified during iteration');
      yield rank;
    }
  }
}

/**
 * Yields the part of each leaf that lies within the ranks [`from`, `to`). It descends once to the first
 * entry, and keeps the inner pages of that path in `levels` to move from one leaf to the next.
 */
function* scanLeaves(
  pages: Pages,
  root: TreeRoot,
  from: number,
  to: number,
  direction: Direction,
): Generator<LeafRange> {
  let remaining = to - from;
  let isAnnounced = false;
  if (remaining <= 0) return;
  const [path] = descend(pages, root, [selectByRank(direction === 1 ? from : to - 1)]);
  const { page, index } = path!.at(-1)!;
  const levels = path!.slice(0, -1).map((step): Level => {
    return { page: step.page as InnerPage, index: step.index, prefetchFrom: step.index + direction };
  });
  const window = { pages: READ_AHEAD_PAGES_MIN };
  let leaf: LeafPage | undefined = page as LeafPage;
  let start = index;
  while (leaf !== undefined) {
    const range: LeafRange =
      direction === 1
        ? { leaf, from: start, to: Math.min(cellCount(leaf), start + remaining) }
        : { leaf, from: Math.max(0, start + 1 - remaining), to: start + 1 };
    yield range;
    remaining -= range.to - range.from;
    if (!isAnnounced && to - from - remaining > FULL_SCAN_THRESHOLD) {
      isAnnounced = true;
      pages.willRead?.(to - from);
    }
    leaf = remaining > 0 ? nextLeaf(pages, levels, direction, remaining, window) : undefined;
    if (leaf !== undefined) start = direction === 1 ? 0 : cellCount(leaf) - 1;
  }
}

/** Advances `levels` to the next leaf and returns it. The caller must ensure that there is a next leaf. */
function nextLeaf(
  pages: Pages,
  levels: Level[],
  direction: Direction,
  remaining: number,
  window: { pages: number },
): LeafPage {
  let depth = levels.length - 1;
  while (!hasChild(levels[depth]!.page, levels[depth]!.index + direction)) depth--;
  levels[depth]!.index += direction;
  for (;;) {
    const level = levels[depth]!;
    if (level.index === level.prefetchFrom) prefetchChildren(pages, level, direction, remaining, window);
    const page = pages.read(level.page.children[level.index]!);
    if (page.kind === 'leaf') return page;
    depth++;
    const index = direction === 1 ? 0 : cellCount(page) - 1;
    levels[depth] = { page, index, prefetchFrom: index };
  }
}

/** Prefetches the next children, until the window is full or they cover the remaining entries. */
function prefetchChildren(
  pages: Pages,
  level: Level,
  direction: Direction,
  remaining: number,
  window: { pages: number },
): void {
  const { children, counts } = level.page;
  const wanted: number[] = [];
  let entries = 0;
  let index = level.index;
  while (hasChild(level.page, index) && entries < remaining && wanted.length < window.pages) {
    wanted.push(children[index]!);
    entries += counts[index]!;
    index += direction;
  }
  level.prefetchFrom = index;
  window.pages = Math.min(2 * window.pages, WINDOW_PAGES_MAX);
  prefetchAll(pages, wanted);
}

function hasChild(page: InnerPage, index: number): boolean {
  return index >= 0 && index < page.children.length;
}
