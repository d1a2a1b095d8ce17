/**
 * A FIFO queue in a ring buffer. Once an array has a few tens of thousands of items, `Array.prototype.shift` moves all of
 * them on every call. And an array that is replaced after V8 has promoted it keeps its items alive until a full collection.
 */

const CAPACITY_MIN = 4;
/** A smaller buffer never shrinks. */
const KEPT_CAPACITY = 64;

export class Queue<Item> {
  /** Its length is zero or a power of two. */
  private items: (Item | undefined)[] = [];
  private head = 0;
  private count = 0;
  /** Lets an iterator keep its place while items are removed. */
  private shifted = 0;

  constructor(items: Iterable<Item> = []) {
    for (const item of items) this.push(item);
  }

  get length(): number {
    return this.count;
  }

  get first(): Item | undefined {
    return this.at(0);
  }

  get last(): Item | undefined {
    return this.count === 0 ? undefined : this.at(this.count - 1);
  }

  /** Returns the item that has `index` items before it. `index` must not be negative. */
  at(index: number): Item | undefined {
    return index < this.count ? this.items[this.placeOf(index)] : undefined;
  }

  push(item: Item): void {
    if (this.count === this.items.length) this.resize(Math.max(CAPACITY_MIN, 2 * this.count));
    this.items[this.placeOf(this.count++)] = item;
  }

  unshift(item: Item): void {
    if (this.count === this.items.length) this.resize(Math.max(CAPACITY_MIN, 2 * this.count));
    this.head = this.placeOf(-1);
    this.items[this.head] = item;
    this.count++;
    this.shifted--;
  }

  shift(): Item | undefined {
    if (this.count === 0) return undefined;
    const { head } = this;
    this.head = this.placeOf(1);
    this.shifted++;
    return this.remove(head);
  }

  pop(): Item | undefined {
    return this.count === 0 ? undefined : this.remove(this.placeOf(this.count - 1));
  }

  clear(): void {
    this.items = [];
    this.head = 0;
    this.count = 0;
  }

  *[Symbol.iterator](): Iterator<Item> {
    for (let next = this.shifted; next < this.shifted + this.count; next = Math.max(next + 1, this.shifted))
      yield this.at(next - this.shifted)!;
  }

  private placeOf(index: number): number {
    return (this.head + index) & (this.items.length - 1);
  }

  private remove(place: number): Item | undefined {
    const { items } = this;
    const item = items[place];
    items[place] = undefined;
    if (4 * --this.count < items.length && items.length > KEPT_CAPACITY) this.resize(items.length / 2);
    return item;
  }

  private resize(capacity: number): void {
    const items = new Array<Item | undefined>(capacity).fill(undefined);
    for (let index = 0; index < this.count; index++) items[index] = this.at(index);
    this.items.fill(undefined);
    this.items = items;
    this.head = 0;
  }
}
