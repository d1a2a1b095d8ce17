/**
 * `OrderedTree`: a counted B+tree that maps keys to values in bytewise key order. It stores large hashes,
 * sets, sorted sets and streams.
 *
 * An instance lasts for one execution attempt of a command, and the caller stores `root` in the key's record
 * afterward. Bytes that are passed in are copied, and returned bytes never change. Ranks are zero-based, and
 * rank ranges exclude their end. An iterator must not be used after the tree has been modified.
 */
import { invariant } from '../../util/assert.js';
import { changeKeys, type KeyChange, lookupKeys } from './batch.js';
import { type ByteList, stringAt } from './byte-list.js';
import { CountedTree } from './counted-tree.js';
import { appendAll, replaceEntry } from './mutations.js';
import { hasKeyAt } from './page.js';
import { scanEntries } from './range-scan.js';
import {
  descend,
  leafOf,
  type Pages,
  type Path,
  type PathStep,
  pathTo,
  rankOf,
  selectByKey,
  selectByRank,
  type TreeRoot,
} from './tree.js';

export interface TreeEntry {
  readonly key: Buffer;
  readonly value: Buffer;
}

/** The number of keys that sort before a given key, and whether the tree contains that key. */
export interface KeyRank {
  readonly rank: number;
  readonly found: boolean;
}

export class OrderedTree extends CountedTree {
  constructor(pages: Pages, root: TreeRoot, pageBytesTarget?: number) {
    super(pages, root, 2, pageBytesTarget);
  }

  get(key: Buffer): Buffer | undefined {
    const path = this.pathTo(key);
    return pathHasKey(path, key) ? valueAt(path) : undefined;
  }

  /** Sets the key's value and returns its previous value. */
  put(key: Buffer, value: Buffer): Buffer | undefined {
    const path = this.pathTo(key);
    const previous = pathHasKey(path, key) ? valueAt(path) : undefined;
    if (previous?.equals(value)) return previous;
    this.root = replaceEntry(this.pages, this.shape, this.root, path, previous ? 1 : 0, [key, value]);
    return previous;
  }

  /** Deletes the key and returns its previous value. */
  delete(key: Buffer): Buffer | undefined {
    const path = this.pathTo(key);
    if (!pathHasKey(path, key)) return undefined;
    this.root = replaceEntry(this.pages, this.shape, this.root, path, 1, []);
    return valueAt(path);
  }

  /** Returns the values of `keys`, which must be sorted. */
  getAll(keys: readonly Buffer[]): (Buffer | undefined)[] {
    return lookupKeys(this.pages, this.root, keys);
  }

  /**
   * Applies many changes in one pass and returns the previous values. `changes` must be sorted by key and
   * contain no key twice.
   */
  change(changes: readonly KeyChange[]): readonly (Buffer | undefined)[] {
    const { root, previous } = changeKeys(this.pages, this.shape, this.root, changes);
    this.root = root;
    return previous;
  }

  rank(key: Buffer): KeyRank {
    return keyRank(this.pathTo(key), key);
  }

  at(rank: number): TreeEntry | undefined {
    if (rank < 0 || rank >= this.count) return undefined;
    const path = pathTo(this.pages, this.root, selectByRank(rank));
    return entryAt(leafOf(path).strings, path.at(-1)!.index);
  }

  /** Returns the number of keys in [`low`, `high`). */
  countBetween(low: Buffer, high: Buffer): number {
    const [from, to] = this.ranks([low, high]) as [KeyRank, KeyRank];
    return Math.max(0, to.rank - from.rank);
  }

  /** Returns the ranks of `keys`. Pages that are not in memory are loaded together. */
  ranks(keys: readonly Buffer[]): KeyRank[] {
    return this.pathsTo(keys).map((path, i) => keyRank(path, keys[i]!));
  }

  /** Loads the pages on the paths to `keys` together, before the command needs them. */
  prefetch(keys: readonly Buffer[]): void {
    this.pathsTo(keys);
  }

  ascend(from = 0, to = this.count): Generator<TreeEntry> {
    return scanEntries(this.pages, this, from, to, 1, entryAt);
  }

  /** Yields the entries with ranks in [`from`, `to`), in descending order. */
  descend(from = 0, to = this.count): Generator<TreeEntry> {
    return scanEntries(this.pages, this, from, to, -1, entryAt);
  }

  /** Yields entries in ascending order, starting at the first key >= `key`. */
  *ascendFrom(key: Buffer): Generator<TreeEntry> {
    yield* this.ascend(this.rank(key).rank);
  }

  /** Yields entries in descending order, starting at the last key <= `key`. */
  *descendFrom(key: Buffer): Generator<TreeEntry> {
    const { rank, found } = this.rank(key);
    yield* this.descend(0, found ? rank + 1 : rank);
  }

  /**
   * Appends sorted entries, which must all sort after the existing ones. This is the fast way to build a
   * tree, and it produces full pages.
   */
  append(entries: Iterable<TreeEntry>): void {
    this.root = appendAll(this.pages, this.shape, this.root, this.checkedEntries(entries));
  }

  private *checkedEntries(entries: Iterable<TreeEntry>): Generator<readonly Buffer[]> {
    let last = this.at(this.count - 1)?.key;
    for (const { key, value } of entries) {
      invariant(
        last === undefined || Buffer.compare(last, key) < 0,
        'appended keys are not in ascending order',
      );
      last = key;
      yield [key, value];
    }
  }

  private pathTo(key: Buffer): PathStep[] {
    return pathTo(this.pages, this.root, selectByKey(key));
  }

  private pathsTo(keys: readonly Buffer[]): PathStep[][] {
    return descend(this.pages, this.root, keys.map(selectByKey));
  }
}

function pathHasKey(path: Path, key: Buffer): boolean {
  return path.length > 0 && hasKeyAt(leafOf(path), path.at(-1)!.index, key);
}

function valueAt(path: Path): Buffer {
  return stringAt(leafOf(path).strings, 2 * path.at(-1)!.index + 1);
}

function entryAt(strings: ByteList, index: number): TreeEntry {
  return { key: stringAt(strings, 2 * index), value: stringAt(strings, 2 * index + 1) };
}

function keyRank(path: Path, key: Buffer): KeyRank {
  return { rank: rankOf(path), found: pathHasKey(path, key) };
}
