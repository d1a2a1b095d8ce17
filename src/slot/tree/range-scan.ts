/**
 * B+tree range scans: iterates over a range of ranks leaf by leaf, in either direction.
 *
 * An entry's *rank* is its zero-based position in the tree. Only some pages are in memory. Reading or
 * prefetching any other page throws a *page fault*, after which the page is loaded from disk.
 *
 * Pages are read lazily and prefetched in windows that grow geometrically. A scan that stops early has loaded few pages, and
 * a long scan causes few page faults, each of which restarts the command. A caller that needs the entire
 * range calls `readAhead` first, which reads only inner pages on each restart.
 */
import { invariant } from '../../util/assert.js';
import { type ByteList, equalsAt, unpackList } from './byte-list.js';
import { cellCount, type InnerPage, type LeafPage } from './page.js';
import { descend, type Pages, readAhead, selectByRank, type TreeRoot } from './tree.js';

/**
 * A scan prefetches this many times the leaves that it has read. It may stop at any time, and should not have
 * loaded much more than it has read.
 */
const WINDOW_FACTOR = 3;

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

/** An inner page on the scan's path. */
interface Level {
  readonly page: InnerPage;
  index: number;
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
  const levels = path!
    .slice(0, -1)
    .map((step): Level => ({ page: step.page as InnerPage, index: step.index }));
  let leavesPrefetched = 1;
  let leaf = page as LeafPage;
  let start = index;
  for (let leavesRead = 1; ; leavesRead++) {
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
    if (remaining === 0) return;
    if (leavesRead === leavesPrefetched && !pages.allInMemory) {
      const entries = Math.min(remaining, WINDOW_FACTOR * Math.max(to - from - remaining, cellCount(leaf)));
      const first = direction === 1 ? to - remaining : from + remaining - entries;
      leavesPrefetched += readAhead(
        pages,
        root,
        first,
        first + entries,
        direction * WINDOW_FACTOR * leavesRead,
      );
    }
    leaf = nextLeaf(pages, levels, direction);
    start = direction === 1 ? 0 : cellCount(leaf) - 1;
  }
}

/** Advances `levels` to the next leaf and returns it. The caller must ensure that there is a next leaf. */
function nextLeaf(pages: Pages, levels: Level[], direction: Direction): LeafPage {
  let depth = levels.length - 1;
  while (!hasChild(levels[depth]!.page, levels[depth]!.index + direction)) depth--;
  levels[depth]!.index += direction;
  for (;;) {
    const level = levels[depth]!;
    const page = pages.read(level.page.children[level.index]!);
    if (page.kind === 'leaf') return page;
    depth++;
    const index = direction === 1 ? 0 : cellCount(page) - 1;
    levels[depth] = { page, index };
  }
}

function hasChild(page: InnerPage, index: number): boolean {
  return index >= 0 && index < page.children.length;
}
