/**
 * Reads a range of ranks, leaf by leaf, either way.
 *
 * Pages are read when the reader gets to them, and prefetched in windows that grow: a reader that stops early has loaded little,
 * and one that goes on is restarted by few page faults. A caller that needs the whole range calls `readAhead` first, which reads
 * only the inner pages at each restart.
 */
import { invariant } from '../../util/assert.js';
import { type ByteList, equalsAt, unpackList } from './byte-list.js';
import { cellCount, type InnerPage, type LeafPage } from './page.js';
import { descend, type Pages, prefetchAll, selectByRank, type TreeRoot } from './tree.js';

/** The first prefetch window, in pages. */
const READ_AHEAD_PAGES_MIN = 4;
/** The largest window: a reader that may stop at any time should not have loaded much more than it has read. */
const WINDOW_PAGES_MAX = 256;

/** A reader that has read this many entries is assumed to read the whole range, which is then announced (`Pages.willRead`). */
const FULL_SCAN_THRESHOLD = 4096;

/** Up to this many rows are taken out of a leaf one by one; for more it is unpacked whole, which costs as much as a dozen rows. */
const UNPACK_THRESHOLD = 16;

export type Direction = 1 | -1;

/** Rows of one leaf, from `from` up to but excluding `to`; read downwards if the direction is -1. */
interface LeafRange {
  readonly leaf: LeafPage;
  readonly from: number;
  readonly to: number;
}

/** An inner page on the path, and how far its children were prefetched. */
interface Level {
  readonly page: InnerPage;
  index: number;
  /** The first child, in the direction of reading, that was not prefetched. */
  prefetchFrom: number;
}

/**
 * The entries of the ranks from `from` up to but excluding `to`, upwards or downwards, as `entryAt` takes them from a leaf. Lazy: a page is
 * read when the reader gets there; so the tree must not have changed meanwhile.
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

/** Like `scanEntries`, but yields the ranks of the values that equal `value`. Other values cost a comparison each, and no allocation. */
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

/** Advances `levels` to the next leaf, and returns it. The caller ensures that there is one. */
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

/** Prefetches the next children, up to the window's size or the entries that are left to read. */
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
