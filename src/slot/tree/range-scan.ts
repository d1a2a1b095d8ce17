/**
 * Reads a range of ranks, leaf by leaf, either way.
 *
 * Pages are read when the reader gets to them, and prefetched in windows that grow: a reader that stops early has loaded little,
 * and one that goes on is restarted by few page faults. A caller that needs the whole range calls `readAhead` first, which reads
 * only the inner pages at each restart.
 */
import { invariant } from '../../util/assert.js';
import { type ByteList, isAt, opened } from './byte-list.js';
import { type InnerPage, type LeafPage, rowsOf } from './page.js';
import { aimAtRank, descend, type Pages, prefetchAll, type TreeRoot } from './tree.js';

/** The first prefetch window, in pages. */
const READ_AHEAD_PAGES_MIN = 4;
/** The largest window: a reader that may stop at any time should not have loaded much more than it has read. */
const WINDOW_PAGES_MAX = 256;

/** A reader that has read this many entries is assumed to read the whole range, which is then announced (`Pages.willRead`). */
const BEGUN_ENTRIES = 4096;

/** Up to this many rows are taken out of a leaf one by one; for more it is unpacked whole, which costs as much as a dozen rows. */
const FEW_ROWS = 16;

export type Direction = 1 | -1;

/** Rows of one leaf, from `from` up to but excluding `to`; read downwards if the direction is -1. */
interface LeafRows {
  readonly leaf: LeafPage;
  readonly from: number;
  readonly to: number;
}

/** An inner page on the path, and how far its children were prefetched. */
interface Level {
  readonly page: InnerPage;
  row: number;
  /** The first child, in the direction of reading, that was not prefetched. */
  ahead: number;
}

/**
 * The entries of the ranks from `from` up to but excluding `to`, upwards or downwards, as `entryAt` takes them from a leaf. Lazy: a page is
 * read when the reader gets there; so the tree must not have changed meanwhile.
 */
export function* entriesOf<T>(
  pages: Pages,
  tree: { readonly root: TreeRoot },
  from: number,
  to: number,
  direction: Direction,
  entryAt: (strings: ByteList, row: number) => T,
): Generator<T> {
  const { root } = tree;
  for (const rows of leavesOf(pages, root, Math.max(0, from), Math.min(to, root.count), direction)) {
    const isOpened = rows.to - rows.from > FEW_ROWS;
    const strings = isOpened ? opened(rows.leaf.strings) : rows.leaf.strings;
    const start = direction === 1 ? rows.from : rows.to - 1;
    for (let row = start; row >= rows.from && row < rows.to; row += direction) {
      invariant(tree.root === root, 'a tree was changed under its reader');
      yield entryAt(strings, row);
    }
  }
}

/** Like `entriesOf`, but yields the ranks of the values that equal `value`. Other values cost a comparison each, and no allocation. */
export function* ranksOf(
  pages: Pages,
  tree: { readonly root: TreeRoot },
  value: Buffer,
  from: number,
  to: number,
  direction: Direction,
): Generator<number> {
  const { root } = tree;
  let rank = direction === 1 ? from : to - 1;
  for (const { leaf, ...rows } of leavesOf(pages, root, from, to, direction)) {
    const start = direction === 1 ? rows.from : rows.to - 1;
    for (let row = start; row >= rows.from && row < rows.to; row += direction, rank += direction) {
      if (!isAt(leaf.strings, row, value)) continue;
      invariant(tree.root === root, 'a tree was changed under its reader');
      yield rank;
    }
  }
}

function* leavesOf(
  pages: Pages,
  root: TreeRoot,
  from: number,
  to: number,
  direction: Direction,
): Generator<LeafRows> {
  let left = to - from;
  let isTold = false;
  if (left <= 0) return;
  const [path] = descend(pages, root, [aimAtRank(direction === 1 ? from : to - 1)]);
  const { page, row } = path!.at(-1)!;
  const levels = path!.slice(0, -1).map((step): Level => {
    return { page: step.page as InnerPage, row: step.row, ahead: step.row + direction };
  });
  const window = { pages: READ_AHEAD_PAGES_MIN };
  let leaf: LeafPage | undefined = page as LeafPage;
  let start = row;
  while (leaf !== undefined) {
    const rows: LeafRows =
      direction === 1
        ? { leaf, from: start, to: Math.min(rowsOf(leaf), start + left) }
        : { leaf, from: Math.max(0, start + 1 - left), to: start + 1 };
    yield rows;
    left -= rows.to - rows.from;
    if (!isTold && to - from - left > BEGUN_ENTRIES) {
      isTold = true;
      pages.willRead?.(to - from);
    }
    leaf = left > 0 ? nextLeaf(pages, levels, direction, left, window) : undefined;
    if (leaf !== undefined) start = direction === 1 ? 0 : rowsOf(leaf) - 1;
  }
}

/** Advances `levels` to the next leaf, and returns it. The caller ensures that there is one. */
function nextLeaf(
  pages: Pages,
  levels: Level[],
  direction: Direction,
  left: number,
  window: { pages: number },
): LeafPage {
  let depth = levels.length - 1;
  while (!hasRow(levels[depth]!.page, levels[depth]!.row + direction)) depth--;
  levels[depth]!.row += direction;
  for (;;) {
    const level = levels[depth]!;
    if (level.row === level.ahead) nameAhead(pages, level, direction, left, window);
    const page = pages.read(level.page.children[level.row]!);
    if (page.kind === 'leaf') return page;
    depth++;
    const row = direction === 1 ? 0 : rowsOf(page) - 1;
    levels[depth] = { page, row, ahead: row };
  }
}

/** Prefetches the next children, up to the window's size or the entries that are left to read. */
function nameAhead(
  pages: Pages,
  level: Level,
  direction: Direction,
  left: number,
  window: { pages: number },
): void {
  const { children, counts } = level.page;
  const wanted: number[] = [];
  let entries = 0;
  let row = level.row;
  while (hasRow(level.page, row) && entries < left && wanted.length < window.pages) {
    wanted.push(children[row]!);
    entries += counts[row]!;
    row += direction;
  }
  level.ahead = row;
  window.pages = Math.min(2 * window.pages, WINDOW_PAGES_MAX);
  prefetchAll(pages, wanted);
}

function hasRow(page: InnerPage, row: number): boolean {
  return row >= 0 && row < page.children.length;
}
