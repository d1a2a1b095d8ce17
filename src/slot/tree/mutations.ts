/**
 * B+tree mutations: inserts, replaces and removes entries in both kinds of tree (`ordered-tree.ts` and
 * `positional-tree.ts`). Changes that fit in one leaf take a fast path here. Changes that split or merge
 * pages go to `slot/tree/splice.ts`.
 *
 * A *splice* is the general algorithm, which replaces a range of entries and rebalances the tree. An entry's
 * *rank* is its zero-based position in the tree. An entry consists of `shape.width` byte strings: a value, or
 * a key and a value. A `Path` lists the page and the index within it at each level, from the root to a leaf.
 */
import { invariant } from '../../util/assert.js';
import { pushAll } from '../../util/lists.js';
import { byteListOf, replaceRange } from './byte-list.js';
import { cellCount, type InnerPage, LENGTH_BYTES, type LeafPage, pageSize, sizeOfCells } from './page.js';
import { isUnderfullSize } from './page-split.js';
import { splice } from './splice.js';
import {
  descend,
  type Pages,
  type Path,
  type PathStep,
  pathTo,
  selectByRank,
  type TreeRoot,
  type TreeShape,
} from './tree.js';

/**
 * Maximum bytes that one splice appends, unless a single entry is larger. This limits the memory in use at
 * one time.
 */
const APPEND_BYTES_MAX = 64 * 1024;
const NO_STRINGS: readonly Uint8Array[] = [];

/**
 * Replaces `removed` (0 or 1) entries at the end of `path` with the entries in `added`, and returns the new
 * root. Usually the leaf needs no split or merge, and only the leaf and the counts above it are written.
 * Otherwise this calls `splice`, which would also produce the same result in the usual case.
 */
export function replaceEntry(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  path: Path,
  removed: 0 | 1,
  added: readonly Uint8Array[],
): TreeRoot {
  if (added.length % shape.width !== 0)
    invariant(false, 'number of added strings is not a multiple of the entry width', {
      strings: added.length,
      width: shape.width,
    });
  const leaf = path.length === 0 ? undefined : tryUpdateLeaf(shape, path, removed, added);
  if (leaf === undefined)
    return splice(pages, shape, root, path, removed === 0 ? path : pathAfterEntry(path), byteListOf(added));
  pages.write(path.at(-1)!.number, leaf);
  pages.countLeaves?.(leaf, [path.at(-1)!]);
  const delta = added.length / shape.width - removed;
  if (delta === 0) return root;
  for (let depth = path.length - 2; depth >= 0; depth--) {
    const { number, page, index } = path[depth]!;
    const { children, counts, separators } = page as InnerPage;
    const newCounts = counts.slice();
    newCounts[index]! += delta;
    pages.write(number, { kind: 'inner', children, counts: newCounts, separators });
  }
  return { page: root.page, height: root.height, count: root.count + delta, nextPage: root.nextPage };
}

/**
 * Returns the updated leaf, or undefined if it would be empty, overfull, or so small that it must be merged
 * with a sibling.
 */
function tryUpdateLeaf(
  { pageBytesTarget, width }: TreeShape,
  path: Path,
  removed: 0 | 1,
  added: readonly Uint8Array[],
): LeafPage | undefined {
  const { page, index } = path.at(-1)!;
  const { strings } = page as LeafPage;
  const end = (index + removed) * width;
  const cells = cellCount(page) - removed + added.length / width;
  const removedBytes = removed === 0 ? 0 : sizeOfCells(page, index, index + 1);
  let delta = added.length * LENGTH_BYTES - removedBytes;
  for (const string of added) delta += string.length;
  const sizeBytes = pageSize(page) + delta;
  const isTooSmall =
    delta < 0 && path.length > 1 && isUnderfullSize('leaf', cells, sizeBytes, pageBytesTarget);
  if (cells === 0 || isTooSmall || (cells > 1 && sizeBytes > pageBytesTarget)) return undefined;
  return { kind: 'leaf', width, strings: replaceRange(strings, index * width, end, added) };
}

/** Removes the entries with ranks in [`from`, `to`). */
export function removeRange(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  from: number,
  to: number,
): TreeRoot {
  const first = Math.max(0, from);
  const last = Math.min(to, root.count) - 1;
  if (first > last) return root;
  if (first === last)
    return replaceEntry(pages, shape, root, pathTo(pages, root, selectByRank(first)), 1, NO_STRINGS);
  const [left, right] = descend(pages, root, [selectByRank(first), selectByRank(last)]);
  return splice(pages, shape, root, left!, pathAfterEntry(right!), byteListOf(NO_STRINGS));
}

/** Appends entries to the end of the tree, in batches of one splice each. */
export function appendAll(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  entries: Iterable<readonly Uint8Array[]>,
): TreeRoot {
  let newRoot = root;
  let batch: Uint8Array[] = [];
  let batchBytes = 0;
  const flush = (): void => {
    if (batch.length > 0) newRoot = insertAtRank(pages, shape, newRoot, newRoot.count, batch);
    batch = [];
    batchBytes = 0;
  };
  for (const entry of entries) {
    for (const string of entry) batchBytes += string.length + LENGTH_BYTES;
    pushAll(batch, entry);
    if (batchBytes >= APPEND_BYTES_MAX) flush();
  }
  flush();
  return newRoot;
}

export function insertAtRank(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  rank: number,
  added: readonly Uint8Array[],
): TreeRoot {
  return replaceEntry(pages, shape, root, pathTo(pages, root, selectByRank(rank)), 0, added);
}

function pathAfterEntry(path: Path): PathStep[] {
  const last = path.at(-1)!;
  return [...path.slice(0, -1), { ...last, index: last.index + 1 }];
}
