/** Sorts terms that are packed into one buffer, with a radix sort from their first byte on. */

import { compareRanges } from '../../util/bytes.js';
import type { Task } from '../storage/task.js';

const INSERTION_SORT_MAX = 16;
/** One bucket for each byte, after one for the terms that have ended. */
const BUCKETS = 257;
const places = new Int32Array(BUCKETS);

export class TermSorter {
  private readonly terms: Int32Array;
  private readonly copy: Int32Array;
  /** The unsorted parts of `terms`, in each of which the first `depth` bytes agree. */
  private readonly ranges: { readonly from: number; readonly to: number; readonly depth: number }[];

  /** The terms must be distinct. `starts` has the offset of each, followed by the end of the last. */
  constructor(
    private readonly task: Task,
    private readonly bytes: Buffer,
    private readonly starts: Int32Array,
    count: number,
  ) {
    this.terms = new Int32Array(count);
    for (let term = 0; term < count; term++) this.terms[term] = term;
    this.copy = new Int32Array(count);
    this.ranges = [{ from: 0, to: count, depth: 0 }];
  }

  /** Returns the numbers of the terms in order. */
  async sort(): Promise<Int32Array> {
    await this.task.repeat(() => this.sortRanges());
    return this.terms;
  }

  private sortRanges(): boolean {
    const { ranges, task } = this;
    do {
      const { from, to, depth } = ranges.pop()!;
      task.spend(to - from);
      if (to - from <= INSERTION_SORT_MAX) this.insertionSort(from, to, depth);
      else {
        this.count(from, to, depth);
        this.divide(from, to, depth);
        this.distribute(from, to, depth);
      }
    } while (ranges.length > 0 && task.mayContinue());
    return ranges.length > 0;
  }

  private bucketOf(term: number, depth: number): number {
    const at = this.starts[term]! + depth;
    return at < this.starts[term + 1]! ? this.bytes[at]! + 1 : 0;
  }

  private count(from: number, to: number, depth: number): void {
    const { terms, copy } = this;
    places.fill(0);
    for (let at = from; at < to; at++) {
      copy[at] = terms[at]!;
      places[this.bucketOf(terms[at]!, depth)]!++;
    }
  }

  private divide(from: number, to: number, depth: number): void {
    for (let bucket = 0, place = from; place < to; bucket++) {
      const size = places[bucket]!;
      if (size > 1) this.ranges.push({ from: place, to: place + size, depth: depth + 1 });
      places[bucket] = place;
      place += size;
    }
  }

  private distribute(from: number, to: number, depth: number): void {
    const { terms, copy } = this;
    for (let at = from; at < to; at++) terms[places[this.bucketOf(copy[at]!, depth)]!++] = copy[at]!;
  }

  private insertionSort(from: number, to: number, depth: number): void {
    const { terms } = this;
    for (let next = from + 1; next < to; next++) {
      const term = terms[next]!;
      let at = next;
      for (; at > from && this.compare(terms[at - 1]!, term, depth) > 0; at--) terms[at] = terms[at - 1]!;
      terms[at] = term;
    }
  }

  private compare(a: number, b: number, depth: number): number {
    const { bytes, starts } = this;
    return compareRanges(
      bytes,
      starts[a]! + depth,
      starts[a + 1]!,
      bytes,
      starts[b]! + depth,
      starts[b + 1]!,
    );
  }
}
