/**
 * First in, first out, however many there are: once an array has some ten thousand items its own `shift` moves all of them, for each that
 * leaves.
 */

/** Gone ones are let go of when there are so many, and as many as are left. */
const COMPACT_AFTER_MIN = 64;

export class Queue<Item> {
  private items: (Item | undefined)[];
  /** Items that have left: those before `first`. */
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
