/**
 * A FIFO queue with amortized constant-time `shift`. Once an array has a few tens of thousands of items,
 * `Array.prototype.shift` moves all of them on every call.
 */

/**
 * The array is compacted when at least this many items have been removed, and they make up at least half of
 * it.
 */
const COMPACT_AFTER_MIN = 64;

export class Queue<Item> {
  private items: (Item | undefined)[];
  /** The index of the first item, which equals the number of items removed since the last compaction. */
  private head = 0;

  constructor(items: Iterable<Item> = []) {
    this.items = [...items];
  }

  get length(): number {
    return this.items.length - this.head;
  }

  get first(): Item | undefined {
    return this.items[this.head];
  }

  get last(): Item | undefined {
    return this.length === 0 ? undefined : this.items.at(-1);
  }

  /** Returns the item that has `index` items before it. `index` must not be negative. */
  at(index: number): Item | undefined {
    return this.items[this.head + index];
  }

  push(item: Item): void {
    this.items.push(item);
  }

  shift(): Item | undefined {
    if (this.length === 0) return undefined;
    const item = this.items[this.head];
    this.items[this.head++] = undefined;
    if (this.head >= COMPACT_AFTER_MIN && 2 * this.head >= this.items.length) this.compact();
    return item;
  }

  clear(): void {
    this.items = [];
    this.head = 0;
  }

  *[Symbol.iterator](): Iterator<Item> {
    for (let at = this.head; at < this.items.length; at++) yield this.items[at]!;
  }

  private compact(): void {
    this.items = this.items.slice(this.head);
    this.head = 0;
  }
}
