/**
 * Estimates the cardinality of a HyperLogLog from the histogram of its register values.
 *
 * This is Otmar Ertl's estimator ("New cardinality estimation algorithms for HyperLogLog sketches", 2017). It
 * needs only basic arithmetic and square roots, which every host rounds identically.
 */

/** 1 / (2 ln 2) */
const ALPHA = 0.7213475204444817;

/** `counts[v]` is the number of registers with value v. `highest` is the maximum register value minus one. */
export function estimateCardinality(counts: Uint32Array, registers: number, highest: number): number {
  let z = registers * tau((registers - counts[highest + 1]!) / registers);
  for (let value = highest; value >= 1; value--) z = (z + counts[value]!) * 0.5;
  z += registers * sigma(counts[0]! / registers);
  return Math.round((ALPHA * registers * registers) / z);
}

/** The correction term for saturated registers. */
function tau(fraction: number): number {
  if (fraction === 0 || fraction === 1) return 0;
  let x = fraction;
  let weight = 1;
  let sum = 1 - x;
  for (let previous = Number.NaN; previous !== sum;) {
    previous = sum;
    x = Math.sqrt(x);
    weight *= 0.5;
    sum -= (1 - x) * (1 - x) * weight;
  }
  return sum / 3;
}

/** The correction term for empty registers. */
function sigma(fraction: number): number {
  if (fraction === 1) return Number.POSITIVE_INFINITY;
  let x = fraction;
  let weight = 1;
  let sum = x;
  for (let previous = Number.NaN; previous !== sum;) {
    previous = sum;
    x *= x;
    sum += x * weight;
    weight += weight;
  }
  return sum;
}
