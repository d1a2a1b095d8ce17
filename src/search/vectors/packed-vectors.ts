/**
 * The form in which runs hold vectors: their difference from the run's *origin*, quantized to 8 bits. Each row records how
 * far it is from the exact vector, so a query knows which documents it must read in order to be exact.
 *
 *   row = i8 elements, padded with zeros | f32 scale | f32 squared norm | f32 error | u32 document (little-endian)
 *
 * For COSINE the vectors are normalized, which makes that distance half the squared L2 distance.
 */

import type { VectorField } from '../index/definition.js';
import { decodeVectors, type Vector } from '../index/vectors.js';
import { openList } from '../storage/list-reader.js';
import type { Run } from '../storage/run.js';
import type { Task } from '../storage/task.js';
import { addScaled, squaredNorm } from './centroids.js';
import { ELEMENTS_PER_STEP } from './kernel.js';
import { ELEMENT_MAX, largestMagnitude, type QuantizedQuery } from './quantized-rows.js';

export const TRAILER_BYTES = 16;
const [SCALE_AT, NORM_AT, ERROR_AT, DOC_AT] = [0, 4, 8, 12];
/** The squares of other magnitudes do not fit into 32-bit floats. Such a vector has an infinite error. */
const MAGNITUDES = { min: 1e-15, max: 1e15 };

/** The number of an entry in `cells` is this many times its cell's number, plus its position in the cell. */
export const ENTRIES_PER_CELL = 2 ** 17;

export function paddedLength(dimensions: number): number {
  return Math.ceil(dimensions / ELEMENTS_PER_STEP) * ELEMENTS_PER_STEP;
}

/** A reusable vector with the figures of a row. */
export class Point {
  readonly elements: Float64Array;
  readonly rowBytes: number;
  error = 0;
  /** Added to squared distances. A zero vector has a cosine of 0 with all others, as if it were a unit vector in another dimension. */
  penalty = 0;

  constructor(private readonly field: VectorField) {
    this.elements = new Float64Array(field.dimensions);
    this.rowBytes = paddedLength(field.dimensions) + TRAILER_BYTES;
  }

  set(vector: Vector): this {
    const { elements } = this;
    elements.set(vector);
    const norm = Math.sqrt(squaredNorm(elements));
    const isCosine = this.field.metric === 'COSINE';
    const fits = norm === 0 || (norm > MAGNITUDES.min && norm < MAGNITUDES.max);
    this.error = fits ? 0 : Number.POSITIVE_INFINITY;
    this.penalty = Number(isCosine && norm === 0);
    if (!fits) elements.fill(0);
    else if (isCosine && norm > 0)
      for (let at = 0, factor = 1 / norm; at < elements.length; at++) elements[at]! *= factor;
    return this;
  }

  /** Adds or subtracts an origin. */
  shift(origin: Float64Array | undefined, sign: number): this {
    if (origin !== undefined) addScaled(this.elements, origin, sign);
    return this;
  }

  pack(doc: number, row: Buffer): Buffer {
    const { elements } = this;
    const scale = Math.fround(largestMagnitude(elements) / ELEMENT_MAX) || 1;
    let [squares, errors] = [0, 0];
    for (let at = 0, inverse = 1 / scale; at < elements.length; at++) {
      const level = Math.floor(elements[at]! * inverse + 0.5);
      const difference = elements[at]! - level * scale;
      row[at] = level;
      squares += level * level;
      errors += difference * difference;
    }
    const trailer = this.rowBytes - TRAILER_BYTES;
    row.writeFloatLE(scale, trailer + SCALE_AT);
    row.writeFloatLE(squares * scale * scale + this.penalty, trailer + NORM_AT);
    row.writeFloatLE(this.error + Math.sqrt(errors), trailer + ERROR_AT);
    row.writeInt32LE(doc, trailer + DOC_AT);
    return row;
  }

  unpack(row: Buffer): this {
    const { elements } = this;
    const trailer = this.rowBytes - TRAILER_BYTES;
    const scale = row.readFloatLE(trailer + SCALE_AT);
    for (let at = 0; at < elements.length; at++) elements[at] = ((row[at]! << 24) >> 24) * scale;
    this.error = row.readFloatLE(trailer + ERROR_AT);
    this.penalty =
      this.field.metric === 'COSINE'
        ? Math.round(row.readFloatLE(trailer + NORM_AT) - squaredNorm(elements))
        : 0;
    return this;
  }
}

/** A row needs no further quantization in order to serve as a query. */
export function rowAsQuery(
  row: Buffer,
  elements: Int16Array,
): QuantizedQuery & { readonly squaredNorm: number } {
  const trailer = row.length - TRAILER_BYTES;
  elements.set(new Int8Array(row.buffer, row.byteOffset, elements.length));
  return {
    elements,
    scale: row.readFloatLE(trailer + SCALE_AT),
    squaredNorm: row.readFloatLE(trailer + NORM_AT),
  };
}

const origins = new WeakMap<Run, Map<number, Float64Array>>();

/** Returns undefined for an origin of zero. */
export function originOf(task: Task, run: Run, field: number): Float64Array | undefined {
  if (run.descriptorOf(`${field}/origin`) === undefined) return undefined;
  const known = origins.get(run) ?? new Map<number, Float64Array>();
  if (!known.has(field)) {
    const list = openList(task, run, `${field}/origin`);
    list.seek(0);
    origins.set(run, known.set(field, new Float64Array(decodeVectors('FLOAT64', list.text()))));
  }
  return known.get(field);
}

export function isSameOrigin(a: Float64Array | undefined, b: Float64Array | undefined): boolean {
  return a === b || (a?.every((element, at) => element === b?.[at]) ?? false);
}
