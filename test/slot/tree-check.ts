/** Checks the invariants of a B+tree on all of its pages. The head of src/slot/tree/tree.ts lists them. */
import assert from 'node:assert/strict';
import { stringAt } from '../../src/slot/tree/byte-list.js';
import {
  cellCount,
  decodePage,
  encodePage,
  type InnerPage,
  type LeafPage,
  type PageNumber,
  pageSize,
  pagesEqual,
  sizeOfCells,
  type TreePage,
} from '../../src/slot/tree/page.js';
import type { TreeRoot, TreeShape } from '../../src/slot/tree/tree.js';
import type { PageStore } from './tree-store.js';

export interface TreeSummary {
  readonly rows: readonly (readonly Buffer[])[];
  readonly leaves: number;
  readonly leafBytes: number;
}

interface Traversal {
  readonly store: PageStore;
  readonly shape: TreeShape;
  /** If true, all entries have always been small, so pages must be well filled. */
  readonly fill: boolean;
  readonly height: number;
  readonly seen: Set<PageNumber>;
  readonly rows: Buffer[][];
  leaves: number;
  leafBytes: number;
}

/** A page's position in the tree: its depth, its key bounds, and whether it is on the left or right edge. */
interface PageContext {
  readonly depth: number;
  readonly low: Buffer | undefined;
  readonly high: Buffer | undefined;
  readonly isFirst: boolean;
  readonly isLast: boolean;
}

/** Checks a tree. The store must contain no other pages. */
export function checkTree(store: PageStore, root: TreeRoot, shape: TreeShape, fill = false): TreeSummary {
  const height = root.height;
  const traversal: Traversal = {
    store,
    shape,
    fill,
    height,
    seen: new Set(),
    rows: [],
    leaves: 0,
    leafBytes: 0,
  };
  assert.equal(root.count === 0, root.page === 0);
  assert.equal(root.count === 0, height === 0);
  const context = { depth: 1, low: undefined, high: undefined, isFirst: true, isLast: true };
  if (root.count > 0) assert.equal(checkPage(traversal, root.page, context), root.count);
  assert.equal(traversal.seen.size, store.pages.size, 'the store has unreferenced pages');
  for (const page of traversal.seen) assert.ok(page < root.nextPage, `page ${page}, next ${root.nextPage}`);
  return traversal;
}

function checkPage(traversal: Traversal, number: PageNumber, context: PageContext): number {
  const page = traversal.store.pages.get(number);
  assert.ok(page !== undefined, `page ${number} is missing`);
  assert.ok(!traversal.seen.has(number), `page ${number} is referred to twice`);
  traversal.seen.add(number);
  assert.ok(pagesEqual(decodePage(encodePage(page)), page), 'the page round-trips');
  assert.equal(page.kind === 'leaf', context.depth === traversal.height, 'all leaves are at one depth');
  checkSize(traversal, page, context);
  return page.kind === 'leaf' ? checkLeaf(traversal, page, context) : checkInner(traversal, page, context);
}

function checkSize({ shape, fill }: Traversal, page: TreePage, context: PageContext): void {
  const rows = cellCount(page);
  const target = shape.pageBytesTarget;
  assert.ok(rows > 0, 'an empty page');
  assert.ok(rows <= (page.kind === 'leaf' ? 1 : 3) || pageSize(page) <= target, `${pageSize(page)} bytes`);
  if (context.isFirst && context.isLast && page.kind === 'inner')
    assert.ok(rows > 1, 'the root has only one child');
  if (context.isFirst || context.isLast) return;
  if (page.kind === 'inner') assert.ok(rows > 1, 'an inner page with one child');
  if (fill) assert.ok(pageSize(page) >= target / 3, `${page.kind} of ${pageSize(page)} bytes, ${rows} rows`);
}

function checkLeaf(traversal: Traversal, page: LeafPage, { low, high }: PageContext): number {
  const { width } = traversal.shape;
  assert.equal(page.width, width);
  const own = Array.from({ length: cellCount(page) }, (_, row) =>
    Array.from({ length: width }, (_, i) => stringAt(page.strings, row * width + i)),
  );
  traversal.rows.push(...own);
  traversal.leaves++;
  traversal.leafBytes += sizeOfCells(page, 0, own.length);
  if (width === 1) return own.length;
  const keys = own.map(([key]) => key!);
  for (let i = 1; i < keys.length; i++) assert.ok(Buffer.compare(keys[i - 1]!, keys[i]!) < 0, 'key order');
  if (low) assert.ok(Buffer.compare(low, keys[0]!) <= 0, 'below the separator');
  if (high) assert.ok(Buffer.compare(keys.at(-1)!, high) < 0, 'above the next separator');
  return own.length;
}

function checkInner(traversal: Traversal, page: InnerPage, context: PageContext): number {
  const { separators, children, counts } = page;
  assert.equal(separators === undefined, traversal.shape.width === 1);
  let total = 0;
  for (const [row, child] of children.entries()) {
    const bound = (at: number): Buffer | undefined => separators && stringAt(separators, at);
    const isLastRow = row === children.length - 1;
    if (row === 0)
      assert.equal(
        bound(0)?.length ?? 0,
        0,
        'the first separator is empty, because the parent has that bound',
      );
    const count = checkPage(traversal, child, {
      depth: context.depth + 1,
      low: row === 0 ? context.low : bound(row),
      high: isLastRow ? context.high : bound(row + 1),
      isFirst: context.isFirst && row === 0,
      isLast: context.isLast && isLastRow,
    });
    assert.equal(counts[row], count, "the count matches the child's entries");
    total += count;
  }
  return total;
}
