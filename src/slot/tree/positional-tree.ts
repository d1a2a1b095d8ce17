/**
 * `PositionalTree`: a counted B+tree of values indexed by rank. It stores large lists.
 *
 * An instance lasts for one execution attempt of a command, and the caller stores `root` in the key's record
 * afterward. Bytes that are passed in are copied, and returned bytes never change. Ranks are zero-based, and
 * rank ranges exclude their end. An iterator must not be used after the tree has been modified.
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

  /** Inserts the values so that the first one ends up at `rank`. */
  insertAt(rank: number, values: readonly Buffer[]): void {
    invariant(rank >= 0 && rank <= this.count, 'insert rank is out of range', { rank, count: this.count });
    if (values.length === 0) return;
    this.root = insertAtRank(this.pages, this.shape, this.root, rank, values);
  }

  /** Replaces the value at `rank` and returns the previous value. Does nothing if `rank` is out of range. */
  setAt(rank: number, value: Buffer): Buffer | undefined {
    const path = this.pathTo(rank);
    if (path === undefined) return undefined;
    const previous = valueAt(path);
    if (previous.equals(value)) return previous;
    this.root = replaceEntry(this.pages, this.shape, this.root, path, 1, [value]);
    return previous;
  }

  /** Removes and returns the value at `rank`. */
  removeAt(rank: number): Buffer | undefined {
    const path = this.pathTo(rank);
    if (path === undefined) return undefined;
    this.root = replaceEntry(this.pages, this.shape, this.root, path, 1, []);
    return valueAt(path);
  }

  /** Appends the values in the given order. */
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

  /** Yields the values with ranks in [`from`, `to`), in descending order. */
  descend(from = 0, to = this.count): Generator<Buffer> {
    return scanEntries(this.pages, this, from, to, -1, stringAt);
  }

  /** Yields the ranks in [`from`, `to`) at which `value` occurs. */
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
