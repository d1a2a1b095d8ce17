/**
 * What the tree by key (ordered-tree.ts) and the tree by rank (positional-tree.ts) share: the root, and access by rank. Both are counted B+trees (tree.ts).
 *
 * An entry's rank is its place in the tree's order, from 0. A range of ranks excludes `to`.
 */

import { invariant } from '../../util/assert.js';
import { byteListFromLatin1 } from './byte-list.js';
import { removeRange } from './mutations.js';
import { splice } from './splice.js';
import { PAGE_BYTES_TARGET, type Pages, readAhead, type TreeRoot, type TreeShape } from './tree.js';

export abstract class CountedTree {
  protected readonly shape: TreeShape;

  /** `width`: the number of strings in an entry. */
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

  /** Fills an empty tree. `texts` holds the entries in order, `width` strings for each; a character stands for one byte. */
  build(texts: readonly string[]): void {
    invariant(this.count === 0, 'cannot bulk-load a tree that is not empty');
    if (texts.length > 0)
      this.root = splice(this.pages, this.shape, this.root, [], [], byteListFromLatin1(texts));
  }

  /** Loads the pages of these ranks at once, for a command that will read them all. */
  readAhead(from: number, to: number): void {
    readAhead(this.pages, this.root, Math.max(0, from), Math.min(to, this.count));
  }

  /** Deletes a range of ranks, and returns how many entries it had. */
  deleteRange(from: number, to: number): number {
    const before = this.count;
    this.root = removeRange(this.pages, this.shape, this.root, from, to);
    return before - this.count;
  }
}
