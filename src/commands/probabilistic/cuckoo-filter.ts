/**
 * Cuckoo filters, byte for byte as Redis has them: an element's *print* of one byte lies in one of two buckets, and moves to its other one when
 * somebody needs the room. When there is none left a larger filter is added, and elements are looked for in all of them.
 *
 * A value's head is what CF.SCANDUMP gives first; behind it lie the filters, their buckets one after the other, 0 for a free place. All numbers
 * have their lowest byte first.
 *
 *   head  u64 elements | u64 buckets of the first filter | u64 elements deleted | u64 filters | u16 places in a bucket | u16 moves tried |
 *         u16 growth
 */
import type { EditableSparseBytes, SparseBytes } from '../../slot/model/txn.js';
import { murmur64 } from '../util/murmur.js';
import { remainderOf } from './mod64.js';
import { filterBytesMax } from './size-limits.js';

export const HEAD_BYTES = 38;
const FREE = 0;
const PRINTS = 255;
const OTHER_BUCKET = 0x5bd1e995;
export const filtersMax = 32;
export const RANGES = { bucket: 255, moves: 65535, growth: 32768, capacity: 2 ** 30 } as const;
/** From this share of deleted elements on the last filter is emptied into the others. */
const DELETED_SHARE = 0.1;
const READ_BYTES = 65_536;

export interface CuckooHead {
  readonly elements: number;
  readonly buckets: number;
  readonly deleted: number;
  readonly filters: number;
  readonly bucketSize: number;
  readonly moves: number;
  readonly growth: number;
}

export function encodeCuckoo(head: CuckooHead): Buffer {
  const out = Buffer.alloc(HEAD_BYTES);
  [head.elements, head.buckets, head.deleted, head.filters].forEach((value, i) => {
    out.writeBigUInt64LE(BigInt(value), 8 * i);
  });
  [head.bucketSize, head.moves, head.growth].forEach((value, i) => void out.writeUInt16LE(value, 32 + 2 * i));
  return out;
}

export function cuckooOf(head: Buffer): CuckooHead {
  const [elements, buckets, deleted, filters] = [0, 8, 16, 24].map((at) => Number(head.readBigUInt64LE(at)));
  const [bucketSize, moves, growth] = [32, 34, 36].map((at) => head.readUInt16LE(at));
  return {
    elements: elements!,
    buckets: buckets!,
    deleted: deleted!,
    filters: filters!,
    bucketSize: bucketSize!,
    moves: moves!,
    growth: growth!,
  };
}

/** Whether a head that comes from elsewhere makes sense. */
export function isSound(head: CuckooHead): boolean {
  const { buckets, filters, bucketSize, moves, growth } = head;
  const isInRange =
    bucketSize >= 1 && bucketSize <= RANGES.bucket && moves >= 1 && growth <= RANGES.growth && filters >= 1;
  if (!isInRange || filters > filtersMax || (growth === 0 && filters > 1)) return false;
  return buckets >= 1 && powerAbove(buckets) === buckets && bytesOf(head) <= filterBytesMax;
}

export function powerAbove(value: number): number {
  let power = 1;
  while (power < value) power *= 2;
  return value === 0 ? 0 : power;
}

/** Bytes of all filters together. */
export function bytesOf(head: CuckooHead): number {
  let bytes = 0;
  for (let i = 0; i < head.filters; i++) bytes += bucketsIn(head, i) * head.bucketSize;
  return bytes;
}

export function bucketsIn({ buckets, growth }: CuckooHead, filter: number): number {
  return filter === 0 ? buckets : buckets * growth ** filter;
}

/** One of the filters: where its buckets begin, and how many there are. */
interface Filter {
  readonly from: number;
  readonly buckets: number;
}

interface Places {
  readonly print: number;
  /** The place of its first bucket, before it is cut to a filter's size; buckets are powers of two, so the lower half of the hash is enough. */
  readonly hash: number;
}

function placesOf(element: Buffer): Places {
  const { high, low } = murmur64(element, 0, 0);
  return { print: remainderOf(high, low, PRINTS) + 1, hash: low >>> 0 };
}

function otherHash(hash: number, print: number): number {
  return (hash ^ Math.imul(print, OTHER_BUCKET)) >>> 0;
}

export type Outcome = 'added' | 'there' | 'full' | 'too large';

/** A filter as a run sees it. What is changed in `bytes` is for the caller to save with the head. */
export class CuckooFilter<Bytes extends SparseBytes = SparseBytes> {
  constructor(
    public head: CuckooHead,
    protected readonly bytes: Bytes,
  ) {}

  protected get filters(): readonly Filter[] {
    let from = 0;
    return Array.from({ length: this.head.filters }, (_, i) => {
      const filter = { from, buckets: bucketsIn(this.head, i) };
      from += filter.buckets * this.head.bucketSize;
      return filter;
    });
  }

  count(element: Buffer): number {
    const places = placesOf(element);
    let count = 0;
    for (const filter of this.filters)
      for (const start of this.bucketsFor(filter, places))
        for (let i = 0; i < this.head.bucketSize; i++) if (this.bytes.at(start + i) === places.print) count++;
    return count;
  }

  holds(element: Buffer): boolean {
    const places = placesOf(element);
    return this.filters.some((filter) => this.find(filter, places, places.print) !== undefined);
  }

  /** Where the two buckets begin. */
  protected bucketsFor({ from, buckets }: Filter, { hash, print }: Places): readonly number[] {
    const { bucketSize } = this.head;
    const starts = [hash, otherHash(hash, print)].map((one) => from + (one % buckets) * bucketSize);
    this.bytes.prefetch(starts.flatMap((start) => [start, start + bucketSize - 1]));
    return starts;
  }

  /** The first place in the two buckets that holds this: the element's print, or nothing. */
  protected find(filter: Filter, places: Places, wanted: number): number | undefined {
    for (const start of this.bucketsFor(filter, places)) {
      const at = this.findIn(start, wanted);
      if (at !== undefined) return at;
    }
    return undefined;
  }

  protected findIn(start: number, wanted: number): number | undefined {
    for (let at = start; at < start + this.head.bucketSize; at++) if (this.bytes.at(at) === wanted) return at;
    return undefined;
  }
}

export class EditableCuckooFilter extends CuckooFilter<EditableSparseBytes> {
  add(element: Buffer): Outcome {
    const places = placesOf(element);
    for (;;) {
      if (this.insert(places)) {
        this.head = { ...this.head, elements: this.head.elements + 1 };
        return 'added';
      }
      if (this.head.growth === 0) return 'full';
      const grown = { ...this.head, filters: this.head.filters + 1 };
      if (bytesOf(grown) > filterBytesMax) return 'too large';
      this.head = grown;
    }
  }

  delete(element: Buffer): boolean {
    const places = placesOf(element);
    for (const filter of [...this.filters].reverse()) {
      const at = this.find(filter, places, places.print);
      if (at === undefined) continue;
      this.bytes.set(at, FREE);
      const { elements, deleted, filters } = this.head;
      this.head = { ...this.head, elements: elements - 1, deleted: deleted + 1 };
      if (filters > 1 && deleted + 1 > (elements - 1) * DELETED_SHARE) this.compact(false);
      return true;
    }
    return false;
  }

  /** Moves elements to older filters, and drops the last ones once they are empty. `goesOn`: also behind one that stays. */
  compact(goesOn: boolean): void {
    for (let i = this.head.filters - 1; i > 0; i--) {
      const isEmpty = this.emptyInto(i);
      if (isEmpty && i === this.head.filters - 1) this.head = { ...this.head, filters: i };
      if (!isEmpty && !goesOn) break;
    }
    this.head = { ...this.head, deleted: 0 };
  }

  private insert(places: Places): boolean {
    const { filters } = this;
    for (let i = filters.length - 1; i >= 0; i--) {
      const free = this.find(filters[i]!, places, FREE);
      if (free === undefined) continue;
      this.bytes.set(free, places.print);
      return true;
    }
    return this.pushOut(filters.at(-1)!, places);
  }

  /** Takes the place of another element, which goes to its other bucket, where it may take another one's place. False: all is as it was. */
  private pushOut({ from, buckets }: Filter, { hash, print }: Places): boolean {
    const { bucketSize, moves } = this.head;
    const done: (readonly [at: number, print: number])[] = [];
    let bucket = hash % buckets;
    let homeless = print;
    for (let move = 0; move < moves; move++) {
      const at = from + bucket * bucketSize + (move % bucketSize);
      const next = this.bytes.at(at);
      done.push([at, next]);
      this.bytes.set(at, homeless);
      homeless = next;
      bucket = otherHash(bucket, homeless) % buckets;
      const free = this.findIn(from + bucket * bucketSize, FREE);
      if (free === undefined) continue;
      this.bytes.set(free, homeless);
      return true;
    }
    for (const [at, before] of done.reverse()) this.bytes.set(at, before);
    return false;
  }

  /** Whether all elements of the filter have found a place in an older one. */
  private emptyInto(i: number): boolean {
    const { filters } = this;
    const { bucketSize } = this.head;
    const { from, buckets } = filters[i]!;
    const older = filters.slice(0, i);
    let isEmpty = true;
    for (let start = 0; start < buckets * bucketSize; start += READ_BYTES) {
      const some = this.bytes.slice(from + start, from + Math.min(start + READ_BYTES, buckets * bucketSize));
      for (const [at, print] of some.entries()) {
        if (print === FREE) continue;
        const places = { print, hash: Math.floor((start + at) / bucketSize) };
        const free = this.freeIn(older, places);
        if (free === undefined) isEmpty = false;
        else {
          this.bytes.set(free, print);
          this.bytes.set(from + start + at, FREE);
        }
      }
    }
    return isEmpty;
  }

  private freeIn(filters: readonly Filter[], places: Places): number | undefined {
    for (const filter of filters) {
      const free = this.find(filter, places, FREE);
      if (free !== undefined) return free;
    }
    return undefined;
  }
}
