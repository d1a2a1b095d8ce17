/** Estimates the distances from a query to packed rows with the SIMD kernel, and bounds the error of each estimate. */

import { sliceOf } from '../../util/bytes.js';
import type { VectorField } from '../index/definition.js';
import { decodeVectors } from '../index/vectors.js';
import type { ListReader } from '../storage/list-reader.js';
import { squaredNorm } from './centroids.js';
import { createKernel } from './kernel.js';
import { Point, TRAILER_BYTES } from './packed-vectors.js';
import { type QuantizedQuery, quantizeQuery } from './quantized-rows.js';

const PAGE_BYTES = 65_536;
/** The layout of the kernel's memory. Each area has room for the largest vector, or for a block of the smallest ones. */
const [QUERY_AT, PRODUCTS_AT, ROWS_AT, PAGES] = [0, PAGE_BYTES, 2 * PAGE_BYTES, 4];
/** Covers the rounding of 32-bit floats. */
const RELATIVE_SLACK = 1e-6;
/** Rounding errors point in no particular direction, so nearly all of them are within this many standard deviations. */
const DEVIATIONS = 3;

class Workspace {
  readonly kernel = createKernel(PAGES);
  readonly bytes = new Uint8Array(this.kernel.memory.buffer);
  readonly shorts = new Int16Array(this.kernel.memory.buffer);
  readonly integers = new Int32Array(this.kernel.memory.buffer);
  readonly floats = new Float32Array(this.kernel.memory.buffer);
  /** The query that the memory holds. */
  query: QuantizedQuery | undefined;
}

let workspace: Workspace | undefined;

export interface EstimateSink {
  /** Rows whose distance is certainly larger are skipped. */
  readonly threshold: number;
  add(doc: number, distance: number, error: number): void;
}

export class Estimator {
  readonly rowBytes: number;
  private readonly query: QuantizedQuery;
  private readonly norm: number;
  /** The distance to the origin. For L2 and COSINE, it is the squared L2 distance. */
  private readonly base: number;
  private readonly queryError: number;
  private readonly errorFactor: number;

  /** Unless `isExact` is set, the bounds are only very likely to hold, and much tighter. */
  constructor(
    private readonly field: VectorField,
    blob: string,
    readonly origin: Float64Array | undefined,
    isExact: boolean,
  ) {
    const point = new Point(field).set(decodeVectors(field.elementType, blob));
    const { elements } = field.metric === 'IP' ? point : point.shift(origin, -1);
    this.rowBytes = point.rowBytes;
    this.query = quantizeQuery(elements);
    this.norm = Math.sqrt(squaredNorm(elements));
    this.base =
      field.metric === 'IP'
        ? 1 - (origin?.reduce((sum, element, at) => sum + element * elements[at]!, 0) ?? 0)
        : this.norm ** 2 + point.penalty;
    this.queryError = point.error + (this.query.scale * Math.sqrt(field.dimensions)) / 2;
    this.errorFactor = isExact ? 1 : Math.min(1, DEVIATIONS / Math.sqrt(field.dimensions));
  }

  /** Passes the rows in the current payload of a list to the sink. An estimate that means nothing has an infinite error. */
  scan(list: ListReader, sink: EstimateSink): void {
    workspace ??= new Workspace();
    const { kernel, integers, floats } = workspace;
    const { query, rowBytes, base, norm, queryError, errorFactor } = this;
    const { bytes, at, end } = list.payload();
    const count = (end - at) / rowBytes;
    if (workspace.query !== query) workspace.shorts.set(query.elements, QUERY_AT);
    workspace.query = query;
    workspace.bytes.set(sliceOf(bytes, at, end - at), ROWS_AT);
    kernel.dot(QUERY_AT, rowBytes - TRAILER_BYTES, ROWS_AT, rowBytes, count, PRODUCTS_AT);
    const isProduct = this.field.metric === 'IP';
    const unit = this.field.metric === 'COSINE' ? 0.5 : 1;
    for (
      let n = 0, trailer = (ROWS_AT + rowBytes - TRAILER_BYTES) >> 2;
      n < count;
      n++, trailer += rowBytes >> 2
    ) {
      const product = query.scale * floats[trailer]! * integers[(PRODUCTS_AT >> 2) + n]!;
      const rowSquares = floats[trailer + 1]!;
      const rowError = floats[trailer + 2]!;
      const fromQuery = errorFactor * queryError * Math.sqrt(rowSquares);
      let distance = base - product;
      let error =
        fromQuery + errorFactor * norm * rowError + RELATIVE_SLACK * (Math.abs(base) + Math.abs(product));
      if (!isProduct) {
        distance += rowSquares - product;
        error = 2 * fromQuery + RELATIVE_SLACK * (base + rowSquares);
        error += rowError * (2 * errorFactor * Math.sqrt(Math.abs(distance) + error) + rowError);
      }
      if (unit * (distance - error) > sink.threshold) continue;
      sink.add(
        integers[trailer + 3]!,
        unit * distance,
        Number.isNaN(error) ? Number.POSITIVE_INFINITY : unit * error,
      );
    }
  }
}
