/**
 * Base class of the two counted B+trees (`slot/tree/tree.ts`) that store large collections: `OrderedTree`,
 * which is indexed by key, and `PositionalTree`, which is indexed by rank. It holds the root and implements
 * the rank-based operations that they share.
 *
 * An entry's rank is its zero-based position in the tree's order. Rank ranges exclude `to`.
 */

import { invariant } from '../../util/assert.js';
import { byteListFromLatin1 } from './byte-list.js';
import { removeRange } from './mutations.js';
import { splice } from './splice.js';
import {
  PAGE_BYTES_TARGET,
  type Pages,
  pathTo,
  readAhead,
  selectByRank,
  type TreeRoot,
  type TreeShape,
} from './tree.js';

export abstract class CountedTree {
  protected readonly shape: TreeShape;

  /** `width` is the number of strings per entry. */
  protected constructor(
    protected readonly pages: Pages,
    public root: TreeRoot,
    width: TreeShape['width'],
    pageBytesTarget = PAGE_BYTES_TARGET,
  ) {
    this.shape = { pageBytesTarget, width };
  }

  get count(): number {
    return this.root.count;
  }

  /** Bulk-loads an empty tree. `texts` holds the entries in order, as `width` Latin-1 strings per entry. */
  build(texts: readonly string[]): void {
    invariant(this.count === 0, 'cannot bulk-load a tree that is not empty');
    this.extend(texts);
  }

  /** Like `build`, for entries that follow the existing ones. */
  extend(texts: readonly string[]): void {
    if (texts.length === 0) return;
    const end = pathTo(this.pages, this.root, selectByRank(this.count));
    this.root = splice(this.pages, this.shape, this.root, end, end, byteListFromLatin1(texts));
  }

  /** Prefetches the pages for the ranks in [`from`, `to`), for a command that will read all of them. */
  readAhead(from: number, to: number): void {
    readAhead(this.pages, this.root, Math.max(0, from), Math.min(to, this.count));
  }

  /** Deletes the entries with ranks in [`from`, `to`) and returns how many were deleted. */
  deleteRange(from: number, to: number): number {
    const before = this.count;
    this.root = removeRange(this.pages, this.shape, this.root, from, to);
    return before - this.count;
  }
}
