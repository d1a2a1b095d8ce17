/**
 * Collects the occurrences of terms, and groups them by term in sorted order. It keeps everything in typed arrays. With
 * an object for each term, garbage collection costs more than the indexing itself.
 */

import { compareRanges } from '../../util/bytes.js';
import { SpareMemory } from '../../util/spare-memory.js';
import type { SectionName } from '../storage/run.js';
import type { Task } from '../storage/task.js';
import type { WriteContext } from './settings.js';

const FNV_PRIME = 0x01000193;
const INSERTION_SORT_MAX = 16;
/** One bucket for each byte, after one for the terms that have ended. */
const BUCKETS = 257;

/** V8 counts new typed arrays toward its next full collection, so the large ones are reused. */
const spare = new SpareMemory(24 * 1024 * 1024);
const REUSED_LENGTH_MIN = 4096;

/** The contents are arbitrary. */
function takeIntegers(length: number): Int32Array {
  return length < REUSED_LENGTH_MIN
    ? new Int32Array(length)
    : new Int32Array(spare.take(4 * length), 0, length);
}

function releaseIntegers(integers: Int32Array): void {
  if (integers.length >= REUSED_LENGTH_MIN) spare.release(integers.buffer);
}

export class IntList {
  items = takeIntegers(16);
  length = 0;

  push(value: number): void {
    if (this.length === this.items.length) {
      const { items } = this;
      this.items = takeIntegers(2 * items.length);
      this.items.set(items);
      releaseIntegers(items);
    }
    this.items[this.length++] = value;
  }
}

export class Inverter {
  private readonly lists: IntList[] = [];
  /** For each occurrence, the next one of the same term, or -1. Terms and occurrences are numbered from 0. */
  readonly next = this.newList();
  private readonly first = this.newList();
  private readonly last = this.newList();
  private bytes = Buffer.allocUnsafe(64);
  /** Where each term starts in `bytes`, followed by where the last one ends. */
  private readonly starts = this.newList();
  /** Open addressing, with a term's hash and then its number plus one. */
  private table = takeIntegers(16);

  /** A random seed keeps crafted terms from colliding. */
  constructor(private readonly seed: number) {
    this.starts.push(0);
  }

  /** Like the inverter itself, the list must not be used after `write`. */
  newList(): IntList {
    this.lists.push(new IntList());
    return this.lists.at(-1)!;
  }

  /** Returns the number of a term, which is the next unused one if the term is new. */
  termOf(text: string, from = 0, to = text.length): number {
    const start = this.starts.items[this.first.length]!;
    const end = start + to - from;
    const bytes = end <= this.bytes.length ? this.bytes : this.growBytes(end);
    let hash = this.seed | 0;
    for (let at = from; at < to; at++) {
      const byte = text.charCodeAt(at);
      bytes[start + at - from] = byte;
      hash = Math.imul(hash ^ byte, FNV_PRIME);
    }
    const { table, starts } = this;
    let slot = slotOf(hash, table);
    for (; table[slot + 1] !== 0; slot = (slot + 2) & (table.length - 1)) {
      const term = table[slot + 1]! - 1;
      if (
        table[slot] === hash &&
        compareRanges(bytes, starts.items[term]!, starts.items[term + 1]!, bytes, start, end) === 0
      )
        return term;
    }
    starts.push(end);
    this.first.push(-1);
    this.last.push(-1);
    table[slot] = hash;
    table[slot + 1] = this.first.length;
    if (4 * this.first.length > table.length) this.growTable();
    return this.first.length - 1;
  }

  addOccurrence(term: number): void {
    const { next, first, last } = this;
    const previous = last.items[term]!;
    if (previous < 0) first.items[term] = next.length;
    else next.items[previous] = next.length;
    last.items[term] = next.length;
    next.push(-1);
  }

  /** `writeEntry` gets the first occurrence of a list entry, and returns that of the term's next entry, or -1. */
  async write(
    { task, out }: WriteContext,
    section: SectionName,
    writeEntry: (occurrence: number) => number,
  ): Promise<void> {
    if (this.next.length === 0) return;
    const [terms, starts, first] = [await this.sort(task), this.starts.items, this.first.items];
    let [at, occurrence] = [0, first[terms[0]!]!];
    await task.repeat(() => {
      if (occurrence >= 0) occurrence = writeEntry(occurrence);
      if (occurrence >= 0) return true;
      out.endTerm(this.bytes, starts[terms[at]!]!, starts[terms[at]! + 1]!);
      if (++at === terms.length) return false;
      occurrence = first[terms[at]!]!;
      return true;
    });
    out.endSection(section);
    releaseIntegers(this.table);
    for (const { items } of this.lists) releaseIntegers(items);
  }

  /** A radix sort from the first byte on. Each step orders a range of terms that agree in `depth` bytes. */
  private async sort(task: Task): Promise<Int32Array> {
    const [{ bytes }, starts] = [this, this.starts.items];
    const terms = new Int32Array(this.first.length).map((_, term) => term);
    if (terms.length <= INSERTION_SORT_MAX) return this.insertionSort(terms, 0, terms.length, 0);
    const [copy, places] = [terms.slice(), new Int32Array(BUCKETS)];
    const bucketOf = (term: number, depth: number): number =>
      starts[term]! + depth < starts[term + 1]! ? bytes[starts[term]! + depth]! + 1 : 0;
    const ranges = [{ from: 0, to: terms.length, depth: 0 }];
    await task.repeat(() => {
      const { from, to, depth } = ranges.pop()!;
      task.spend(to - from);
      if (to - from <= INSERTION_SORT_MAX) this.insertionSort(terms, from, to, depth);
      else {
        places.fill(0);
        for (let at = from; at < to; at++) {
          copy[at] = terms[at]!;
          places[bucketOf(terms[at]!, depth)]!++;
        }
        for (let bucket = 0, place = from; bucket < BUCKETS; bucket++) {
          const size = places[bucket]!;
          if (size > 1) ranges.push({ from: place, to: place + size, depth: depth + 1 });
          places[bucket] = place;
          place += size;
        }
        for (let at = from; at < to; at++) terms[places[bucketOf(copy[at]!, depth)]!++] = copy[at]!;
      }
      return ranges.length > 0;
    });
    return terms;
  }

  private insertionSort(terms: Int32Array, from: number, to: number, depth: number): Int32Array {
    const { bytes } = this;
    const starts = this.starts.items;
    for (let next = from + 1; next < to; next++) {
      const term = terms[next]!;
      let at = next;
      for (; at > from; at--) {
        const other = terms[at - 1]!;
        if (
          compareRanges(
            bytes,
            starts[other]! + depth,
            starts[other + 1]!,
            bytes,
            starts[term]! + depth,
            starts[term + 1]!,
          ) < 0
        )
          break;
        terms[at] = other;
      }
      terms[at] = term;
    }
    return terms;
  }

  private growBytes(length: number): Buffer {
    const { bytes } = this;
    this.bytes = Buffer.allocUnsafe(2 * length);
    this.bytes.set(bytes);
    return this.bytes;
  }

  private growTable(): void {
    const old = this.table;
    const table = takeIntegers(4 * old.length).fill(0);
    for (let at = 0; at < old.length; at += 2) {
      if (old[at + 1] === 0) continue;
      let slot = slotOf(old[at]!, table);
      while (table[slot + 1] !== 0) slot = (slot + 2) & (table.length - 1);
      table[slot] = old[at]!;
      table[slot + 1] = old[at + 1]!;
    }
    this.table = table;
    releaseIntegers(old);
  }
}

function slotOf(hash: number, table: Int32Array): number {
  return ((hash ^ (hash >>> 15)) << 1) & (table.length - 1);
}
