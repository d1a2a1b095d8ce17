/**
 * B+tree splice, the general algorithm for modifying a tree: replaces the entries between two positions with
 * zero or more new entries, and splits and merges pages as needed. Simple changes bypass it (`mutations.ts`),
 * and batched changes (`slot/tree/batch.ts`) use it only to merge underfull pages.
 *
 * The two positions are given as *paths*, which list the page and the index within it at each depth, from the
 * root (depth 0) to a leaf. A *cell* is an entry of a leaf or a child reference of an inner page. A
 * *separator* is the lower bound of a child's keys, and a *rank* is an entry's zero-based position in the
 * tree.
 *
 * The splice works from the leaves up. At each level it builds one draft, a page of unlimited size that
 * consists of the cells left of the change, the result of the level below, and the cells right of the change.
 * It splits the draft into pages (`page-split.ts`) and passes them to the level above. Inserts, deletes and
 * long range deletes (whose two ends meet in one draft) all use this code.
 *
 * - A draft that shrank below a third of a page is merged with a sibling. A sibling that fits in one page
 *   with the draft is preferred. Otherwise the merged result is split in half. Only children of the same
 *   parent are siblings.
 * - If a leaf is split around an entry that fills most of a page, the small parts at its ends are merged into
 *   the siblings if they fit. Otherwise every insert next to such an entry would create a page.
 * - Entries added at either end of the tree fill their pages completely, even when added one at a time. The
 *   last page of a level may therefore be small while it grows. Only a draft that shrank is merged.
 * - An unchanged page is not written and keeps its number. Once a page comes out unchanged, the levels above
 *   it are skipped.
 * - An underfull draft may have no sibling until its parent is merged with another page. Such an orphan is
 *   revisited in another pass from the new root.
 * - All siblings that may be needed, on all levels, are loaded in one prefetch.
 */
import { pushAll } from '../../util/lists.js';
import { type ByteList, byteListOf, NO_BYTES } from './byte-list.js';
import {
  cellCount,
  concatSlices,
  type InnerPage,
  type LeafPage,
  type PageNumber,
  pageSize,
  sizeOfCells,
  type TreePage,
} from './page.js';
import {
  computeSplitPoints,
  type FillPolicy,
  fitsInPage,
  isUnderfullSize,
  unsplittableCells,
} from './page-split.js';
import {
  type Child,
  draftSlice,
  type PageDraft,
  PageWriter,
  pageSlice,
  type ReplacedPage,
  separatorOfChild,
} from './page-writer.js';
import {
  type ChildSelector,
  descend,
  freeSubtrees,
  isAtEnd,
  isAtStart,
  type Pages,
  type Path,
  type PathStep,
  prefetchAll,
  rankOf,
  selectByRank,
  type TreeRoot,
  type TreeShape,
} from './tree.js';

/**
 * Replaces the entries from the end of path `left` up to but excluding the end of path `right` with
 * `entries`, and returns the new root. Both paths are empty for an empty tree. `right` must not point to the
 * first entry of a leaf, unless `left` points into the same leaf.
 */
export function splice(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  left: Path,
  right: Path,
  entries: ByteList,
): TreeRoot {
  const change = new Splice(pages, shape, root, left, right);
  const newRoot = change.run(entries);
  const { orphanRank } = change;
  return orphanRank === undefined ? newRoot : rebalancePath(pages, shape, newRoot, selectByRank(orphanRank));
}

/** Merges the underfull pages on one path with their siblings. No entries change. */
export function rebalancePath(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  selector: ChildSelector,
): TreeRoot {
  let newRoot = root;
  let next: ChildSelector | undefined = selector;
  // Each pass fixes the orphan of one level, so the tree's height limits the number of passes.
  for (
    let passesLeft = root.height;
    passesLeft > 0 && next !== undefined && newRoot.height > 0;
    passesLeft--
  ) {
    const path = descend(pages, newRoot, [next])[0]!;
    const pass = new Splice(pages, shape, newRoot, path, path, true);
    newRoot = pass.run(byteListOf([]));
    next = pass.orphanRank === undefined ? undefined : selectByRank(pass.orphanRank);
  }
  return newRoot;
}

const SIDES = ['left', 'right'] as const;
type Side = (typeof SIDES)[number];

interface Sibling extends ReplacedPage, PageDraft {}

class Splice {
  private readonly writer: PageWriter;
  /** `firstIndex` and `lastIndex` are the first and last cell in the parent level that the draft replaces. */
  private firstIndex = 0;
  private lastIndex = 0;
  /** Rank of the first entry of an underfull draft that could not be merged with a sibling. */
  private unmergedRank: number | undefined;
  /**
   * Set to `unmergedRank` once an ancestor of that draft has been merged, because the underfull page may then
   * have siblings.
   */
  orphanRank: number | undefined;

  constructor(
    private readonly pages: Pages,
    private readonly shape: TreeShape,
    private readonly root: TreeRoot,
    private readonly left: Path,
    private readonly right: Path,
    /** True if this splice only merges underfull pages and changes no entries. */
    private readonly isRebalanceOnly = false,
  ) {
    this.writer = new PageWriter(pages, shape, root);
  }

  run(entries: ByteList): TreeRoot {
    const added: LeafPage = { kind: 'leaf', width: this.shape.width, strings: entries };
    if (this.left.length === 0)
      return this.writer.storeRoot({ page: added, separator: NO_BYTES }, [], 'first', 1);
    let draft = this.leafDraft(added);
    this.prefetchSiblings(draft);
    this.freeBetween();
    for (let depth = this.leafDepth; depth > 0; depth--) {
      const children = this.storeLevel(depth, draft);
      const updatedParent = this.tryUpdateCount(depth - 1, children);
      if (updatedParent === this.left[depth - 1]!.page && !this.isRebalanceOnly)
        return this.writer.unchangedRoot(this.root);
      const separator = this.separatorAt(depth - 1);
      draft = { page: updatedParent ?? this.buildInnerPage(depth - 1, children), separator };
    }
    return this.writer.storeRoot(draft, this.replacedAt(0), this.fillPolicyAt(0), this.root.height);
  }

  private get leafDepth(): number {
    return this.left.length - 1;
  }

  private leafDraft(added: LeafPage): PageDraft {
    const left = this.left[this.leafDepth]!;
    const right = this.right[this.leafDepth]!;
    const page = concatSlices(added, [
      pageSlice(left.page, 0, left.index),
      pageSlice(added, 0, cellCount(added)),
      pageSlice(right.page, right.index, cellCount(right.page)),
    ]);
    return { page, separator: this.separatorAt(this.leafDepth) };
  }

  /**
   * Updates the parent without rebuilding it in the usual case, in which a single child kept its page number
   * and only its count may differ. Returns undefined in all other cases.
   */
  private tryUpdateCount(depth: number, children: readonly Child[]): TreePage | undefined {
    const { page, number } = this.left[depth]!;
    const child = children[0];
    const { firstIndex: index, lastIndex } = this;
    if (page.kind === 'leaf' || number !== this.right[depth]!.number || index !== lastIndex) return undefined;
    if (child === undefined || children.length > 1 || child.number !== page.children[index]) return undefined;
    if (child.count === page.counts[index]) return page;
    return { ...page, counts: page.counts.with(index, child.count) };
  }

  private buildInnerPage(depth: number, children: readonly Child[]): TreePage {
    const left = this.left[depth]!.page;
    const right = this.right[depth]!.page;
    return concatSlices(left, [
      pageSlice(left, 0, this.firstIndex),
      draftSlice({
        page: this.writer.buildInnerPage(children),
        separator: children[0]?.separator ?? NO_BYTES,
      }),
      pageSlice(right, this.lastIndex + 1, cellCount(right)),
    ]);
  }

  /** Stores a level's draft as pages, after merging it with siblings if it is underfull. */
  private storeLevel(depth: number, draft: PageDraft): Child[] {
    this.firstIndex = this.left[depth - 1]!.index;
    this.lastIndex = this.right[depth - 1]!.index;
    const replaced = this.replacedAt(depth);
    const mustMerge = this.mustMerge(depth, draft.page);
    const merged = mustMerge
      ? this.mergeWithSiblings(depth, draft, replaced)
      : this.mergeUnderfullEnds(depth, draft, replaced);
    if (merged !== draft) this.orphanRank ??= this.unmergedRank;
    else if (mustMerge && cellCount(draft.page) > 0) this.unmergedRank ??= rankOf(this.left.slice(0, depth));
    return this.writer.store(merged, replaced, merged === draft ? this.fillPolicyAt(depth) : 'even');
  }

  private mergeWithSiblings(depth: number, draft: PageDraft, replaced: ReplacedPage[]): PageDraft {
    let merged = draft;
    for (const mustFit of [true, false]) {
      for (const side of SIDES) {
        const sibling = this.isUnderfull(merged.page) ? this.readSibling(side, depth) : undefined;
        if (sibling === undefined) continue;
        const shouldMerge = mustFit ? this.fitTogether(side, merged, sibling) : cellCount(sibling.page) > 1;
        if (shouldMerge) merged = this.absorbSibling(side, merged, sibling, replaced);
      }
    }
    return merged;
  }

  private mergeUnderfullEnds(depth: number, draft: PageDraft, replaced: ReplacedPage[]): PageDraft {
    let merged = draft;
    for (const [side, end] of this.underfullEnds(depth, draft.page)) {
      const sibling = this.readSibling(side, depth);
      if (sibling === undefined || pageSize(sibling.page) + end > this.shape.pageBytesTarget) continue;
      merged = this.absorbSibling(side, merged, sibling, replaced);
    }
    return merged;
  }

  /**
   * Returns the sizes of the first and last parts that a leaf draft will be split into, for those that would
   * be underfull.
   */
  private underfullEnds(depth: number, page: TreePage): [side: Side, sizeBytes: number][] {
    const target = this.shape.pageBytesTarget;
    if (depth !== this.leafDepth || fitsInPage(page, 0, cellCount(page), target)) return [];
    const splitPoints = computeSplitPoints(page, target, this.fillPolicyAt(depth));
    const first = sizeOfCells(page, 0, splitPoints[1]!);
    const last = sizeOfCells(page, splitPoints.at(-1)!, cellCount(page));
    const ends: [Side, number][] = [
      ['left', first],
      ['right', last],
    ];
    return ends.filter(([, sizeBytes]) => isUnderfullSize('leaf', 1, sizeBytes, target));
  }

  /**
   * Reads the draft's sibling on the given side. Returns undefined if there is none or it has already been
   * merged.
   */
  private readSibling(side: Side, depth: number): Sibling | undefined {
    const { parent, index, number } = this.locateSibling(side, depth);
    const isMerged = side === 'left' ? this.firstIndex <= index : this.lastIndex >= index;
    if (isMerged || number === undefined) return undefined;
    return { number, page: this.pages.read(number), separator: separatorOfChild(parent, index) };
  }

  private locateSibling(
    side: Side,
    depth: number,
  ): { readonly parent: InnerPage; readonly index: number; readonly number: PageNumber | undefined } {
    const step = side === 'left' ? this.left[depth - 1]! : this.right[depth - 1]!;
    const parent = step.page as InnerPage;
    const index = side === 'left' ? step.index - 1 : step.index + 1;
    return { parent, index, number: parent.children[index] };
  }

  private fitTogether(side: Side, draft: PageDraft, sibling: Sibling): boolean {
    const cells = cellCount(draft.page) + cellCount(sibling.page);
    const bound = side === 'left' ? draft.separator : sibling.separator;
    const sizeBytes =
      pageSize(draft.page) + pageSize(sibling.page) + (draft.page.kind === 'leaf' ? 0 : bound.length);
    return cells <= unsplittableCells(draft.page) || sizeBytes <= this.shape.pageBytesTarget;
  }

  private absorbSibling(side: Side, draft: PageDraft, sibling: Sibling, replaced: ReplacedPage[]): PageDraft {
    replaced.push(sibling);
    if (side === 'left') this.firstIndex--;
    else this.lastIndex++;
    const [first, second] = side === 'left' ? [sibling, draft] : [draft, sibling];
    // An empty draft takes over the sibling's page unchanged, because that page may be large and must not be
    // rewritten.
    const page =
      cellCount(draft.page) === 0
        ? sibling.page
        : concatSlices(draft.page, [draftSlice(first), draftSlice(second)]);
    return { page, separator: first.separator };
  }

  private mustMerge(depth: number, page: TreePage): boolean {
    const left = this.left[depth]!;
    const shrank = left.number !== this.right[depth]!.number || pageSize(page) < pageSize(left.page);
    return (shrank || this.isRebalanceOnly) && this.isUnderfull(page);
  }

  private isUnderfull(page: TreePage): boolean {
    return isUnderfullSize(page.kind, cellCount(page), pageSize(page), this.shape.pageBytesTarget);
  }

  private fillPolicyAt(depth: number): FillPolicy {
    if (isAtEnd(this.right, depth)) return 'first';
    return isAtStart(this.left, depth) ? 'last' : 'even';
  }

  /**
   * Prefetches all siblings that may be read: those of the leaf, and those of each inner page that may become
   * underfull.
   */
  private prefetchSiblings({ page }: PageDraft): void {
    const depthOfLeaf = this.leafDepth;
    if (depthOfLeaf === 0) return;
    const sides = this.mustMerge(depthOfLeaf, page)
      ? SIDES
      : this.underfullEnds(depthOfLeaf, page).map(([side]) => side);
    const wanted = sides.map((side) => this.locateSibling(side, depthOfLeaf).number);
    let mayLoseChildren = sides.length > 0 || this.pathsDiverge(depthOfLeaf);
    for (let depth = depthOfLeaf - 1; depth > 0 && mayLoseChildren; depth--) {
      const mayUnderflow = this.mayUnderflow(depth);
      if (mayUnderflow)
        pushAll(
          wanted,
          SIDES.map((side) => this.locateSibling(side, depth).number),
        );
      mayLoseChildren = mayUnderflow || this.pathsDiverge(depth);
    }
    const existing = wanted.filter((number) => number !== undefined);
    if (existing.length > 0) prefetchAll(this.pages, existing);
  }

  /**
   * Returns whether the inner page would be underfull if the child on the path and both of its siblings were
   * removed.
   */
  private mayUnderflow(depth: number): boolean {
    const left = this.left[depth]!;
    const right = this.right[depth]!;
    const cellsLeft = Math.max(0, left.index - 1);
    const cellsRight = Math.max(0, cellCount(right.page) - right.index - 2);
    const end = cellCount(right.page);
    const sizeBytes = sizeOfCells(left.page, 0, cellsLeft) + sizeOfCells(right.page, end - cellsRight, end);
    return isUnderfullSize('inner', cellsLeft + cellsRight, sizeBytes, this.shape.pageBytesTarget);
  }

  /** Returns whether the two paths go through different pages at this depth. */
  private pathsDiverge(depth: number): boolean {
    return this.left[depth]!.number !== this.right[depth]!.number;
  }

  /** Frees the subtrees that are entirely between the two paths. */
  private freeBetween(): void {
    if (!this.pathsDiverge(this.leafDepth)) return;
    for (let depth = 0; depth < this.leafDepth; depth++) {
      const left = this.left[depth]! as PathStep & { page: InnerPage };
      const right = this.right[depth]! as PathStep & { page: InnerPage };
      const subtreeRoots = this.pathsDiverge(depth)
        ? [...left.page.children.slice(left.index + 1), ...right.page.children.slice(0, right.index)]
        : left.page.children.slice(left.index + 1, right.index);
      freeSubtrees(this.pages, subtreeRoots, this.leafDepth - depth);
    }
  }

  private replacedAt(depth: number): ReplacedPage[] {
    const left = this.left[depth]!;
    return this.pathsDiverge(depth) ? [left, this.right[depth]!] : [left];
  }

  private separatorAt(depth: number): Buffer {
    const parent = this.left[depth - 1];
    return parent === undefined ? NO_BYTES : separatorOfChild(parent.page, parent.index);
  }
}
