/**
 * Inserts, replaces and removes entries, for both kinds of tree (ordered-tree.ts, positional-tree.ts). The general case is in splice.ts.
 */
import { invariant } from '../../util/assert.js';
import { pushAll } from '../../util/lists.js';
import { listOf, replacedIn } from './byte-list.js';
import { type InnerPage, LENGTH_BYTES, type LeafPage, rowsOf, sizeOf, sizeOfRows } from './page.js';
import { isSlim } from './page-split.js';
import { splice } from './splice.js';
import {
  aimAtRank,
  descend,
  type Pages,
  type Path,
  pathTo,
  type Step,
  type TreeRoot,
  type TreeShape,
} from './tree.js';

/** Most bytes that one splice appends, unless a single entry is larger: bounds the memory that it takes at a time. */
const APPEND_BYTES_MAX = 64 * 1024;
const NONE: readonly Uint8Array[] = [];

/**
 * Replaces `removed` (0 or 1) entries at the path's end by those of `added`. Usually the leaf needs no split or join: then only it and the
 * counts above it are written. Otherwise this calls `splice`, which would give the same result in the usual case, too.
 */
export function replaceRow(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  path: Path,
  removed: 0 | 1,
  added: readonly Uint8Array[],
): TreeRoot {
  if (added.length % shape.width !== 0)
    invariant(false, 'a part of an entry is added', { strings: added.length, width: shape.width });
  const leaf = path.length === 0 ? undefined : changedLeaf(shape, path, removed, added);
  if (leaf === undefined)
    return splice(pages, shape, root, path, removed === 0 ? path : pastIt(path), listOf(added));
  pages.write(path.at(-1)!.number, leaf);
  const more = added.length / shape.width - removed;
  if (more === 0) return root;
  for (let depth = path.length - 2; depth >= 0; depth--) {
    const { number, page, row } = path[depth]!;
    const { children, counts, separators } = page as InnerPage;
    const recounted = counts.slice();
    recounted[row]! += more;
    pages.write(number, { kind: 'inner', children, counts: recounted, separators });
  }
  return { page: root.page, height: root.height, count: root.count + more, nextPage: root.nextPage };
}

/** The changed leaf; undefined when it would be empty, too large, or so small that it has to be joined with a neighbour. */
function changedLeaf(
  { pageBytesTarget, width }: TreeShape,
  path: Path,
  removed: 0 | 1,
  added: readonly Uint8Array[],
): LeafPage | undefined {
  const { page, row } = path.at(-1)!;
  const { strings } = page as LeafPage;
  const end = (row + removed) * width;
  const rows = rowsOf(page) - removed + added.length / width;
  const taken = removed === 0 ? 0 : sizeOfRows(page, row, row + 1);
  let more = added.length * LENGTH_BYTES - taken;
  for (const string of added) more += string.length;
  const sizeBytes = sizeOf(page) + more;
  const isSmall = more < 0 && path.length > 1 && isSlim('leaf', rows, sizeBytes, pageBytesTarget);
  if (rows === 0 || isSmall || (rows > 1 && sizeBytes > pageBytesTarget)) return undefined;
  return { kind: 'leaf', width, strings: replacedIn(strings, row * width, end, added) };
}

/** Removes the entries of the ranks from `from` to before `to`. */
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
  if (first === last) return replaceRow(pages, shape, root, pathTo(pages, root, aimAtRank(first)), 1, NONE);
  const [left, right] = descend(pages, root, [aimAtRank(first), aimAtRank(last)]);
  return splice(pages, shape, root, left!, pastIt(right!), listOf(NONE));
}

/** Appends entries at the end, many with each splice. */
export function appendAll(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  entries: Iterable<readonly Uint8Array[]>,
): TreeRoot {
  let grown = root;
  let batch: Uint8Array[] = [];
  let batchBytes = 0;
  const flush = (): void => {
    if (batch.length > 0) grown = insertAtRank(pages, shape, grown, grown.count, batch);
    batch = [];
    batchBytes = 0;
  };
  for (const entry of entries) {
    for (const string of entry) batchBytes += string.length + LENGTH_BYTES;
    pushAll(batch, entry);
    if (batchBytes >= APPEND_BYTES_MAX) flush();
  }
  flush();
  return grown;
}

export function insertAtRank(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  rank: number,
  added: readonly Uint8Array[],
): TreeRoot {
  return replaceRow(pages, shape, root, pathTo(pages, root, aimAtRank(rank)), 0, added);
}

function pastIt(path: Path): Step[] {
  const last = path.at(-1)!;
  return [...path.slice(0, -1), { ...last, row: last.row + 1 }];
}
