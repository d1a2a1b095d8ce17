/** Measures how many cells a query must scan, by finding the true neighbors of a few vectors while all are assigned to cells. */

import type { VectorField } from '../index/definition.js';
import { addScaled, type Centroids } from './centroids.js';
import { type Allocator, type QuantizedQuery, QuantizedRows, quantizeQuery } from './quantized-rows.js';

const QUERIES_MAX = 64;
const NEIGHBORS = 10;
const RECALL = 0.97;

export class Calibration {
  private readonly queries: readonly Float32Array[];
  private readonly rows: QuantizedRows;
  private readonly scores: Float64Array;
  /** For each query, in order. The first is the query itself. */
  private readonly nearest: { readonly score: number; readonly cell: number }[][];
  /** The weight of a vector's squared norm in its score. */
  private readonly normWeight: number;

  /** Removes its queries from the sample, because centroids fit their training vectors too well. */
  constructor(
    { dimensions, metric }: VectorField,
    origin: Float64Array | undefined,
    sample: Float32Array[],
    memory: Allocator,
  ) {
    this.queries = sample.splice(0, Math.min(QUERIES_MAX, sample.length >> 2));
    this.normWeight = metric === 'IP' ? 0 : 1;
    this.rows = new QuantizedRows(dimensions, memory);
    this.rows.ensureCapacity(this.queries.length);
    for (const [at, query] of this.queries.entries()) {
      if (metric === 'IP' && origin !== undefined) addScaled(query, origin, 1);
      this.rows.write(at, query);
    }
    this.scores = new Float64Array(this.queries.length);
    this.nearest = this.queries.map(() => []);
  }

  observe(vector: QuantizedQuery & { readonly squaredNorm: number }, cell: number): void {
    const { scores } = this;
    this.rows.score(vector, 0, scores.length, scores);
    for (let at = 0; at < scores.length; at++) {
      const score = scores[at]! + this.normWeight * vector.squaredNorm;
      const nearest = this.nearest[at]!;
      if (nearest.length > NEIGHBORS && score >= nearest[NEIGHBORS]!.score) continue;
      nearest.push({ score, cell });
      nearest.sort((a, b) => a.score - b.score).splice(NEIGHBORS + 1);
    }
  }

  probedShare(centroids: Centroids): number {
    const probes = this.queries.flatMap((query, at) => {
      const scores = centroids
        .score(quantizeQuery(query))
        .map((score, cell) => score - (1 - this.normWeight) * centroids.squaredNorms[cell]!);
      return this.nearest[at]!.slice(1).map(
        ({ cell }) => scores.filter((score) => score <= scores[cell]!).length,
      );
    });
    return probes.sort((a, b) => a - b)[Math.floor(probes.length * RECALL)]! / centroids.count;
  }
}
