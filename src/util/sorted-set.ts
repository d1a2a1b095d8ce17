/** A sorted set: a B+tree of two levels, whose leaves are shared between copies until they change. */
import { partitionPoint } from './lists.js';

/** Items are sorted by rank, and then by `compare`. A search compares ranks without touching the items' memory. */
export interface Order<Item> {
  rank(item: Item): number;
  compare(a: Item, b: Item): number;
}

interface Node<Item> {
  readonly items: Item[];
  readonly ranks: number[];
  /** True if a copy of the set refers to this node too, which makes it immutable. */
  isShared: boolean;
}

const LEAF_ITEMS_MAX = 64;

export class SortedSet<Item extends object | number> {
  /** No leaf is empty. */
  private leaves: Node<Item>[] = [];
  /** The last item of each leaf. */
  private root: Node<Item> = { items: [], ranks: [], isShared: false };
  size = 0;

  constructor(private readonly order: Order<Item>) {}

  get first(): Item | undefined {
    return this.leaves[0]?.items[0];
  }

  get last(): Item | undefined {
    return this.root.items.at(-1);
  }

  /** Returns the item that sorts equal to this one. */
  get(item: Item): Item | undefined {
    const rank = this.order.rank(item);
    const leaf = this.leaves[this.search(this.root, rank, item)];
    return leaf && this.match(leaf, this.search(leaf, rank, item), rank, item);
  }

  /** Adds an item, and returns the equal one that it replaces. */
  put(item: Item): Item | undefined {
    const rank = this.order.rank(item);
    if (this.size === 0) this.leaves.push({ items: [], ranks: [], isShared: false });
    const leafAt = Math.min(this.search(this.root, rank, item), this.leaves.length - 1);
    const leaf = this.mutableLeaf(leafAt);
    const at = this.search(leaf, rank, item);
    const previous = this.match(leaf, at, rank, item);
    if (previous === undefined) insert(leaf, at, rank, item);
    else leaf.items[at] = item;
    const isSplit = leaf.items.length > LEAF_ITEMS_MAX;
    if (isSplit)
      this.insertLeaf(
        leafAt + 1,
        leaf.items.splice(LEAF_ITEMS_MAX / 2),
        leaf.ranks.splice(LEAF_ITEMS_MAX / 2),
      );
    if (isSplit || at === leaf.items.length - 1) this.updateRoot(leafAt);
    if (previous === undefined) this.size++;
    return previous;
  }

  /** Removes and returns the item that sorts equal to this one. */
  delete(item: Item): Item | undefined {
    const rank = this.order.rank(item);
    const leafAt = this.search(this.root, rank, item);
    if (leafAt === this.leaves.length) return undefined;
    const leaf = this.mutableLeaf(leafAt);
    const at = this.search(leaf, rank, item);
    const previous = this.match(leaf, at, rank, item);
    if (previous === undefined) return undefined;
    this.size--;
    leaf.items.splice(at, 1);
    leaf.ranks.splice(at, 1);
    if (leaf.items.length > 0) this.updateRoot(leafAt);
    else for (const list of [this.leaves, this.root.items, this.root.ranks]) list.splice(leafAt, 1);
    return previous;
  }

  /**
   * Yields the items after those for which `isBefore` holds, or exactly those in descending order. The set must not
   * change in the meantime.
   */
  *seek(isBefore: (item: Item) => boolean, isBackwards = false): Generator<Item> {
    const { leaves, root } = this;
    const boundary = ({ items }: Node<Item>): number =>
      partitionPoint(items.length, (at) => isBefore(items[at]!));
    const step = isBackwards ? -1 : 1;
    const firstLeaf = Math.min(boundary(root), leaves.length - 1);
    for (let leafAt = firstLeaf; leafAt >= 0 && leafAt < leaves.length; leafAt += step) {
      const { items } = leaves[leafAt]!;
      const start = leafAt === firstLeaf ? boundary(leaves[leafAt]!) : isBackwards ? items.length : 0;
      for (let at = isBackwards ? start - 1 : start; at >= 0 && at < items.length; at += step)
        yield items[at]!;
    }
  }

  [Symbol.iterator](): Iterator<Item> {
    return this.seek(() => false);
  }

  /** Replaces the contents with those of another set, at a cost of one step per leaf. */
  copyFrom({ leaves, root, size }: SortedSet<Item>): void {
    for (const leaf of leaves) leaf.isShared = true;
    this.leaves = leaves.slice();
    this.root = copyNode(root);
    this.size = size;
  }

  /** Returns the index of the node's first item that does not sort before `item`. */
  private search({ items, ranks }: Node<Item>, rank: number, item: Item): number {
    let low = 0;
    for (let high = ranks.length; low < high;) {
      const middle = (low + high) >>> 1;
      const other = ranks[middle]!;
      if (other < rank || (other === rank && this.order.compare(items[middle]!, item) < 0)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private match({ items, ranks }: Node<Item>, at: number, rank: number, item: Item): Item | undefined {
    const isEqual = at < items.length && ranks[at] === rank && this.order.compare(items[at]!, item) === 0;
    return isEqual ? items[at] : undefined;
  }

  private mutableLeaf(at: number): Node<Item> {
    if (this.leaves[at]!.isShared) this.leaves[at] = copyNode(this.leaves[at]!);
    return this.leaves[at]!;
  }

  private insertLeaf(at: number, items: Item[], ranks: number[]): void {
    this.leaves.splice(at, 0, { items, ranks, isShared: false });
    this.root.items.splice(at, 0, items.at(-1)!);
    this.root.ranks.splice(at, 0, ranks.at(-1)!);
  }

  private updateRoot(leafAt: number): void {
    const { items, ranks } = this.leaves[leafAt]!;
    this.root.items[leafAt] = items[items.length - 1]!;
    this.root.ranks[leafAt] = ranks[ranks.length - 1]!;
  }
}

function insert<Item>({ items, ranks }: Node<Item>, at: number, rank: number, item: Item): void {
  // For arrays of this size, a loop is several times faster than `splice`.
  let to = items.push(item) - 1;
  for (ranks.push(rank); to > at; to--) {
    items[to] = items[to - 1]!;
    ranks[to] = ranks[to - 1]!;
  }
  items[at] = item;
  ranks[at] = rank;
}

function copyNode<Item>({ items, ranks }: Node<Item>): Node<Item> {
  return { items: items.slice(), ranks: ranks.slice(), isShared: false };
}
