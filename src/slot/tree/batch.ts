/**
 * Reads or changes many keys of an ordered tree in one pass.
 *
 * The sorted keys are divided among the children at each level, so each page is read once, however many of them lie in it, and what memory
 * lacks of a level is loaded together. A change then makes each page anew once, from the leaves up; one that got too large
 * becomes as many as it needs. A tree that was empty is built full.
 *
 * Pages that became underfull are joined with their neighbours after the pass (splice.ts). The pass prefetches the neighbours of all such
 * leaves together.
 */
import { invariant } from '../../util/assert.js';
import { type ByteList, type ListSlice, listOf, NO_BYTES, replacedIn, stringAt } from './byte-list.js';
import {
  childOfKey,
  countOf,
  holdsKey,
  type InnerPage,
  joinRows,
  type LeafPage,
  leafOfLists,
  type PageNumber,
  rowOfKey,
  rowsOf,
  separatorIsAbove,
  sizeOf,
  sizeOfRows,
  type TreePage,
} from './page.js';
import { cutsOf, type Filling, fits, isSlim } from './page-split.js';
import { type Child, PageWriter, rowsFrom, separatorOfRow, wholeOf } from './page-writer.js';
import { joinNeighbours } from './splice.js';
import {
  aimAtKey,
  isAtEnd,
  isAtStart,
  type Pages,
  prefetchAll,
  type Step,
  type TreeRoot,
  type TreeShape,
} from './tree.js';

export interface KeyChange {
  readonly key: Buffer;
  /** Undefined removes the key. */
  readonly value: Buffer | undefined;
}

/** A child without a separator keeps that of the row that it replaces. */
type StoredChild = Omit<Child, 'separator'> & Partial<Pick<Child, 'separator'>>;

export interface ChangedTree {
  readonly root: TreeRoot;
  /** Each key's previous value. */
  readonly before: readonly (Buffer | undefined)[];
}

/** A page that some of the keys lead to. */
class Visit {
  page!: TreePage;
  /** The leaf's new page; `page` itself when nothing changes. */
  content!: TreePage;
  /** Its children that keys lead to, in order. */
  below: readonly Visit[] = NO_VISITS;

  constructor(
    readonly number: PageNumber,
    /** Its row in its parent. */
    readonly row: number,
    /** The keys from `from` to before `to` belong in it or below. */
    readonly from: number,
    readonly to: number,
  ) {}

  read(pages: Pages): void {
    this.page = pages.read(this.number);
    this.content = this.page;
  }
}

const NO_VISITS: readonly Visit[] = [];

/** The values of these keys, which are in order. */
export function valuesOf(pages: Pages, root: TreeRoot, keys: readonly Buffer[]): (Buffer | undefined)[] {
  const values: (Buffer | undefined)[] = [];
  for (const { page, from, to } of waysTo(pages, root, keys).at(-1) ?? []) {
    const leaf = page as LeafPage;
    for (let i = from; i < to; i++) {
      const row = rowOfKey(leaf, keys[i]!);
      values.push(holdsKey(leaf, row, keys[i]!) ? stringAt(leaf.strings, 2 * row + 1) : undefined);
    }
  }
  return root.height === 0 ? keys.map(() => undefined) : values;
}

/** `changes` are in the order of their keys, each key once. */
export function changeKeys(
  pages: Pages,
  shape: TreeShape,
  root: TreeRoot,
  changes: readonly KeyChange[],
): ChangedTree {
  const pass = new Pass(pages, shape, root, changes);
  let top = pass.run();
  const [keys, met] = [changes.length, pass.before.length];
  invariant(met === keys, 'a pass has not met each key once', { keys, met });
  for (const key of pass.small) top = joinNeighbours(pages, shape, top, aimAtKey(key));
  return { root: top, before: pass.before };
}

/** The pages that sorted keys lead to, level by level; none for an empty tree. */
function waysTo(pages: Pages, root: TreeRoot, keys: readonly Buffer[]): Visit[][] {
  if (root.height === 0 || keys.length === 0) return [];
  const levels: Visit[][] = [];
  let level = [new Visit(root.page, 0, 0, keys.length)];
  for (;;) {
    if (levels.length > 0)
      prefetchAll(
        pages,
        level.map(({ number }) => number),
      );
    for (const visit of level) visit.read(pages);
    levels.push(level);
    if (levels.length === root.height) return levels;
    const next: Visit[] = [];
    for (const parent of level) {
      parent.below = partsOf(parent, keys);
      for (const visit of parent.below) next.push(visit);
    }
    level = next;
  }
}

/** Divides a page's keys among the children that they belong to. */
function partsOf({ page, from, to }: Visit, keys: readonly Buffer[]): Visit[] {
  const parts: Visit[] = [];
  const inner = page as InnerPage;
  for (let start = from; start < to; ) {
    const row = childOfKey(inner, keys[start]!);
    let end = start + 1;
    if (row === inner.children.length - 1) end = to;
    while (end < to && separatorIsAbove(inner, row + 1, keys[end]!)) end++;
    parts.push(new Visit(inner.children[row]!, row, start, end));
    start = end;
  }
  return parts;
}

class Pass {
  readonly before: (Buffer | undefined)[] = [];
  /** Keys that lead to pages that got small. */
  readonly small: Buffer[] = [];
  private readonly writer: PageWriter;
  private readonly keys: readonly Buffer[];
  /** The new keys and values, two strings for each change; built only if several changes fall into one leaf. */
  private joined: ByteList | undefined;
  private filling: Filling = 'even';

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
    this.joined ??= listOf(
      this.changes.flatMap(({ key, value }) => (value === undefined ? [NO_BYTES, NO_BYTES] : [key, value])),
    );
    return this.joined;
  }

  run(): TreeRoot {
    const { pages, root } = this;
    const levels = waysTo(pages, root, this.keys);
    const [top] = levels[0] ?? [];
    if (top === undefined) return this.build();
    this.filling = fillingOf(levels, this.keys);
    for (const leaf of levels.at(-1)!) leaf.content = this.merged(leaf);
    this.nameNeighbours(levels.at(-2) ?? []);
    const page = this.contentOf(top);
    if (page === top.page) return this.writer.sameTop(root);
    return this.writer.crown({ page, separator: NO_BYTES }, [top], this.filling, root.height);
  }

  private build(): TreeRoot {
    const slices: ListSlice[] = [];
    this.changes.forEach(({ value }, i) => {
      this.before.push(undefined);
      if (value !== undefined) slices.push({ list: this.added, from: 2 * i, to: 2 * i + 2 });
    });
    if (slices.length === 0) return this.root;
    return this.writer.crown({ page: leafOfLists(2, slices), separator: NO_BYTES }, [], 'first', 1);
  }

  /** The leaf with its changes; itself when there are none. */
  private merged({ page, from, to }: Visit): LeafPage {
    const leaf = page as LeafPage;
    if (to === from + 1) return this.withOne(leaf, this.changes[from]!);
    const slices: ListSlice[] = [];
    let kept = 0;
    for (let i = from; i < to; i++) {
      const { key, value } = this.changes[i]!;
      const row = rowOfKey(leaf, key);
      const before = holdsKey(leaf, row, key) ? stringAt(leaf.strings, 2 * row + 1) : undefined;
      this.before.push(before);
      if (before === value || (value !== undefined && before?.equals(value))) continue;
      if (row > kept) slices.push({ list: leaf.strings, from: 2 * kept, to: 2 * row });
      if (value !== undefined) slices.push({ list: this.added, from: 2 * i, to: 2 * i + 2 });
      kept = before === undefined ? row : row + 1;
    }
    if (slices.length === 0 && kept === 0) return leaf;
    slices.push({ list: leaf.strings, from: 2 * kept, to: 2 * rowsOf(leaf) });
    return leafOfLists(2, slices);
  }

  /** The fast path for a single change in a leaf, which is the usual case in a large tree. */
  private withOne(leaf: LeafPage, { key, value }: KeyChange): LeafPage {
    const row = rowOfKey(leaf, key);
    const before = holdsKey(leaf, row, key) ? stringAt(leaf.strings, 2 * row + 1) : undefined;
    this.before.push(before);
    if (before === value || (value !== undefined && before?.equals(value))) return leaf;
    const end = 2 * (before === undefined ? row : row + 1);
    const strings = replacedIn(leaf.strings, 2 * row, end, value === undefined ? [] : [key, value]);
    return { kind: 'leaf', width: 2, strings };
  }

  /** Prefetches the neighbours that underfull leaves will be joined with. */
  private nameNeighbours(parents: readonly Visit[]): void {
    const wanted: PageNumber[] = [];
    for (const { page, below } of parents) {
      const { children } = page as InnerPage;
      for (const child of below) {
        if (!this.gotSmall(child, child.content)) continue;
        for (const row of [child.row - 1, child.row + 1]) if (row in children) wanted.push(children[row]!);
      }
    }
    if (wanted.length > 0) prefetchAll(this.pages, wanted);
  }

  /** Stores the changed pages below this one, and returns its new content: `visit.page` itself if nothing has changed. */
  private contentOf(visit: Visit): TreePage {
    if (visit.page.kind === 'leaf') return visit.content;
    const { page, below } = visit;
    const stored = below.map((child) => this.store(page, child));
    const sameRows = below.every(
      ({ number }, i) => stored[i]!.length === 1 && stored[i]![0]!.number === number,
    );
    if (!sameRows) return this.withRows(page, below, stored);
    if (below.every(({ row }, i) => page.counts[row] === stored[i]![0]!.count)) return page;
    const counts = page.counts.slice();
    below.forEach(({ row }, i) => {
      counts[row] = stored[i]![0]!.count;
    });
    return { ...page, counts };
  }

  private withRows(
    page: InnerPage,
    below: readonly Visit[],
    stored: readonly (readonly StoredChild[])[],
  ): TreePage {
    const slices = [];
    let kept = 0;
    for (const [i, { row }] of below.entries()) {
      const children = stored[i]!.map((child) => ({ separator: separatorOfRow(page, row), ...child }));
      slices.push(rowsFrom(page, kept, row));
      if (children.length > 0)
        slices.push(wholeOf({ page: this.writer.innerOf(children), separator: children[0]!.separator }));
      kept = row + 1;
    }
    return joinRows(page, [...slices, rowsFrom(page, kept, rowsOf(page))]);
  }

  /**
   * Stores a changed child. Nearly always one page replaces another and keeps its separator, which is then left out: making a Buffer of it
   * would cost as much as the search.
   */
  private store(parent: InnerPage, child: Visit): StoredChild[] {
    const page = this.contentOf(child);
    const { number } = child;
    if (page === child.page) return [{ number, count: parent.counts[child.row]! }];
    this.noteSmall(child, page);
    const rows = rowsOf(page);
    if (rows === 0 || !fits(page, 0, rows, this.shape.pageBytesTarget))
      return this.writer.store({ page, separator: separatorOfRow(parent, child.row) }, [child], this.filling);
    this.pages.write(number, page);
    return [{ number, count: countOf(page) }];
  }

  private noteSmall(visit: Visit, page: TreePage): void {
    const rows = rowsOf(page);
    const { pageBytesTarget: target } = this.shape;
    if (rows === 0) return;
    if (fits(page, 0, rows, target)) {
      if (this.gotSmall(visit, page)) this.small.push(this.keys[visit.from]!);
      return;
    }
    // Around an entry that fills most of a page the outer pieces may be small.
    if (page.kind === 'inner' || this.filling !== 'even') return;
    const cuts = cutsOf(page, target, this.filling);
    const isSmall = (from: number, to: number): boolean =>
      isSlim('leaf', to - from, sizeOfRows(page, from, to), target);
    if (isSmall(0, cuts[1]!)) this.small.push(stringAt(page.strings, 0));
    if (isSmall(cuts.at(-1)!, rows)) this.small.push(stringAt(page.strings, 2 * rows - 2));
  }

  private gotSmall(visit: Visit, page: TreePage): boolean {
    const sizeBytes = sizeOf(page);
    const slim = isSlim(page.kind, rowsOf(page), sizeBytes, this.shape.pageBytesTarget);
    return slim && sizeBytes < sizeOf(visit.page);
  }
}

/** Pages are filled completely if all keys are new at one end of the tree, since the next keys are expected there, too. */
function fillingOf(levels: readonly (readonly Visit[])[], keys: readonly Buffer[]): Filling {
  if (levels.some(({ length }) => length > 1)) return 'even';
  const pages = levels.map(([visit]) => visit!);
  const leaf = pages.at(-1)!.page as LeafPage;
  const wayTo = (key: Buffer): Step[] => {
    return pages.map(({ number, page }, i) => ({
      number,
      page,
      row: pages[i + 1]?.row ?? rowOfKey(leaf, key),
    }));
  };
  if (isAtEnd(wayTo(keys[0]!), pages.length - 1)) return 'first';
  const last = keys.at(-1)!;
  return !holdsKey(leaf, 0, last) && isAtStart(wayTo(last), pages.length - 1) ? 'last' : 'even';
}
