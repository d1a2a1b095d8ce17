/**
 * Sorts packed rows by key, and keeps the order of equal keys. It is a radix sort whose digits have four bytes.
 * Hashed keys rarely need a second pass.
 *
 * The order only saves time and space, so it may be imperfect: keys that differ only in trailing zeros count as equal,
 * and the sort gives up on input that would take too long.
 */

import type { Slab } from '../../util/slab.js';
import {
  ADDRESS_SCALE,
  keyBytesAt,
  PackedBatch,
  ROW_HEADER_BYTES,
  rowBytesAt,
  type Slabs,
} from './packed-batch.js';

/** Fewer rows are sorted by comparison. */
const COUNTED_ROWS_MIN = 32;
const DIGIT_BYTES = 4;
const PASSES_MAX = 32;
/** For a counting sort: the next place of each byte. */
const starts = new Int32Array(257);

export function sortRows(slabs: Slabs): PackedBatch {
  const contents = slabs.contents();
  const addresses: number[] = [];
  for (const [number, { length }] of contents.entries())
    for (let at = 0; at < length; at += rowBytesAt(slabs.all[number]!, at))
      addresses.push(number * ADDRESS_SCALE + at);
  const rows = new Float64Array(addresses);
  new RowSorter(slabs.all).sort(rows, 0, PASSES_MAX);
  return new PackedBatch(contents, rows);
}

class RowSorter {
  /** The key that `select` has chosen. */
  private bytes: Buffer | undefined;
  private start = 0;
  private length = 0;

  constructor(private readonly slabs: readonly Slab[]) {}

  /** The keys are known to be equal up to `from`. */
  sort(rows: Float64Array, from: number, passes: number): void {
    const start = rows.length > 1 && passes > 0 ? this.firstDifference(rows, from) : Number.POSITIVE_INFINITY;
    if (start === Number.POSITIVE_INFINITY) return;
    const unsorted = rows.slice();
    const digits = new Int32Array(rows.length);
    for (let at = 0; at < rows.length; at++) digits[at] = this.digitOf(rows[at]!, start);
    const order = sortedPlaces(digits);
    for (let at = 0, tieStart = 0; at < rows.length; at++) {
      rows[at] = unsorted[order[at]!]!;
      if (at + 1 < rows.length && digits[order[at + 1]!] === digits[order[at]!]) continue;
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
    for (let at = start; at < start + DIGIT_BYTES; at++) digit = (digit << 8) | this.byteAt(at);
    return digit;
  }

  private select(row: number): void {
    const number = Math.floor(row / ADDRESS_SCALE);
    const offset = (row - number * ADDRESS_SCALE) | 0;
    this.bytes = this.slabs[number]!.bytes;
    this.start = offset + ROW_HEADER_BYTES;
    this.length = keyBytesAt(this.slabs[number]!, offset);
  }

  private byteAt(at: number): number {
    return at < this.length ? this.bytes![this.start + at]! : 0;
  }
}

/** Returns the indexes of the digits, sorted by their unsigned values. The sort is stable. */
export function sortedPlaces(digits: Int32Array): Int32Array {
  let places = new Int32Array(digits.length);
  for (let at = 0; at < places.length; at++) places[at] = at;
  if (places.length < COUNTED_ROWS_MIN) return places.sort((a, b) => (digits[a]! >>> 0) - (digits[b]! >>> 0));
  let sorted = new Int32Array(places.length);
  for (let shift = 0; shift < 8 * DIGIT_BYTES; shift += 8) {
    starts.fill(0);
    for (let at = 0; at < digits.length; at++) starts[1 + ((digits[at]! >> shift) & 0xff)]!++;
    for (let byte = 1; byte < starts.length; byte++) starts[byte]! += starts[byte - 1]!;
    for (let at = 0; at < places.length; at++)
      sorted[starts[(digits[places[at]!]! >> shift) & 0xff]!++] = places[at]!;
    [places, sorted] = [sorted, places];
  }
  return places;
}
