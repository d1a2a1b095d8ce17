/**
 * An array of vectors with 8-bit scalar quantization, in the memory of a kernel:
 *
 *   memory = i16 query | i32 products | rows
 *   row    = i8 elements, padded with zeros | f64 scale | f64 bias
 */

import type { Reservation } from '../../runtime/memory/account.js';
import { createKernel, ELEMENTS_PER_STEP } from './kernel.js';

const PAGE_BYTES = 65_536;
const TRAILER_BYTES = 16;
export const ELEMENT_MAX = 127;
/** The number of rows that one call of `score` can cover. */
export const SCORED_ROWS_MAX = 4096;

export interface QuantizedQuery {
  readonly elements: Int16Array;
  readonly scale: number;
}

export type Floats = Float32Array | Float64Array;
export type Allocator = Pick<Reservation, 'grow'>;

export function largestMagnitude(vector: Floats): number {
  let largest = 0;
  for (let at = 0; at < vector.length; at++) largest = Math.max(largest, Math.abs(vector[at]!));
  return largest;
}

/** Rounds the vector to integers of at most the given magnitude, and returns the factor that restores it. */
function quantize(vector: Floats, magnitude: number, out: Int8Array | Int16Array): number {
  const scale = largestMagnitude(vector) / magnitude || 1;
  const inverse = 1 / scale;
  for (let at = 0; at < vector.length; at++) out[at] = Math.floor(vector[at]! * inverse + 0.5);
  return scale;
}

/** The precision is the highest at which the kernel's 32-bit sums cannot overflow. */
export function quantizeQuery(
  vector: Floats,
  elements: Int16Array = new Int16Array(vector.length),
): QuantizedQuery {
  const magnitude = Math.min(0x7fff, Math.floor(0x7fffffff / (ELEMENT_MAX * vector.length)));
  return { elements, scale: quantize(vector, magnitude, elements) };
}

export class QuantizedRows {
  private readonly kernel = createKernel();
  private readonly length: number;
  private readonly stride: number;
  private readonly productsAt: number;
  private readonly rowsAt: number;
  private bytes = new Int8Array(0);
  private shorts = new Int16Array(0);
  private integers = new Int32Array(0);
  private doubles = new Float64Array(0);

  constructor(
    private readonly dimensions: number,
    private readonly reservation: Allocator,
  ) {
    this.length = Math.ceil(dimensions / ELEMENTS_PER_STEP) * ELEMENTS_PER_STEP;
    this.stride = this.length + TRAILER_BYTES;
    this.productsAt = 2 * this.length;
    this.rowsAt = this.productsAt + 4 * SCORED_ROWS_MAX;
  }

  ensureCapacity(rows: number): void {
    const missingBytes = this.addressOf(rows) - this.bytes.length;
    if (missingBytes <= 0) return;
    const pages = Math.ceil(Math.max(missingBytes, this.bytes.length / 8) / PAGE_BYTES);
    this.reservation.grow(pages * PAGE_BYTES);
    this.kernel.memory.grow(pages);
    const { buffer } = this.kernel.memory;
    this.bytes = new Int8Array(buffer);
    this.shorts = new Int16Array(buffer);
    this.integers = new Int32Array(buffer);
    this.doubles = new Float64Array(buffer);
  }

  /** Stores the vector, and then replaces its elements with the values that the row represents. */
  write(row: number, vector: Float32Array): void {
    const address = this.addressOf(row);
    const elements = this.bytes.subarray(address, address + this.dimensions);
    const scale = quantize(vector, ELEMENT_MAX, elements);
    this.doubles[(address + this.length) / 8] = scale;
    for (let at = 0; at < vector.length; at++) vector[at] = elements[at]! * scale;
  }

  setBias(row: number, bias: number): void {
    this.doubles[(this.addressOf(row) + this.length) / 8 + 1] = bias;
  }

  copy(from: number, to: number): void {
    this.bytes.copyWithin(this.addressOf(to), this.addressOf(from), this.addressOf(from + 1));
  }

  /** Sets `scores[n]` to the bias of row `first + n`, minus twice that row's inner product with the query. */
  score(query: QuantizedQuery, first: number, count: number, scores: Float64Array): void {
    const { integers, doubles, stride } = this;
    const address = this.addressOf(first);
    this.shorts.set(query.elements);
    this.kernel.dot(0, this.length, address, stride, count, this.productsAt);
    const factor = 2 * query.scale;
    const products = this.productsAt >>> 2;
    for (let n = 0, trailer = (address + this.length) >>> 3; n < count; n++, trailer += stride >>> 3)
      scores[n] = doubles[trailer + 1]! - factor * doubles[trailer]! * integers[products + n]!;
  }

  private addressOf(row: number): number {
    return this.rowsAt + row * this.stride;
  }
}
