/**
 * Turns contents (splice.ts) into pages: cuts, numbers and writes them, and builds the levels above them up to the root.
 *
 * A page whose content did not change is not written and keeps its number. Changed pages reuse the numbers of those that they replace
 * before new ones are allocated. Numbers that are left over are freed.
 */
import { invariant } from '../../util/assert.js';
import { listOf, NO_BYTES, stringAt } from './byte-list.js';
import {
  countOf,
  type InnerPage,
  joinRows,
  type PageNumber,
  type RowSlice,
  rowsOf,
  samePage,
  separatorOf,
  type TreePage,
} from './page.js';
import { cutsOf, type Filling } from './page-split.js';
import type { Pages, TreeRoot, TreeShape } from './tree.js';

/** What a page's parent keeps of it. */
export interface Child {
  readonly number: PageNumber;
  readonly count: number;
  readonly separator: Buffer;
}

/** One level's content, before it is cut into pages. */
export interface Draft {
  readonly page: TreePage;
  /** Its bound in the parent. */
  readonly separator: Buffer;
}

/** A page that this content takes the place of. */
export interface Replaced {
  readonly number: PageNumber;
  readonly page: TreePage;
}

export class PageWriter {
  private nextPage: PageNumber;

  constructor(
    private readonly pages: Pages,
    private readonly shape: TreeShape,
    root: TreeRoot,
  ) {
    this.nextPage = root.nextPage;
  }

  /** Stores a content as pages, and frees the replaced pages whose numbers it doesn't reuse. */
  store(draft: Draft, replaced: readonly Replaced[], filling: Filling): Child[] {
    const drafts = this.cut(draft, filling);
    const unused = [...replaced];
    const kept = drafts.map(({ page }) => {
      const same = unused.findIndex((old) => samePage(old.page, page));
      return same < 0 ? undefined : unused.splice(same, 1)[0]!.number;
    });
    const children = drafts.map(({ page, separator }, i) => {
      const number = kept[i] ?? this.write(unused.shift()?.number ?? this.allocate(), page);
      return { number, count: countOf(page), separator };
    });
    const count = children.reduce((sum, child) => sum + child.count, 0);
    if (count !== countOf(draft.page))
      invariant(false, 'cutting a page changes its count', { before: countOf(draft.page), count });
    for (const { number } of unused) this.pages.free(number);
    return children;
  }

  private cut({ page, separator }: Draft, filling: Filling): Draft[] {
    const cuts = cutsOf(page, this.shape.pageBytesTarget, filling);
    if (cuts.length === 1) return [{ page, separator }];
    return cuts.map((from, i) => ({
      page: joinRows(page, [rowsFrom(page, from, cuts[i + 1] ?? rowsOf(page))]),
      separator: i === 0 ? separator : separatorAtCut(page, from),
    }));
  }

  private write(number: PageNumber, page: TreePage): PageNumber {
    this.pages.write(number, page);
    return number;
  }

  private allocate(): PageNumber {
    const number = this.pages.allocate();
    this.nextPage = Math.max(this.nextPage, number + 1);
    return number;
  }

  /** The root for a change that left the root page as it was: only `nextPage` may have grown. */
  sameTop(root: TreeRoot): TreeRoot {
    return this.nextPage === root.nextPage ? root : { ...root, nextPage: this.nextPage };
  }

  /** Stores the top level's content, adding or removing levels as needed, and returns the new root. */
  crown(draft: Draft, replaced: readonly Replaced[], filling: Filling, height: number): TreeRoot {
    const count = countOf(draft.page);
    if (count === 0) {
      this.store(draft, replaced, filling);
      return { page: 0, height: 0, count: 0, nextPage: this.nextPage };
    }
    if (draft.page.kind === 'inner' && rowsOf(draft.page) === 1) {
      for (const { number } of replaced) this.pages.free(number);
      return this.lowered(draft.page.children[0]!, height - 1, count);
    }
    let levels = height;
    let children = this.store(draft, replaced, filling);
    for (; children.length > 1; levels++) {
      children = this.store({ page: this.innerOf(children), separator: NO_BYTES }, [], filling);
    }
    return { page: children[0]!.number, height: levels, count, nextPage: this.nextPage };
  }

  /** Frees pages with a single child from `top` down; the first other page becomes the root. */
  private lowered(top: PageNumber, height: number, count: number): TreeRoot {
    let number = top;
    let levels = height;
    for (;;) {
      const page = this.pages.read(number);
      if (page.kind === 'leaf' || rowsOf(page) > 1) break;
      this.pages.free(number);
      number = page.children[0]!;
      levels--;
    }
    return { page: number, height: levels, count, nextPage: this.nextPage };
  }

  /** An inner page of these children. The first separator is left empty, since the parent holds that bound. */
  innerOf(children: readonly Child[]): InnerPage {
    return {
      kind: 'inner',
      children: children.map(({ number }) => number),
      counts: children.map(({ count }) => count),
      separators:
        this.shape.width === 1
          ? undefined
          : listOf(children.map(({ separator }, i) => (i === 0 ? NO_BYTES : separator))),
    };
  }
}

export function rowsFrom(page: TreePage, from: number, to: number): RowSlice {
  return { page, from, to, separator: NO_BYTES };
}

export function wholeOf({ page, separator }: Draft): RowSlice {
  return { page, from: 0, to: rowsOf(page), separator };
}

export function separatorOfRow(page: TreePage, row: number): Buffer {
  const { separators } = page as InnerPage;
  return separators === undefined ? NO_BYTES : stringAt(separators, row);
}

function separatorAtCut(page: TreePage, row: number): Buffer {
  if (page.kind === 'inner') return separatorOfRow(page, row);
  if (page.width === 1) return NO_BYTES;
  return separatorOf(stringAt(page.strings, 2 * (row - 1)), stringAt(page.strings, 2 * row));
}
