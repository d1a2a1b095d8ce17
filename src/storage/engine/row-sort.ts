/**
 * Sorts packed rows by key, and keeps the order of equal keys. It is a radix sort whose digits have four bytes: each pass
 * is one native sort of numbers, which consist of a digit and a row's place. Hashed keys rarely need a second pass.
 *
 * The order only saves time and space, so it may be imperfect: keys that differ only in trailing zeros count as equal,
 * and the sort gives up on input that would take too long.
 */
import type { Slicer } from '../../util/bytes.js';
import type { EngineBatch } from './engine.js';
import {
  ADDRESS_SCALE,
  keyBytesAt,
  ROW_HEADER_BYTES,
  rowBytesAt,
  type Slabs,
  writeAt,
} from './packed-batch.js';

/** A double has room for this many places next to a digit. */
const ROWS_MAX = 2 ** 21;
const DIGIT_BYTES = 4;
const PASSES_MAX = 32;

export function sortRows(slabs: Slabs): EngineBatch {
  const addresses: number[] = [];
  for (const [number, slab] of slabs.contents().entries())
    for (let at = 0; at < slab.length; at += rowBytesAt(slab, at))
      addresses.push(number * ADDRESS_SCALE + at);
  const rows = Float64Array.from(addresses);
  if (rows.length <= ROWS_MAX) new RowSorter(slabs.all).sort(rows, 0, PASSES_MAX);
  return {
    *[Symbol.iterator]() {
      for (let at = 0; at < rows.length; at++) {
        const number = Math.floor(rows[at]! / ADDRESS_SCALE);
        yield writeAt(slabs.all[number]!, rows[at]! - number * ADDRESS_SCALE);
      }
    },
  };
}

class RowSorter {
  /** The key that `select` has chosen. */
  private bytes: Buffer | undefined;
  private start = 0;
  private length = 0;

  constructor(private readonly slabs: readonly Slicer[]) {}

  /** The keys are known to be equal up to `from`. */
  sort(rows: Float64Array, from: number, passes: number): void {
    const start = rows.length > 1 && passes > 0 ? this.firstDifference(rows, from) : Number.POSITIVE_INFINITY;
    if (start === Number.POSITIVE_INFINITY) return;
    const unsorted = rows.slice();
    const order = new Float64Array(rows.length);
    for (let at = 0; at < rows.length; at++) order[at] = this.digitOf(rows[at]!, start) * ROWS_MAX + at;
    order.sort();
    for (let at = 0, tieStart = 0; at < rows.length; at++) {
      const digit = Math.floor(order[at]! / ROWS_MAX);
      rows[at] = unsorted[order[at]! - digit * ROWS_MAX]!;
      if (at + 1 < rows.length && Math.floor(order[at + 1]! / ROWS_MAX) === digit) continue;
      if (at > tieStart) this.sort(rows.subarray(tieStart, at + 1), start + DIGIT_BYTES, passes - 1);
      tieStart = at + 1;
    }
  }

  /** Returns infinity if all keys are equal. */
  private firstDifference(rows: Float64Array, from: number): number {
    this.select(rows[0]!);
    const { bytes, start, length } = this;
    let first = Number.POSITIVE_INFINITY;
    // The rows that differ most are usually the last ones.
    for (let row = rows.length - 1; row > 0 && first > from; row--) {
      this.select(rows[row]!);
      const end = Math.min(first, Math.max(length, this.length));
      let at = from;
      while (at < end && this.byteAt(at) === (at < length ? bytes![start + at] : 0)) at++;
      if (at < end) first = at;
    }
    return first;
  }

  private digitOf(row: number, start: number): number {
    this.select(row);
    let digit = 0;
    for (let at = start; at < start + DIGIT_BYTES; at++) digit = 256 * digit + this.byteAt(at);
    return digit;
  }

  private select(row: number): void {
    const number = Math.floor(row / ADDRESS_SCALE);
    const offset = (row - number * ADDRESS_SCALE) | 0;
    this.bytes = this.slabs[number]!.bytes;
    this.start = offset + ROW_HEADER_BYTES;
    this.length = keyBytesAt(this.bytes, offset);
  }

  private byteAt(at: number): number {
    return at < this.length ? this.bytes![this.start + at]! : 0;
  }
}
