/**
 * Cuckoo filters, byte-for-byte compatible with RedisBloom. An element's one-byte *fingerprint* is stored in
 * one of two buckets, and is moved to its alternate bucket when another element needs the space. If no space
 * can be freed, a larger sub-filter is added. Lookups check all sub-filters.
 *
 * A value consists of a header, which is also the first chunk that CF.SCANDUMP returns, followed by the
 * buckets of all sub-filters. A zero byte is a free cell. All numbers are little-endian.
 *
 * - header: u64 elements | u64 buckets in the first sub-filter | u64 deleted elements | u64 sub-filters | u16
 *   bucket size | u16 max iterations | u16 expansion
 */
import type { EditableSparseBytes, SparseBytes } from '../../slot/model/txn.js';
import { murmur64 } from '../util/murmur.js';
import { mod64 } from './mod64.js';
import { filterBytesMax } from './size-limits.js';

export const HEADER_BYTES = 38;
const FREE = 0;
const FINGERPRINT_COUNT = 255;
const ALT_HASH_MULTIPLIER = 0x5bd1e995;
export const filtersMax = 32;
export const OPTION_LIMITS = {
  bucket: 255,
  maxIterations: 65535,
  expansion: 32768,
  capacity: 2 ** 30,
} as const;
/**
 * When the ratio of deleted to remaining elements exceeds this, the last sub-filter is compacted into the
 * older ones.
 */
const COMPACTION_THRESHOLD = 0.1;
const READ_BYTES = 65_536;

export interface CuckooHeader {
  readonly elements: number;
  readonly buckets: number;
  readonly deleted: number;
  readonly filters: number;
  readonly bucketSize: number;
  readonly maxIterations: number;
  readonly expansion: number;
}

export function encodeCuckooHeader(head: CuckooHeader): Buffer {
  const out = Buffer.alloc(HEADER_BYTES);
  [head.elements, head.buckets, head.deleted, head.filters].forEach((value, i) => {
    out.writeBigUInt64LE(BigInt(value), 8 * i);
  });
  [head.bucketSize, head.maxIterations, head.expansion].forEach(
    (value, i) => void out.writeUInt16LE(value, 32 + 2 * i),
  );
  return out;
}

export function decodeCuckooHeader(head: Buffer): CuckooHeader {
  const [elements, buckets, deleted, filters] = [0, 8, 16, 24].map((at) => Number(head.readBigUInt64LE(at)));
  const [bucketSize, maxIterations, expansion] = [32, 34, 36].map((at) => head.readUInt16LE(at));
  return {
    elements: elements!,
    buckets: buckets!,
    deleted: deleted!,
    filters: filters!,
    bucketSize: bucketSize!,
    maxIterations: maxIterations!,
    expansion: expansion!,
  };
}

/** Validates a header from an external source. */
export function isValidCuckooHeader(head: CuckooHeader): boolean {
  const { buckets, filters, bucketSize, maxIterations, expansion } = head;
  const isInRange =
    bucketSize >= 1 &&
    bucketSize <= OPTION_LIMITS.bucket &&
    maxIterations >= 1 &&
    expansion <= OPTION_LIMITS.expansion &&
    filters >= 1;
  if (!isInRange || filters > filtersMax || (expansion === 0 && filters > 1)) return false;
  return buckets >= 1 && nextPowerOfTwo(buckets) === buckets && totalBucketBytes(head) <= filterBytesMax;
}

export function nextPowerOfTwo(value: number): number {
  let power = 1;
  while (power < value) power *= 2;
  return value === 0 ? 0 : power;
}

/** Returns the total size of all sub-filters. */
export function totalBucketBytes(head: CuckooHeader): number {
  let bytes = 0;
  for (let i = 0; i < head.filters; i++) bytes += bucketCount(head, i) * head.bucketSize;
  return bytes;
}

export function bucketCount({ buckets, expansion }: CuckooHeader, filter: number): number {
  return filter === 0 ? buckets : buckets * expansion ** filter;
}

/** A sub-filter: the byte offset of its first bucket, and its number of buckets. */
interface SubFilter {
  readonly from: number;
  readonly buckets: number;
}

interface HashedElement {
  readonly fingerprint: number;
  /**
   * The index of the element's first bucket, before it is reduced modulo a sub-filter's size. Bucket counts
   * are powers of two, so the low 32 bits of the hash are sufficient.
   */
  readonly hash: number;
}

function hashElement(element: Buffer): HashedElement {
  const { high, low } = murmur64(element, 0, 0);
  return { fingerprint: mod64(high, low, FINGERPRINT_COUNT) + 1, hash: low >>> 0 };
}

function alternateHash(hash: number, fingerprint: number): number {
  return (hash ^ Math.imul(fingerprint, ALT_HASH_MULTIPLIER)) >>> 0;
}

export type InsertOutcome = 'added' | 'exists' | 'full' | 'too large';

/**
 * A cuckoo filter opened for one command. The caller must save any changes to `bytes` together with the
 * header.
 */
export class CuckooFilter<Bytes extends SparseBytes = SparseBytes> {
  constructor(
    public head: CuckooHeader,
    protected readonly bytes: Bytes,
  ) {}

  protected get filters(): readonly SubFilter[] {
    let from = 0;
    return Array.from({ length: this.head.filters }, (_, i) => {
      const filter = { from, buckets: bucketCount(this.head, i) };
      from += filter.buckets * this.head.bucketSize;
      return filter;
    });
  }

  count(element: Buffer): number {
    const hashed = hashElement(element);
    let count = 0;
    for (const filter of this.filters)
      for (const start of this.bucketOffsets(filter, hashed))
        for (let i = 0; i < this.head.bucketSize; i++)
          if (this.bytes.at(start + i) === hashed.fingerprint) count++;
    return count;
  }

  contains(element: Buffer): boolean {
    const hashed = hashElement(element);
    return this.filters.some((filter) => this.find(filter, hashed, hashed.fingerprint) !== undefined);
  }

  /** Returns the byte offsets of the element's two buckets. */
  protected bucketOffsets(
    { from, buckets }: SubFilter,
    { hash, fingerprint }: HashedElement,
  ): readonly number[] {
    const { bucketSize } = this.head;
    const starts = [hash, alternateHash(hash, fingerprint)].map(
      (bucketHash) => from + (bucketHash % buckets) * bucketSize,
    );
    this.bytes.expect(() => starts.flatMap((start) => [start, start + bucketSize - 1]));
    return starts;
  }

  /**
   * Returns the offset of the first cell in the element's two buckets that holds `wanted`, which is either a
   * fingerprint or `FREE`.
   */
  protected find(filter: SubFilter, hashed: HashedElement, wanted: number): number | undefined {
    for (const start of this.bucketOffsets(filter, hashed)) {
      const at = this.findInBucket(start, wanted);
      if (at !== undefined) return at;
    }
    return undefined;
  }

  protected findInBucket(start: number, wanted: number): number | undefined {
    for (let at = start; at < start + this.head.bucketSize; at++) if (this.bytes.at(at) === wanted) return at;
    return undefined;
  }
}

export class EditableCuckooFilter extends CuckooFilter<EditableSparseBytes> {
  add(element: Buffer): InsertOutcome {
    const hashed = hashElement(element);
    for (;;) {
      if (this.insert(hashed)) {
        this.head = { ...this.head, elements: this.head.elements + 1 };
        return 'added';
      }
      if (this.head.expansion === 0) return 'full';
      const grown = { ...this.head, filters: this.head.filters + 1 };
      if (totalBucketBytes(grown) > filterBytesMax) return 'too large';
      this.head = grown;
    }
  }

  delete(element: Buffer): boolean {
    const hashed = hashElement(element);
    for (const filter of [...this.filters].reverse()) {
      const at = this.find(filter, hashed, hashed.fingerprint);
      if (at === undefined) continue;
      this.bytes.set(at, FREE);
      const { elements, deleted, filters } = this.head;
      this.head = { ...this.head, elements: elements - 1, deleted: deleted + 1 };
      if (filters > 1 && deleted + 1 > (elements - 1) * COMPACTION_THRESHOLD) this.compact(false);
      return true;
    }
    return false;
  }

  /**
   * Moves elements into older sub-filters and drops trailing sub-filters that become empty. Stops at the
   * first sub-filter that cannot be emptied, unless `continueIfNotEmpty` is set.
   */
  compact(continueIfNotEmpty: boolean): void {
    for (let i = this.head.filters - 1; i > 0; i--) {
      const isEmpty = this.moveToOlderFilters(i);
      if (isEmpty && i === this.head.filters - 1) this.head = { ...this.head, filters: i };
      if (!isEmpty && !continueIfNotEmpty) break;
    }
    this.head = { ...this.head, deleted: 0 };
  }

  private insert(hashed: HashedElement): boolean {
    const { filters } = this;
    for (let i = filters.length - 1; i >= 0; i--) {
      const free = this.find(filters[i]!, hashed, FREE);
      if (free === undefined) continue;
      this.bytes.set(free, hashed.fingerprint);
      return true;
    }
    return this.insertWithEviction(filters.at(-1)!, hashed);
  }

  /**
   * Inserts by evicting another fingerprint to its alternate bucket, which may evict a further one, up to
   * `maxIterations` times. On failure, undoes all moves and returns false.
   */
  private insertWithEviction({ from, buckets }: SubFilter, { hash, fingerprint }: HashedElement): boolean {
    const { bucketSize, maxIterations } = this.head;
    const undoLog: (readonly [at: number, fingerprint: number])[] = [];
    let bucket = hash % buckets;
    let victim = fingerprint;
    for (let iteration = 0; iteration < maxIterations; iteration++) {
      const at = from + bucket * bucketSize + (iteration % bucketSize);
      const next = this.bytes.at(at);
      undoLog.push([at, next]);
      this.bytes.set(at, victim);
      victim = next;
      bucket = alternateHash(bucket, victim) % buckets;
      const free = this.findInBucket(from + bucket * bucketSize, FREE);
      if (free === undefined) continue;
      this.bytes.set(free, victim);
      return true;
    }
    for (const [at, before] of undoLog.reverse()) this.bytes.set(at, before);
    return false;
  }

  /**
   * Moves the elements of sub-filter `i` into older sub-filters where they fit. Returns whether all of them
   * were moved.
   */
  private moveToOlderFilters(i: number): boolean {
    const { filters } = this;
    const { bucketSize } = this.head;
    const { from, buckets } = filters[i]!;
    const older = filters.slice(0, i);
    let isEmpty = true;
    for (let start = 0; start < buckets * bucketSize; start += READ_BYTES) {
      const chunk = this.bytes.slice(from + start, from + Math.min(start + READ_BYTES, buckets * bucketSize));
      for (const [at, fingerprint] of chunk.entries()) {
        if (fingerprint === FREE) continue;
        const hashed = { fingerprint, hash: Math.floor((start + at) / bucketSize) };
        const free = this.findFreeCell(older, hashed);
        if (free === undefined) isEmpty = false;
        else {
          this.bytes.set(free, fingerprint);
          this.bytes.set(from + start + at, FREE);
        }
      }
    }
    return isEmpty;
  }

  private findFreeCell(filters: readonly SubFilter[], hashed: HashedElement): number | undefined {
    for (const filter of filters) {
      const free = this.find(filter, hashed, FREE);
      if (free !== undefined) return free;
    }
    return undefined;
  }
}
