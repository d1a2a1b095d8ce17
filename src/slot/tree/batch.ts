/**
 * Batched lookups and updates for the ordered B+tree: reads or changes many keys in one pass.
 *
 * The tree stores one large collection, and only some of its pages are in memory. Reading a missing page
 * restarts the command after a load, so looking up keys one at a time would cause a restart for each. A
 * *cell* is an entry of a leaf or a child reference of an inner page, and a child's *separator* is the lower
 * bound of its keys.
 *
 * The sorted keys are partitioned among the children at each level. Each page is therefore read once, however
 * many of the keys it holds, and the missing pages of a level are loaded together. An update then rebuilds
 * each affected page once, from the leaves up, and splits an overfull page into as many pages as it needs. An
 * empty tree is bulk-loaded with full pages.
 *
 * Pages that became underfull are merged with their siblings after the pass (`slot/tree/splice.ts`). The pass
 * prefetches the siblings of all underfull leaves together.
 */
import { invariant } from '../../util/assert.js';
import { type ByteList, byteListOf, type ListSlice, NO_BYTES, replaceRange, stringAt } from './byte-list.js';
import {
  cellCount,
  concatSlices,
  findChildIndex,
  findKeyIndex,
  hasKeyAt,
  type InnerPage,
  isKeyBeforeChild,
  type LeafPage,
  leafFromSlices,
  type PageNumber,
  pageSize,
  sizeOfCells,
  subtreeCount,
  type TreePage,
} from './page.js';
import { computeSplitPoints, type FillPolicy, fitsInPage, isUnderfullSize } from './page-split.js';
import { type Child, draftSlice, PageWriter, pageSlice, separatorOfChild } from './page-writer.js';
import { rebalancePath } from './splice.js';
import {
  isAtEnd,
  isAtStart,
  type Pages,
  type PathStep,
  prefetchAll,
  selectByKey,
  type TreeRoot,
  type TreeShape,
} from './tree.js';

export interface KeyChange {
  readonly key: Buffer;
  /** The new value, or undefined to delete the key. */
  readonly value: Buffer | undefined;
}

/** A child without a separator keeps the separator of the cell that it replaces. */
type StoredChild = Omit<Child, 'separator'> & Partial<Pick<Child, 'separator'>>;

export interface ChangedTree {
  readonly root: TreeRoot;
  /** The previous value of each key. */
  readonly previous: readonly (Buffer | undefined)[];
}

/** A page on the path to at least one of the keys. */
class VisitedPage {
  page!: TreePage;
  /** For a leaf, the page after the update. Identical to `page` if nothing changed. */
  content!: TreePage;
  /** The children that are on the path to at least one key, in order. */
  visitedChildren: readonly VisitedPage[] = NO_CHILDREN;

  constructor(
    readonly number: PageNumber,
    /** The page's index in its parent. */
    readonly index: number,
    /** The keys with indexes in [`from`, `to`) belong in this page's subtree. */
    readonly from: number,
    readonly to: number,
  ) {}

  read(pages: Pages): void {
    this.page = pages.read(this.number);
    this.content = this.page;
  }
}

const NO_CHILDREN: readonly VisitedPage[] = [];

/** Returns the values of `keys`, which must be sorted. */
export function lookupKeys(pages: Pages, root: TreeRoot, keys: readonly Buffer[]): (Buffer | undefined)[] {
  const values: (Buffer | undefined)[] = [];
  for (const { page, from, to } of visitLevels(pages, root, keys).at(-1) ?? []) {
    const leaf = page as LeafPage;
    for (let i = from; i < to; i++) {
      const index = findKeyIndex(leaf, keys[i]!);
      values.push(hasKeyAt(leaf, index, keys[i]!) ? stringAt(leaf.strings, 2 * index + 1) : undefined);
    }
  }
  return root.height === 0 ? keys.map(() => undefined) : values;
}

/** Applies `changes`, which must be sorted by key and contain no key twice. */
export function changeKeys(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  changes: readonly KeyChange[],
): ChangedTree {
  const update = new BatchUpdate(pages, shape, root, changes);
  let newRoot = update.run();
  const [keys, visited] = [changes.length, update.previous.length];
  invariant(visited === keys, 'batch update did not visit each key exactly once', { keys, met: visited });
  for (const key of update.underfullKeys) newRoot = rebalancePath(pages, shape, newRoot, selectByKey(key));
  return { root: newRoot, previous: update.previous };
}

/**
 * Returns the pages on the paths to the sorted `keys`, level by level. Returns no levels for an empty tree.
 */
function visitLevels(pages: Pages, root: TreeRoot, keys: readonly Buffer[]): VisitedPage[][] {
  if (root.height === 0 || keys.length === 0) return [];
  const levels: VisitedPage[][] = [];
  let level = [new VisitedPage(root.page, 0, 0, keys.length)];
  for (;;) {
    if (levels.length > 0)
      prefetchAll(
        pages,
        level.map(({ number }) => number),
      );
    for (const visit of level) visit.read(pages);
    levels.push(level);
    if (levels.length === root.height) return levels;
    const next: VisitedPage[] = [];
    for (const parent of level) {
      parent.visitedChildren = partitionKeys(parent, keys);
      for (const visit of parent.visitedChildren) next.push(visit);
    }
    level = next;
  }
}

/** Partitions an inner page's keys among its children. */
function partitionKeys({ page, from, to }: VisitedPage, keys: readonly Buffer[]): VisitedPage[] {
  const visits: VisitedPage[] = [];
  const inner = page as InnerPage;
  for (let start = from; start < to;) {
    const index = findChildIndex(inner, keys[start]!);
    let end = start + 1;
    if (index === inner.children.length - 1) end = to;
    while (end < to && isKeyBeforeChild(inner, index + 1, keys[end]!)) end++;
    visits.push(new VisitedPage(inner.children[index]!, index, start, end));
    start = end;
  }
  return visits;
}

class BatchUpdate {
  readonly previous: (Buffer | undefined)[] = [];
  /**
   * One key from each page that became underfull. The keys are used to find these pages again for merging.
   */
  readonly underfullKeys: Buffer[] = [];
  private readonly writer: PageWriter;
  private readonly keys: readonly Buffer[];
  /**
   * The new keys and values, two strings per change. Built lazily, because a single change in a leaf does not
   * need it.
   */
  private addedCache: ByteList | undefined;
  private fillPolicy: FillPolicy = 'even';

  constructor(
    private readonly pages: Pages,
    private readonly shape: TreeShape,
    private readonly root: TreeRoot,
    private readonly changes: readonly KeyChange[],
  ) {
    this.writer = new PageWriter(pages, shape, root);
    this.keys = changes.map(({ key }) => key);
  }

  private get added(): ByteList {
    this.addedCache ??= byteListOf(
      this.changes.flatMap(({ key, value }) => (value === undefined ? [NO_BYTES, NO_BYTES] : [key, value])),
    );
    return this.addedCache;
  }

  run(): TreeRoot {
    const { pages, root } = this;
    const levels = visitLevels(pages, root, this.keys);
    const [rootVisit] = levels[0] ?? [];
    if (rootVisit === undefined) return this.build();
    this.fillPolicy = chooseFillPolicy(levels, this.keys);
    for (const leaf of levels.at(-1)!) leaf.content = this.applyToLeaf(leaf);
    this.prefetchSiblings(levels.at(-2) ?? []);
    const page = this.applyToSubtree(rootVisit);
    if (page === rootVisit.page) return this.writer.unchangedRoot(root);
    return this.writer.storeRoot({ page, separator: NO_BYTES }, [rootVisit], this.fillPolicy, root.height);
  }

  private build(): TreeRoot {
    const slices: ListSlice[] = [];
    this.changes.forEach(({ value }, i) => {
      this.previous.push(undefined);
      if (value !== undefined) slices.push({ list: this.added, from: 2 * i, to: 2 * i + 2 });
    });
    if (slices.length === 0) return this.root;
    return this.writer.storeRoot({ page: leafFromSlices(2, slices), separator: NO_BYTES }, [], 'first', 1);
  }

  /** Returns the leaf with its changes applied, or the same leaf if nothing changed. */
  private applyToLeaf({ page, from, to }: VisitedPage): LeafPage {
    const leaf = page as LeafPage;
    if (to === from + 1) return this.applyOneToLeaf(leaf, this.changes[from]!);
    const slices: ListSlice[] = [];
    let copyFrom = 0;
    for (let i = from; i < to; i++) {
      const { key, value } = this.changes[i]!;
      const index = findKeyIndex(leaf, key);
      const previous = hasKeyAt(leaf, index, key) ? stringAt(leaf.strings, 2 * index + 1) : undefined;
      this.previous.push(previous);
      if (previous === value || (value !== undefined && previous?.equals(value))) continue;
      if (index > copyFrom) slices.push({ list: leaf.strings, from: 2 * copyFrom, to: 2 * index });
      if (value !== undefined) slices.push({ list: this.added, from: 2 * i, to: 2 * i + 2 });
      copyFrom = previous === undefined ? index : index + 1;
    }
    if (slices.length === 0 && copyFrom === 0) return leaf;
    slices.push({ list: leaf.strings, from: 2 * copyFrom, to: 2 * cellCount(leaf) });
    return leafFromSlices(2, slices);
  }

  /** Applies a single change to a leaf. This fast path is the usual case in a large tree. */
  private applyOneToLeaf(leaf: LeafPage, { key, value }: KeyChange): LeafPage {
    const index = findKeyIndex(leaf, key);
    const previous = hasKeyAt(leaf, index, key) ? stringAt(leaf.strings, 2 * index + 1) : undefined;
    this.previous.push(previous);
    if (previous === value || (value !== undefined && previous?.equals(value))) return leaf;
    const end = 2 * (previous === undefined ? index : index + 1);
    const strings = replaceRange(leaf.strings, 2 * index, end, value === undefined ? [] : [key, value]);
    return { kind: 'leaf', width: 2, strings };
  }

  /** Prefetches the siblings that underfull leaves will be merged with. */
  private prefetchSiblings(parents: readonly VisitedPage[]): void {
    const wanted: PageNumber[] = [];
    for (const { page, visitedChildren } of parents) {
      const { children } = page as InnerPage;
      for (const child of visitedChildren) {
        if (!this.becameUnderfull(child, child.content)) continue;
        for (const index of [child.index - 1, child.index + 1])
          if (index in children) wanted.push(children[index]!);
      }
    }
    if (wanted.length > 0) prefetchAll(this.pages, wanted);
  }

  /**
   * Stores the changed pages below `visit` and returns its new content, or `visit.page` itself if nothing
   * changed.
   */
  private applyToSubtree(visit: VisitedPage): TreePage {
    if (visit.page.kind === 'leaf') return visit.content;
    const { page, visitedChildren } = visit;
    const stored = visitedChildren.map((child) => this.store(page, child));
    const sameChildren = visitedChildren.every(
      ({ number }, i) => stored[i]!.length === 1 && stored[i]![0]!.number === number,
    );
    if (!sameChildren) return this.replaceChildren(page, visitedChildren, stored);
    if (visitedChildren.every(({ index }, i) => page.counts[index] === stored[i]![0]!.count)) return page;
    const counts = page.counts.slice();
    visitedChildren.forEach(({ index }, i) => {
      counts[index] = stored[i]![0]!.count;
    });
    return { ...page, counts };
  }

  private replaceChildren(
    page: InnerPage,
    visitedChildren: readonly VisitedPage[],
    stored: readonly (readonly StoredChild[])[],
  ): TreePage {
    const slices = [];
    let copyFrom = 0;
    for (const [i, { index }] of visitedChildren.entries()) {
      const children = stored[i]!.map((child) => ({ separator: separatorOfChild(page, index), ...child }));
      slices.push(pageSlice(page, copyFrom, index));
      if (children.length > 0)
        slices.push(
          draftSlice({ page: this.writer.buildInnerPage(children), separator: children[0]!.separator }),
        );
      copyFrom = index + 1;
    }
    return concatSlices(page, [...slices, pageSlice(page, copyFrom, cellCount(page))]);
  }

  /**
   * Stores a changed child. In nearly all cases one page replaces another and keeps its separator. The
   * separator is then omitted from the result, because allocating a Buffer for it would cost as much as the
   * search.
   */
  private store(parent: InnerPage, child: VisitedPage): StoredChild[] {
    const page = this.applyToSubtree(child);
    const { number } = child;
    if (page === child.page) return [{ number, count: parent.counts[child.index]! }];
    this.recordIfUnderfull(child, page);
    const cells = cellCount(page);
    if (cells === 0 || !fitsInPage(page, 0, cells, this.shape.pageBytesTarget))
      return this.writer.store(
        { page, separator: separatorOfChild(parent, child.index) },
        [child],
        this.fillPolicy,
      );
    this.pages.write(number, page);
    this.pages.countLeaves?.(page, [child]);
    return [{ number, count: subtreeCount(page) }];
  }

  private recordIfUnderfull(visit: VisitedPage, page: TreePage): void {
    const cells = cellCount(page);
    const { pageBytesTarget: target } = this.shape;
    if (cells === 0) return;
    if (fitsInPage(page, 0, cells, target)) {
      if (this.becameUnderfull(visit, page)) this.underfullKeys.push(this.keys[visit.from]!);
      return;
    }
    // Splitting around an entry that fills most of a page can leave the first or last part underfull.
    if (page.kind === 'inner' || this.fillPolicy !== 'even') return;
    const splitPoints = computeSplitPoints(page, target, this.fillPolicy);
    const isPartUnderfull = (from: number, to: number): boolean =>
      isUnderfullSize('leaf', to - from, sizeOfCells(page, from, to), target);
    if (isPartUnderfull(0, splitPoints[1]!)) this.underfullKeys.push(stringAt(page.strings, 0));
    if (isPartUnderfull(splitPoints.at(-1)!, cells))
      this.underfullKeys.push(stringAt(page.strings, 2 * cells - 2));
  }

  private becameUnderfull(visit: VisitedPage, page: TreePage): boolean {
    const sizeBytes = pageSize(page);
    const underfull = isUnderfullSize(page.kind, cellCount(page), sizeBytes, this.shape.pageBytesTarget);
    return underfull && sizeBytes < pageSize(visit.page);
  }
}

/**
 * Chooses how to split pages. If all keys are inserted at one end of the tree, pages are filled completely,
 * because later keys are likely to be inserted there too.
 */
function chooseFillPolicy(levels: readonly (readonly VisitedPage[])[], keys: readonly Buffer[]): FillPolicy {
  if (levels.some(({ length }) => length > 1)) return 'even';
  const pages = levels.map(([visit]) => visit!);
  const leaf = pages.at(-1)!.page as LeafPage;
  const pathToKey = (key: Buffer): PathStep[] => {
    return pages.map(({ number, page }, i) => ({
      number,
      page,
      index: pages[i + 1]?.index ?? findKeyIndex(leaf, key),
    }));
  };
  if (isAtEnd(pathToKey(keys[0]!), pages.length - 1)) return 'first';
  const last = keys.at(-1)!;
  return !hasKeyAt(leaf, 0, last) && isAtStart(pathToKey(last), pages.length - 1) ? 'last' : 'even';
}
