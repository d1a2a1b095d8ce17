/** A reproducible set of unit vectors from a mixture of Gaussian clusters, with exact nearest neighbors. */

import { type Random, seededRandom } from '../../src/runtime/random.js';

export const DIMENSIONS = 384;

function gaussian(random: Random): number {
  return Math.sqrt(-2 * Math.log(1 - random.float())) * Math.cos(2 * Math.PI * random.float());
}

/** The noise is as large as the centers, so two vectors of one cluster have a cosine of about 0.5. */
export function clusteredVectors(count: number, clusters: number, seed: number): readonly Float32Array[] {
  const centerRandom = seededRandom(0);
  const centers = Array.from({ length: clusters }, () =>
    Float32Array.from({ length: DIMENSIONS }, () => gaussian(centerRandom)),
  );
  const random = seededRandom(seed);
  return Array.from({ length: count }, () => {
    const vector = centers[random.below(clusters)]!.slice();
    for (let at = 0; at < DIMENSIONS; at++) vector[at]! += gaussian(random);
    const norm = Math.sqrt(dot(vector, vector));
    for (let at = 0; at < DIMENSIONS; at++) vector[at]! /= norm;
    return vector;
  });
}

export function dot(a: Float32Array, b: Float32Array): number {
  let sum = 0;
  for (let at = 0; at < a.length; at++) sum += a[at]! * b[at]!;
  return sum;
}

/** Returns the positions of the `k` vectors with the highest cosine. */
export function exactNeighbors(
  vectors: readonly Float32Array[],
  query: Float32Array,
  k: number,
): readonly number[] {
  const best: { readonly at: number; readonly cosine: number }[] = [];
  vectors.forEach((vector, at) => {
    const cosine = dot(vector, query);
    if (best.length === k && cosine <= best[k - 1]!.cosine) return;
    best.push({ at, cosine });
    best.sort((a, b) => b.cosine - a.cosine).splice(k);
  });
  return best.map(({ at }) => at);
}
