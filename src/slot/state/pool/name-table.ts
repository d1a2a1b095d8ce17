/**
 * A hash table of items by name, with linear probing. It keeps the hashes in a typed array, so that looking up a missing
 * name costs one CPU cache miss. In a `Map` it costs several, because each candidate's string has to be read.
 */
import { hashName } from './name-hash.js';

const CAPACITY_MIN = 16;
const EMPTY = 0;
/** A large odd stride visits every position. Removing neighbors in turn would leave the rest of the table too dense. */
const HAND_STRIDE = 0x3779b1;

export class NameTable<Item extends { readonly name: string }> {
  /** The capacity is a power of two. At most half, and at least a sixteenth of it is in use. */
  private hashes = new Int32Array(CAPACITY_MIN);
  private items = new Array<Item | undefined>(CAPACITY_MIN).fill(undefined);
  private hand = 0;
  size = 0;
  /** Keeps the compiler from removing the reads of `prefetch`. */
  prefetched = 0;

  get(name: string): Item | undefined {
    const at = this.find(name, hashName(name));
    return this.hashes[at] === EMPTY ? undefined : this.items[at];
  }

  /** Brings the places of these hashes into the CPU's cache. In a short loop, the misses overlap. */
  prefetch(wanted: Int32Array): void {
    const { hashes } = this;
    let sum = 0;
    for (let at = 0; at < wanted.length; at++) sum ^= hashes[wanted[at]! & (hashes.length - 1)]!;
    this.prefetched = sum;
  }

  hasHash(hash: number): boolean {
    const { hashes } = this;
    const mask = hashes.length - 1;
    let at = hash & mask;
    while (hashes[at] !== EMPTY && hashes[at] !== hash) at = (at + 1) & mask;
    return hashes[at] === hash;
  }

  /** Adds an item, or replaces the one with the same name. */
  set(item: Item): void {
    const hash = hashName(item.name);
    const at = this.find(item.name, hash);
    if (this.hashes[at] === EMPTY) this.size++;
    this.hashes[at] = hash;
    this.items[at] = item;
    if (2 * this.size > this.hashes.length) this.resize(2 * this.hashes.length);
  }

  delete(name: string): void {
    const { hashes, items } = this;
    const mask = hashes.length - 1;
    let gap = this.find(name, hashName(name));
    if (hashes[gap] === EMPTY) return;
    // Move back the items that the gap would cut off from their first position.
    for (let at = (gap + 1) & mask; hashes[at] !== EMPTY; at = (at + 1) & mask) {
      if (((at - hashes[at]!) & mask) < ((at - gap) & mask)) continue;
      hashes[gap] = hashes[at]!;
      items[gap] = items[at];
      gap = at;
    }
    hashes[gap] = EMPTY;
    items[gap] = undefined;
    if (16 * --this.size < hashes.length && hashes.length > CAPACITY_MIN) this.resize(hashes.length / 2);
  }

  /** Cycles through the items, like the hand of a clock. The table must not be empty. */
  advanceHand(): Item {
    const mask = this.hashes.length - 1;
    do this.hand = (this.hand + HAND_STRIDE) & mask;
    while (this.hashes[this.hand] === EMPTY);
    return this.items[this.hand]!;
  }

  *values(): Generator<Item> {
    for (const item of this.items) if (item !== undefined) yield item;
  }

  /** Returns true if `test` does so for the hashes of all names. */
  everyHash(test: (hash: number) => boolean): boolean {
    const { hashes } = this;
    for (let at = 0; at < hashes.length; at++) if (hashes[at] !== EMPTY && !test(hashes[at]!)) return false;
    return true;
  }

  /** Returns the position of the name, or else the one at which it would be added. */
  private find(name: string, hash: number): number {
    const { hashes } = this;
    const mask = hashes.length - 1;
    let at = hash & mask;
    while (hashes[at] !== EMPTY && (hashes[at] !== hash || this.items[at]!.name !== name))
      at = (at + 1) & mask;
    return at;
  }

  private resize(capacity: number): void {
    const { hashes, items } = this;
    this.hashes = new Int32Array(capacity);
    this.items = new Array<Item | undefined>(capacity).fill(undefined);
    for (let from = 0; from < hashes.length; from++) {
      if (hashes[from] === EMPTY) continue;
      let at = hashes[from]! & (capacity - 1);
      while (this.hashes[at] !== EMPTY) at = (at + 1) & (capacity - 1);
      this.hashes[at] = hashes[from]!;
      this.items[at] = items[from];
    }
  }
}
