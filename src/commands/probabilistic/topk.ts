/**
 * Top-k lists, which track the most frequent elements with the HeavyKeeper algorithm, as Redis does. A list
 * has a table of counter *cells* and a min-heap of the k elements with the highest counts. When another
 * element hashes to an occupied cell, the cell's count decays with some probability.
 *
 * The value is stored like a stream (hence the `Stream` type), as a header and a sorted map of key-value
 * pairs called *rows*. The first byte of a row's key gives its kind:
 * - header: u32 k | u32 width | u32 depth | f64 decay
 * - 0, u32 cell index -> u32 fingerprint | u32 count (only for non-empty cells)
 * - 1, u32 heap index -> u32 fingerprint | u32 count | element
 * - 2, element -> u32 heap index
 *
 * A command therefore accesses the rows of only a few elements, regardless of k.
 */
import type { Random } from '../../runtime/random.js';
import type { Change, EditableStream, Stream } from '../../slot/model/txn.js';
import { murmur32 } from '../util/murmur.js';

export interface TopKHeader {
  readonly k: number;
  readonly width: number;
  /** The number of hash functions. Each one selects one of its own `width` cells. */
  readonly depth: number;
  /** A colliding element decrements a cell's count with probability `decay` to the power of that count. */
  readonly decay: number;
}

export interface Counter {
  readonly fingerprint: number;
  readonly count: number;
}

export interface HeapEntry extends Counter {
  readonly element: Buffer;
}

const HEADER_BYTES = 20;
const [CELL, HEAP, ELEMENT] = [0, 1, 2];
const FINGERPRINT_SEED = 1919;
const COUNT_MAX = 0xffffffff;
/** The size of Redis' lookup table of powers of the decay. Higher powers are computed from its entries. */
const DECAY_TABLE_SIZE = 256;

export function encodeTopKHeader({ k, width, depth, decay }: TopKHeader): Buffer {
  const out = Buffer.alloc(HEADER_BYTES);
  [k, width, depth].forEach((value, i) => void out.writeUInt32LE(value, 4 * i));
  out.writeDoubleLE(decay, 12);
  return out;
}

export function decodeTopKHeader(head: Buffer): TopKHeader {
  const [k, width, depth] = [0, 4, 8].map((at) => head.readUInt32LE(at));
  return { k: k!, width: width!, depth: depth!, decay: head.readDoubleLE(12) };
}

function numberedKey(kind: number, number: number): Buffer {
  const key = Buffer.alloc(5, kind);
  key.writeUInt32BE(number, 1);
  return key;
}

export const cellKey = (cell: number): Buffer => numberedKey(CELL!, cell);
export const heapKey = (heapIndex: number): Buffer => numberedKey(HEAP!, heapIndex);
export const elementKey = (element: Buffer): Buffer => Buffer.concat([Buffer.of(ELEMENT!), element]);
export const indexFromKey = (key: Buffer): number => key.readUInt32BE(1);

export function encodeCounter({ fingerprint, count }: Counter, element?: Buffer): Buffer {
  const out = Buffer.alloc(8 + (element?.length ?? 0));
  out.writeUInt32LE(fingerprint);
  out.writeUInt32LE(count, 4);
  element?.copy(out, 8);
  return out;
}

export function decodeCounter(value: Buffer): Counter {
  return { fingerprint: value.readUInt32LE(), count: value.readUInt32LE(4) };
}

export function decodeHeapEntry(value: Buffer): HeapEntry {
  return { ...decodeCounter(value), element: value.subarray(8) };
}

export function encodeHeapIndex(heapIndex: number): Buffer {
  const out = Buffer.alloc(4);
  out.writeUInt32LE(heapIndex);
  return out;
}

export class TopK {
  constructor(
    readonly head: TopKHeader,
    protected readonly value: Stream,
  ) {}

  findInHeap(element: Buffer): number | undefined {
    return this.row(elementKey(element))?.readUInt32LE();
  }

  count(element: Buffer): number {
    const fingerprint = murmur32(element, FINGERPRINT_SEED);
    const isListed = this.findInHeap(element) !== undefined;
    const lowest = this.heapEntryAt(0)?.count ?? 0;
    let maxCount = 0;
    for (const cell of this.cellIndexes(element)) {
      const found = this.cellAt(cell);
      if (found?.fingerprint === fingerprint && (!isListed || found.count >= lowest))
        maxCount = Math.max(maxCount, found.count);
    }
    return maxCount;
  }

  /** Returns the tracked elements in heap order. */
  heapEntries(): HeapEntry[] {
    const { rows } = this.value;
    const from = rows.countBelow(heapKey(0));
    const to = rows.countBelow(elementKey(Buffer.alloc(0)));
    if (from === to) return [];
    return [...rows.iterateFrom(from, 'up', to - from)].map(({ value }) => decodeHeapEntry(value));
  }

  protected heapEntryAt(heapIndex: number): HeapEntry | undefined {
    const row = this.row(heapKey(heapIndex));
    return row && decodeHeapEntry(row);
  }

  protected cellAt(cell: number): Counter | undefined {
    const row = this.row(cellKey(cell));
    return row && decodeCounter(row);
  }

  protected row(key: Buffer): Buffer | undefined {
    return this.value.rows.get(key);
  }

  protected cellIndexes(element: Buffer): number[] {
    const { width, depth } = this.head;
    return Array.from({ length: depth }, (_, row) => row * width + (murmur32(element, row) % width));
  }
}

export class EditableTopK extends TopK {
  private readonly changes = new Map<string, Change>();
  private readonly powers: readonly number[];

  constructor(
    head: TopKHeader,
    protected override readonly value: EditableStream,
    private readonly random: Random,
  ) {
    super(head, value);
    const powers = [1];
    for (let i = 1; i < DECAY_TABLE_SIZE; i++) powers.push(powers[i - 1]! * head.decay);
    this.powers = powers;
  }

  /** Increments an element's count. Returns the element that this evicts from the heap, if any. */
  add(element: Buffer, increment: number): Buffer | undefined {
    const lowest = this.heapEntryAt(0)?.count ?? 0;
    const maxCount = this.incrementCells(element, increment);
    if (maxCount < lowest) return undefined;
    const fingerprint = murmur32(element, FINGERPRINT_SEED);
    const heapIndex = this.findInHeap(element);
    if (heapIndex !== undefined) {
      this.put(heapIndex, { fingerprint, count: maxCount, element });
      this.siftDown(heapIndex);
      return undefined;
    }
    const evicted = this.heapEntryAt(0)?.element;
    if (evicted !== undefined) this.change(elementKey(evicted), undefined);
    this.put(0, { fingerprint, count: maxCount, element });
    this.siftDown(0);
    return evicted;
  }

  save(): void {
    this.value.write([...this.changes.values()]);
  }

  protected override row(key: Buffer): Buffer | undefined {
    const change = this.changes.get(key.toString('latin1'));
    return change === undefined ? super.row(key) : change.value;
  }

  private change(key: Buffer, value: Buffer | undefined): void {
    this.changes.set(key.toString('latin1'), { key, value });
  }

  private put(heapIndex: number, entry: HeapEntry): void {
    this.change(heapKey(heapIndex), encodeCounter(entry, entry.element));
    this.change(elementKey(entry.element), encodeHeapIndex(heapIndex));
  }

  /** Increments the element's cells. Returns the highest count among the cells that hold its fingerprint. */
  private incrementCells(element: Buffer, increment: number): number {
    const fingerprint = murmur32(element, FINGERPRINT_SEED);
    let maxCount = 0;
    for (const cell of this.cellIndexes(element)) {
      const before = this.cellAt(cell) ?? { fingerprint, count: 0 };
      const after =
        before.fingerprint === fingerprint || before.count === 0 ? before.count + increment : undefined;
      const next =
        after === undefined
          ? this.applyDecay(before, fingerprint, increment)
          : { fingerprint, count: Math.min(after, COUNT_MAX) };
      if (next.fingerprint === fingerprint) maxCount = Math.max(maxCount, next.count);
      if (next.count !== before.count || next.fingerprint !== before.fingerprint)
        this.change(cellKey(cell), next.count === 0 ? undefined : encodeCounter(next));
    }
    return maxCount;
  }

  /**
   * Applies an increment to a cell that another element holds. Each unit decrements the count, with a
   * probability that falls as the count grows. If the count reaches zero, the new element takes over the cell
   * with the remaining increment.
   */
  private applyDecay(before: Counter, fingerprint: number, increment: number): Counter {
    let { count } = before;
    for (let left = increment; left > 0; left--) {
      if (this.random.float() >= this.decayProbability(count)) continue;
      count--;
      if (count === 0) return { fingerprint, count: left };
    }
    return { fingerprint: before.fingerprint, count };
  }

  private decayProbability(count: number): number {
    const { powers } = this;
    if (count < DECAY_TABLE_SIZE) return powers[count]!;
    const last = DECAY_TABLE_SIZE - 1;
    return power(powers[last]!, Math.floor(count / last)) * powers[count % last]!;
  }

  /** Moves the entry at `heapIndex` down until the min-heap order is restored. */
  private siftDown(heapIndex: number): void {
    const { k } = this.head;
    const moving = this.heapEntryAt(heapIndex)!;
    let at = heapIndex;
    for (;;) {
      const left = 2 * at + 1;
      if (left >= k) break;
      const right = left + 1;
      const child = right < k && this.countAt(right) < this.countAt(left) ? right : left;
      if (this.countAt(child) > moving.count || (at !== heapIndex && this.countAt(child) === moving.count))
        break;
      const childEntry = this.heapEntryAt(child);
      if (childEntry === undefined) this.change(heapKey(at), undefined);
      else this.put(at, childEntry);
      at = child;
    }
    if (at !== heapIndex) this.put(at, moving);
  }

  private countAt(heapIndex: number): number {
    return this.heapEntryAt(heapIndex)?.count ?? 0;
  }
}

/** Computes a power by repeated multiplication, which gives the same result on every host. */
function power(base: number, exponent: number): number {
  let result = 1;
  let square = base;
  for (let left = exponent; left > 0; left = Math.floor(left / 2)) {
    if (left % 2 === 1) result *= square;
    square *= square;
  }
  return result;
}
