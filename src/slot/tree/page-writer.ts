/**
 * `PageWriter` stores the result of a B+tree change. It splits drafts (pages of unlimited size, see
 * `slot/tree/splice.ts`) into pages, numbers and writes them, and builds the levels above them up to the
 * root.
 *
 * An unchanged page is not written and keeps its number. Changed pages reuse the numbers of the pages that
 * they replace before new numbers are allocated. Leftover numbers are freed.
 */
import { invariant } from '../../util/assert.js';
import { byteListOf, NO_BYTES, stringAt } from './byte-list.js';
import {
  cellCount,
  concatSlices,
  type InnerPage,
  type PageNumber,
  type PageSlice,
  pagesEqual,
  shortestSeparator,
  subtreeCount,
  type TreePage,
} from './page.js';
import { computeSplitPoints, type FillPolicy } from './page-split.js';
import type { Pages, TreeRoot, TreeShape } from './tree.js';

/** An inner page's reference to one child. */
export interface Child {
  readonly number: PageNumber;
  /** Number of entries in the child's subtree. */
  readonly count: number;
  /** Lower bound of the keys in the child's subtree. Empty in a tree without keys (`shape.width` is 1). */
  readonly separator: Buffer;
}

/** The new content of one level, before it is split into pages. */
export interface PageDraft {
  readonly page: TreePage;
  /** The draft's lower bound in its parent. */
  readonly separator: Buffer;
}

/** An existing page that a draft replaces. */
export interface ReplacedPage {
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

  /**
   * Stores a draft as pages, and frees the replaced pages whose numbers are not reused. `fillPolicy` says
   * whether an oversized draft is split evenly or into full pages. Returns the references for the parent
   * page.
   */
  store(draft: PageDraft, replaced: readonly ReplacedPage[], fillPolicy: FillPolicy): Child[] {
    const drafts = this.split(draft, fillPolicy);
    this.pages.countLeaves?.(draft.page, replaced);
    const unused = [...replaced];
    const unchangedNumbers = drafts.map(({ page }) => {
      const matchIndex = unused.findIndex((old) => pagesEqual(old.page, page));
      return matchIndex < 0 ? undefined : unused.splice(matchIndex, 1)[0]!.number;
    });
    const children = drafts.map(({ page, separator }, i) => {
      const number = unchangedNumbers[i] ?? this.write(unused.shift()?.number ?? this.allocate(), page);
      return { number, count: subtreeCount(page), separator };
    });
    const count = children.reduce((sum, child) => sum + child.count, 0);
    if (count !== subtreeCount(draft.page))
      invariant(false, 'splitting a page changed its entry count', {
        before: subtreeCount(draft.page),
        count,
      });
    for (const { number } of unused) this.pages.free(number);
    return children;
  }

  private split({ page, separator }: PageDraft, fillPolicy: FillPolicy): PageDraft[] {
    const splitPoints = computeSplitPoints(page, this.shape.pageBytesTarget, fillPolicy);
    if (splitPoints.length === 1) return [{ page, separator }];
    return splitPoints.map((from, i) => ({
      page: concatSlices(page, [pageSlice(page, from, splitPoints[i + 1] ?? cellCount(page))]),
      separator: i === 0 ? separator : separatorAtSplit(page, from),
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

  /**
   * Returns the root after a change that left the root page unchanged. Only `nextPage` may have increased.
   */
  unchangedRoot(root: TreeRoot): TreeRoot {
    return this.nextPage === root.nextPage ? root : { ...root, nextPage: this.nextPage };
  }

  /** Stores the top level's draft, adds or removes levels as needed, and returns the new root. */
  storeRoot(
    draft: PageDraft,
    replaced: readonly ReplacedPage[],
    fillPolicy: FillPolicy,
    height: number,
  ): TreeRoot {
    const count = subtreeCount(draft.page);
    if (count === 0) {
      this.store(draft, replaced, fillPolicy);
      return { page: 0, height: 0, count: 0, nextPage: this.nextPage };
    }
    if (draft.page.kind === 'inner' && cellCount(draft.page) === 1) {
      for (const { number } of replaced) this.pages.free(number);
      return this.collapseRoot(draft.page.children[0]!, height - 1, count);
    }
    let levels = height;
    let children = this.store(draft, replaced, fillPolicy);
    for (; children.length > 1; levels++) {
      children = this.store({ page: this.buildInnerPage(children), separator: NO_BYTES }, [], fillPolicy);
    }
    return { page: children[0]!.number, height: levels, count, nextPage: this.nextPage };
  }

  /**
   * Frees single-child pages from `top` downward. The first leaf or page with several children becomes the
   * root.
   */
  private collapseRoot(top: PageNumber, height: number, count: number): TreeRoot {
    let number = top;
    let levels = height;
    for (;;) {
      const page = this.pages.read(number);
      if (page.kind === 'leaf' || cellCount(page) > 1) break;
      this.pages.free(number);
      number = page.children[0]!;
      levels--;
    }
    return { page: number, height: levels, count, nextPage: this.nextPage };
  }

  /**
   * Builds an inner page from `children`. The first separator is left empty, because the parent stores that
   * bound.
   */
  buildInnerPage(children: readonly Child[]): InnerPage {
    return {
      kind: 'inner',
      children: children.map(({ number }) => number),
      counts: children.map(({ count }) => count),
      separators:
        this.shape.width === 1
          ? undefined
          : byteListOf(children.map(({ separator }, i) => (i === 0 ? NO_BYTES : separator))),
    };
  }
}

export function pageSlice(page: TreePage, from: number, to: number): PageSlice {
  return { page, from, to, separator: NO_BYTES };
}

export function draftSlice({ page, separator }: PageDraft): PageSlice {
  return { page, from: 0, to: cellCount(page), separator };
}

export function separatorOfChild(page: TreePage, index: number): Buffer {
  const { separators } = page as InnerPage;
  return separators === undefined ? NO_BYTES : stringAt(separators, index);
}

function separatorAtSplit(page: TreePage, index: number): Buffer {
  if (page.kind === 'inner') return separatorOfChild(page, index);
  if (page.width === 1) return NO_BYTES;
  return shortestSeparator(stringAt(page.strings, 2 * (index - 1)), stringAt(page.strings, 2 * index));
}
