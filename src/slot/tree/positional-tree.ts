/**
 * A tree of values by rank: a list.
 *
 * An instance serves one run of a command; the caller stores `root` in the key's record. Bytes passed in are copied; those returned never
 * change. Ranks are from 0, ranges of ranks exclude their end; an iteration must not continue after a change.
 */
import { invariant } from '../../util/assert.js';
import { stringAt } from './byte-list.js';
import { CountedTree } from './counted-tree.js';
import { appendAll, insertAtRank, replaceEntry } from './mutations.js';
import { type Direction, scanEntries, scanRanksOfValue } from './range-scan.js';
import { leafOf, type Pages, type Path, type PathStep, pathTo, selectByRank, type TreeRoot } from './tree.js';

export class PositionalTree extends CountedTree {
  constructor(pages: Pages, root: TreeRoot, pageBytesTarget?: number) {
    super(pages, root, 1, pageBytesTarget);
  }

  at(rank: number): Buffer | undefined {
    const path = this.pathTo(rank);
    return path && valueAt(path);
  }

  /** Inserts the values: the first of them is at `rank` afterwards. */
  insertAt(rank: number, values: readonly Buffer[]): void {
    invariant(rank >= 0 && rank <= this.count, 'insert rank is out of range', { rank, count: this.count });
    if (values.length === 0) return;
    this.root = insertAtRank(this.pages, this.shape, this.root, rank, values);
  }

  /** Replaces a value, and returns the former one; changes nothing when there is none. */
  setAt(rank: number, value: Buffer): Buffer | undefined {
    const path = this.pathTo(rank);
    if (path === undefined) return undefined;
    const previous = valueAt(path);
    if (previous.equals(value)) return previous;
    this.root = replaceEntry(this.pages, this.shape, this.root, path, 1, [value]);
    return previous;
  }

  /** Removes a value, and returns it. */
  removeAt(rank: number): Buffer | undefined {
    const path = this.pathTo(rank);
    if (path === undefined) return undefined;
    this.root = replaceEntry(this.pages, this.shape, this.root, path, 1, []);
    return valueAt(path);
  }

  /** Appends the values in this order. */
  pushLast(values: Iterable<Buffer>): void {
    this.root = appendAll(this.pages, this.shape, this.root, toEntries(values));
  }

  /** Prepends the values, keeping their order. */
  pushFirst(values: readonly Buffer[]): void {
    this.insertAt(0, values);
  }

  popFirst(): Buffer | undefined {
    return this.removeAt(0);
  }

  popLast(): Buffer | undefined {
    return this.removeAt(this.count - 1);
  }

  ascend(from = 0, to = this.count): Generator<Buffer> {
    return scanEntries(this.pages, this, from, to, 1, stringAt);
  }

  /** Values from the one before `to` down to the one at `from`. */
  descend(from = 0, to = this.count): Generator<Buffer> {
    return scanEntries(this.pages, this, from, to, -1, stringAt);
  }

  /** Ranks of the value from `from` to before `to`. */
  ranksOf(value: Buffer, from: number, to: number, direction: Direction): Generator<number> {
    return scanRanksOfValue(this.pages, this, value, from, to, direction);
  }

  private pathTo(rank: number): PathStep[] | undefined {
    if (rank < 0 || rank >= this.count) return undefined;
    return pathTo(this.pages, this.root, selectByRank(rank));
  }
}

function* toEntries(values: Iterable<Buffer>): Generator<readonly Buffer[]> {
  for (const value of values) yield [value];
}

function valueAt(path: Path): Buffer {
  return stringAt(leafOf(path).strings, path.at(-1)!.index);
}
