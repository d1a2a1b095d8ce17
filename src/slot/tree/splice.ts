/**
 * The general way a tree changes: the entries between two places are replaced by others (none, one, many). Simple changes bypass it
 * (mutations.ts); changes of many keys (batch.ts) use it only to join pages that got small.
 *
 * From the leaves up, each level builds one *content*, a page of any size: the rows kept left of the change, the result of the level below,
 * and the rows kept right of it. It cuts the content into pages (page-split.ts), and passes these to the level above. So insertion, removal, and
 * the removal of a long range, whose two ends meet in one content, are the same few lines.
 *
 * - A content that shrank below a third of a page is joined with a neighbour: one with which it fits in a page, or else one with which
 *   it is cut in halves. Only children of one parent are neighbours.
 * - If a leaf is cut around an entry that fills most of a page, the small pieces at its ends join the neighbours where they fit.
 *   Otherwise repeated inserts next to such an entry would make a page each.
 * - Entries added at either end of the tree fill their pages completely, even one by one. So the last page of a level may be small while
 *   it grows; only a content that shrank is joined.
 * - A page whose content did not change is not written, and keeps its number. Once a page comes out unchanged, the levels above it are
 *   left alone.
 * - An underfull content may have no neighbour until its parent is joined with another page. Such a *stranded* content is visited once
 *   more, from the new root.
 * - All neighbours that may be needed, on all levels, are loaded in one prefetch.
 */
import { pushAll } from '../../util/lists.js';
import { type ByteList, listOf, NO_BYTES } from './byte-list.js';
import {
  type InnerPage,
  joinRows,
  type LeafPage,
  type PageNumber,
  rowsOf,
  sizeOf,
  sizeOfRows,
  type TreePage,
} from './page.js';
import { cutsOf, type Filling, fits, isSlim, soleRows } from './page-split.js';
import {
  type Child,
  type Draft,
  PageWriter,
  type Replaced,
  rowsFrom,
  separatorOfRow,
  wholeOf,
} from './page-writer.js';
import {
  type Aim,
  aimAtRank,
  descend,
  freeAll,
  isAtEnd,
  isAtStart,
  type Pages,
  type Path,
  prefetchAll,
  rankOf,
  type Step,
  type TreeRoot,
  type TreeShape,
} from './tree.js';

/**
 * Replaces the entries from the end of path `left` up to but excluding the end of path `right` with `entries`. Both paths
 * are empty in an empty tree; `right` never leads to a leaf's first row unless `left` leads to the same leaf.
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
  const top = change.run(entries);
  const { stranded } = change;
  return stranded === undefined ? top : joinNeighbours(pages, shape, top, aimAtRank(stranded));
}

/** Joins the underfull pages on one path with their neighbours. No entry changes. */
export function joinNeighbours(pages: Pages, shape: TreeShape, root: TreeRoot, aim: Aim): TreeRoot {
  let top = root;
  let next: Aim | undefined = aim;
  // Each pass deals with one stranded level, so the height of the tree bounds the passes.
  for (let left = root.height; left > 0 && next !== undefined && top.height > 0; left--) {
    const path = descend(pages, top, [next])[0]!;
    const visit = new Splice(pages, shape, top, path, path, true);
    top = visit.run(listOf([]));
    next = visit.stranded === undefined ? undefined : aimAtRank(visit.stranded);
  }
  return top;
}

const SIDES = ['left', 'right'] as const;
type Side = (typeof SIDES)[number];

interface Neighbour extends Replaced, Draft {}

class Splice {
  private readonly writer: PageWriter;
  /** The first and last row of the parent level that the content replaces. */
  private firstRow = 0;
  private lastRow = 0;
  /** The rank of the first entry of an underfull content that could not be joined with a neighbour. */
  private lonely: number | undefined;
  /** `lonely`, set once a page above that content was joined with another, so that it may have neighbours now. */
  stranded: number | undefined;

  constructor(
    private readonly pages: Pages,
    private readonly shape: TreeShape,
    private readonly root: TreeRoot,
    private readonly left: Path,
    private readonly right: Path,
    /** True if this splice only joins underfull pages, and changes no entry. */
    private readonly visits = false,
  ) {
    this.writer = new PageWriter(pages, shape, root);
  }

  run(entries: ByteList): TreeRoot {
    const added: LeafPage = { kind: 'leaf', width: this.shape.width, strings: entries };
    if (this.left.length === 0)
      return this.writer.crown({ page: added, separator: NO_BYTES }, [], 'first', 1);
    let draft = this.leafDraft(added);
    this.nameNeighbours(draft);
    this.freeBetween();
    for (let depth = this.leafDepth; depth > 0; depth--) {
      const children = this.settle(depth, draft);
      const recounted = this.recounted(depth - 1, children);
      if (recounted === this.left[depth - 1]!.page && !this.visits) return this.writer.sameTop(this.root);
      const separator = this.separatorAt(depth - 1);
      draft = { page: recounted ?? this.innerPage(depth - 1, children), separator };
    }
    return this.writer.crown(draft, this.replacedAt(0), this.fillingAt(0), this.root.height);
  }

  private get leafDepth(): number {
    return this.left.length - 1;
  }

  private leafDraft(added: LeafPage): Draft {
    const left = this.left[this.leafDepth]!;
    const right = this.right[this.leafDepth]!;
    const page = joinRows(added, [
      rowsFrom(left.page, 0, left.row),
      rowsFrom(added, 0, rowsOf(added)),
      rowsFrom(right.page, right.row, rowsOf(right.page)),
    ]);
    return { page, separator: this.separatorAt(this.leafDepth) };
  }

  /** The usual case, without taking the page apart: one child, the same as before, and only its count may differ. */
  private recounted(depth: number, children: readonly Child[]): TreePage | undefined {
    const { page, number } = this.left[depth]!;
    const child = children[0];
    const { firstRow: row, lastRow } = this;
    if (page.kind === 'leaf' || number !== this.right[depth]!.number || row !== lastRow) return undefined;
    if (child === undefined || children.length > 1 || child.number !== page.children[row]) return undefined;
    if (child.count === page.counts[row]) return page;
    return { ...page, counts: page.counts.with(row, child.count) };
  }

  private innerPage(depth: number, children: readonly Child[]): TreePage {
    const left = this.left[depth]!.page;
    const right = this.right[depth]!.page;
    return joinRows(left, [
      rowsFrom(left, 0, this.firstRow),
      wholeOf({ page: this.writer.innerOf(children), separator: children[0]?.separator ?? NO_BYTES }),
      rowsFrom(right, this.lastRow + 1, rowsOf(right)),
    ]);
  }

  /** Stores a level's content as pages, after joining it with neighbours if it is underfull. */
  private settle(depth: number, draft: Draft): Child[] {
    this.firstRow = this.left[depth - 1]!.row;
    this.lastRow = this.right[depth - 1]!.row;
    const replaced = this.replacedAt(depth);
    const mustJoin = this.mustJoin(depth, draft.page);
    const joined = mustJoin
      ? this.withNeighbours(depth, draft, replaced)
      : this.joinEnds(depth, draft, replaced);
    if (joined !== draft) this.stranded ??= this.lonely;
    else if (mustJoin && rowsOf(draft.page) > 0) this.lonely ??= rankOf(this.left.slice(0, depth));
    return this.writer.store(joined, replaced, joined === draft ? this.fillingAt(depth) : 'even');
  }

  private withNeighbours(depth: number, draft: Draft, replaced: Replaced[]): Draft {
    let joined = draft;
    for (const mustFit of [true, false]) {
      for (const side of SIDES) {
        const other = this.isUnderfull(joined.page) ? this.neighbour(side, depth) : undefined;
        if (other === undefined) continue;
        const helps = mustFit ? this.fitTogether(side, joined, other) : rowsOf(other.page) > 1;
        if (helps) joined = this.takeIn(side, joined, other, replaced);
      }
    }
    return joined;
  }

  private joinEnds(depth: number, draft: Draft, replaced: Replaced[]): Draft {
    let joined = draft;
    for (const [side, end] of this.smallEnds(depth, draft.page)) {
      const other = this.neighbour(side, depth);
      if (other === undefined || sizeOf(other.page) + end > this.shape.pageBytesTarget) continue;
      joined = this.takeIn(side, joined, other, replaced);
    }
    return joined;
  }

  /** The sizes of the outer pieces that a leaf's content will be cut into, where they are underfull. */
  private smallEnds(depth: number, page: TreePage): [side: Side, sizeBytes: number][] {
    const target = this.shape.pageBytesTarget;
    if (depth !== this.leafDepth || fits(page, 0, rowsOf(page), target)) return [];
    const cuts = cutsOf(page, target, this.fillingAt(depth));
    const first = sizeOfRows(page, 0, cuts[1]!);
    const last = sizeOfRows(page, cuts.at(-1)!, rowsOf(page));
    const ends: [Side, number][] = [
      ['left', first],
      ['right', last],
    ];
    return ends.filter(([, sizeBytes]) => isSlim('leaf', 1, sizeBytes, target));
  }

  /** The page beside the content, below the same parent; undefined if there is none, or it is joined already. */
  private neighbour(side: Side, depth: number): Neighbour | undefined {
    const { parent, row, number } = this.beside(side, depth);
    const isTaken = side === 'left' ? this.firstRow <= row : this.lastRow >= row;
    if (isTaken || number === undefined) return undefined;
    return { number, page: this.pages.read(number), separator: separatorOfRow(parent, row) };
  }

  private beside(
    side: Side,
    depth: number,
  ): { readonly parent: InnerPage; readonly row: number; readonly number: PageNumber | undefined } {
    const step = side === 'left' ? this.left[depth - 1]! : this.right[depth - 1]!;
    const parent = step.page as InnerPage;
    const row = side === 'left' ? step.row - 1 : step.row + 1;
    return { parent, row, number: parent.children[row] };
  }

  private fitTogether(side: Side, draft: Draft, other: Neighbour): boolean {
    const rows = rowsOf(draft.page) + rowsOf(other.page);
    const bound = side === 'left' ? draft.separator : other.separator;
    const sizeBytes =
      sizeOf(draft.page) + sizeOf(other.page) + (draft.page.kind === 'leaf' ? 0 : bound.length);
    return rows <= soleRows(draft.page) || sizeBytes <= this.shape.pageBytesTarget;
  }

  private takeIn(side: Side, draft: Draft, other: Neighbour, replaced: Replaced[]): Draft {
    replaced.push(other);
    if (side === 'left') this.firstRow--;
    else this.lastRow++;
    const [first, second] = side === 'left' ? [other, draft] : [draft, other];
    // An empty content takes the neighbour's page as it is: that page may be large, and must not be rewritten.
    const page =
      rowsOf(draft.page) === 0 ? other.page : joinRows(draft.page, [wholeOf(first), wholeOf(second)]);
    return { page, separator: first.separator };
  }

  private mustJoin(depth: number, page: TreePage): boolean {
    const left = this.left[depth]!;
    const shrank = left.number !== this.right[depth]!.number || sizeOf(page) < sizeOf(left.page);
    return (shrank || this.visits) && this.isUnderfull(page);
  }

  private isUnderfull(page: TreePage): boolean {
    return isSlim(page.kind, rowsOf(page), sizeOf(page), this.shape.pageBytesTarget);
  }

  private fillingAt(depth: number): Filling {
    if (isAtEnd(this.right, depth)) return 'first';
    return isAtStart(this.left, depth) ? 'last' : 'even';
  }

  /** Prefetches all neighbours that may be read: those of the leaf, and of each inner page that may become underfull. */
  private nameNeighbours({ page }: Draft): void {
    const depthOfLeaf = this.leafDepth;
    if (depthOfLeaf === 0) return;
    const sides = this.mustJoin(depthOfLeaf, page)
      ? SIDES
      : this.smallEnds(depthOfLeaf, page).map(([side]) => side);
    const wanted = sides.map((side) => this.beside(side, depthOfLeaf).number);
    let loses = sides.length > 0 || this.isParted(depthOfLeaf);
    for (let depth = depthOfLeaf - 1; depth > 0 && loses; depth--) {
      const maySlim = this.maySlim(depth);
      if (maySlim)
        pushAll(
          wanted,
          SIDES.map((side) => this.beside(side, depth).number),
        );
      loses = maySlim || this.isParted(depth);
    }
    const there = wanted.filter((number) => number !== undefined);
    if (there.length > 0) prefetchAll(this.pages, there);
  }

  /** Whether the inner page may become underfull, assuming that the child on the path and both its neighbours are removed. */
  private maySlim(depth: number): boolean {
    const left = this.left[depth]!;
    const right = this.right[depth]!;
    const rowsLeft = Math.max(0, left.row - 1);
    const rowsRight = Math.max(0, rowsOf(right.page) - right.row - 2);
    const end = rowsOf(right.page);
    const sizeBytes = sizeOfRows(left.page, 0, rowsLeft) + sizeOfRows(right.page, end - rowsRight, end);
    return isSlim('inner', rowsLeft + rowsRight, sizeBytes, this.shape.pageBytesTarget);
  }

  /** Whether the two paths go through different pages at this depth. */
  private isParted(depth: number): boolean {
    return this.left[depth]!.number !== this.right[depth]!.number;
  }

  /** Frees the pages that lie wholly between the two paths. */
  private freeBetween(): void {
    if (!this.isParted(this.leafDepth)) return;
    for (let depth = 0; depth < this.leafDepth; depth++) {
      const left = this.left[depth]! as Step & { page: InnerPage };
      const right = this.right[depth]! as Step & { page: InnerPage };
      const tops = this.isParted(depth)
        ? [...left.page.children.slice(left.row + 1), ...right.page.children.slice(0, right.row)]
        : left.page.children.slice(left.row + 1, right.row);
      freeAll(this.pages, tops, this.leafDepth - depth);
    }
  }

  private replacedAt(depth: number): Replaced[] {
    const left = this.left[depth]!;
    return this.isParted(depth) ? [left, this.right[depth]!] : [left];
  }

  private separatorAt(depth: number): Buffer {
    const parent = this.left[depth - 1];
    return parent === undefined ? NO_BYTES : separatorOfRow(parent.page, parent.row);
  }
}
