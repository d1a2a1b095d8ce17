/** The centers of the cells of an inverted file, and their training with k-means (Lloyd's algorithm). */

import type { Random } from '../../runtime/random.js';
import type { Pause } from '../storage/task.js';
import {
  type Allocator,
  type Floats,
  type QuantizedQuery,
  QuantizedRows,
  quantizeQuery,
} from './quantized-rows.js';

const ITERATIONS = 5;

export function squaredNorm(vector: Floats): number {
  let sum = 0;
  for (let at = 0; at < vector.length; at++) sum += vector[at]! * vector[at]!;
  return sum;
}

/** Adds `factor` times `other` to the vector. */
export function addScaled(vector: Floats, other: Floats, factor: number): void {
  for (let at = 0; at < vector.length; at++) vector[at]! += factor * other[at]!;
}

export class Centroids {
  /** The values after quantization. */
  readonly vectors: Float32Array[] = [];
  readonly squaredNorms: Float64Array;
  private readonly rows: QuantizedRows;
  private readonly scores: Float64Array;
  private readonly queryElements: Int16Array;

  constructor(
    readonly count: number,
    private readonly dimensions: number,
    reservation: Allocator,
  ) {
    reservation.grow(4 * count * dimensions);
    this.rows = new QuantizedRows(dimensions, reservation);
    this.rows.ensureCapacity(count);
    this.squaredNorms = new Float64Array(count);
    this.scores = new Float64Array(count);
    this.queryElements = new Int16Array(dimensions);
  }

  /** Returns the squared distance to each centroid, minus the query's squared norm. The next call reuses the array. */
  score(query: QuantizedQuery): Float64Array {
    this.rows.score(query, 0, this.count, this.scores);
    return this.scores;
  }

  findNearest(vector: Float32Array): number {
    return this.nearestTo(quantizeQuery(vector, this.queryElements));
  }

  nearestTo(query: QuantizedQuery): number {
    const scores = this.score(query);
    let nearest = 0;
    for (let cell = 1; cell < scores.length; cell++) if (scores[cell]! < scores[nearest]!) nearest = cell;
    return nearest;
  }

  async train(sample: readonly Float32Array[], random: Random, pause: Pause): Promise<void> {
    let sums: (Float32Array | undefined)[] = [];
    const sizes = new Uint32Array(this.count);
    for (let iteration = 0; ; iteration++) {
      for (let cell = 0; cell < this.count; cell++) {
        // An empty cell starts at a random vector. Initially, all cells are empty.
        const mean = sums[cell]?.map((sum) => sum / sizes[cell]!);
        this.set(cell, mean ?? sample[random.below(sample.length)]!.slice());
        await pause();
      }
      if (iteration === ITERATIONS) return;
      sums = new Array(this.count);
      sizes.fill(0);
      for (const vector of sample) {
        const cell = this.findNearest(vector);
        sums[cell] ??= new Float32Array(this.dimensions);
        addScaled(sums[cell], vector, 1);
        sizes[cell]!++;
        await pause();
      }
    }
  }

  /** It keeps the array. */
  set(cell: number, vector: Float32Array): void {
    this.rows.write(cell, vector);
    this.vectors[cell] = vector;
    this.squaredNorms[cell] = squaredNorm(vector);
    this.rows.setBias(cell, this.squaredNorms[cell]);
  }
}
