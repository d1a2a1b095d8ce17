/**
 * How many elements a HyperLogLog has seen, from how many of its registers have each value.
 *
 * The estimate is Otmar Ertl's ("New cardinality estimation algorithms for HyperLogLog sketches", 2017). It needs products, sums and square
 * roots only, which every machine rounds alike.
 */

/** 1 / (2 ln 2) */
const ALPHA = 0.7213475204444817;

/** `highest`: the largest value that a register can have, less one. */
export function estimateCardinality(counts: Uint32Array, registers: number, highest: number): number {
  let z = registers * tau((registers - counts[highest + 1]!) / registers);
  for (let value = highest; value >= 1; value--) z = (z + counts[value]!) * 0.5;
  z += registers * sigma(counts[0]! / registers);
  return Math.round((ALPHA * registers * registers) / z);
}

/** For registers that are full. */
function tau(fraction: number): number {
  if (fraction === 0 || fraction === 1) return 0;
  let x = fraction;
  let weight = 1;
  let sum = 1 - x;
  for (let previous = Number.NaN; previous !== sum; ) {
    previous = sum;
    x = Math.sqrt(x);
    weight *= 0.5;
    sum -= (1 - x) * (1 - x) * weight;
  }
  return sum / 3;
}

/** For registers that are empty. */
function sigma(fraction: number): number {
  if (fraction === 1) return Number.POSITIVE_INFINITY;
  let x = fraction;
  let weight = 1;
  let sum = x;
  for (let previous = Number.NaN; previous !== sum; ) {
    previous = sum;
    x *= x;
    sum += x * weight;
    weight += weight;
  }
  return sum;
}
