/** Distributions and permutations of the key numbers from 0 to `keys` - 1. */

export const ZIPFIAN_THETA = 0.99;
/** Later terms of the zeta sum are approximated by an integral. */
const EXACT_TERMS = 10_000;
/** The product of a stride and a 32-bit key number must be exact in a double. */
const STRIDE_MIN = 1 << 19;
const STRIDE_RANGE = 1 << 20;

export function uniformKeys(keys: number, random = Math.random): () => number {
  return () => Math.floor(random() * keys);
}

/**
 * A scrambled Zipfian distribution, as in YCSB: the popular keys are spread over the data set. The algorithm
 * is from Gray et al., "Quickly generating billion-record synthetic databases", SIGMOD 1994.
 */
export function zipfianKeys(keys: number, random = Math.random): () => number {
  const total = zeta(keys);
  const firstTwo = zeta(2);
  const alpha = 1 / (1 - ZIPFIAN_THETA);
  const eta = (1 - (2 / keys) ** (1 - ZIPFIAN_THETA)) / (1 - firstTwo / total);
  const scramble = createPermutation(keys, 0);
  return () => {
    const share = random();
    if (share * total < firstTwo) return scramble(share * total < 1 ? 0 : 1);
    return scramble(Math.min(keys - 1, Math.floor(keys * (eta * share - eta + 1) ** alpha)));
  };
}

function zeta(terms: number): number {
  const exact = Math.min(terms, EXACT_TERMS);
  let sum = 0;
  for (let rank = 1; rank <= exact; rank++) sum += rank ** -ZIPFIAN_THETA;
  const integral = (to: number): number => (to + 0.5) ** (1 - ZIPFIAN_THETA) / (1 - ZIPFIAN_THETA);
  return sum + integral(terms) - integral(exact);
}

/** Returns a permutation that maps neighboring numbers to distant ones. `seed` selects the permutation. */
export function createPermutation(keys: number, seed: number): (index: number) => number {
  let stride = STRIDE_MIN + ((Math.imul(seed + 1, 0x9e3779b1) >>> 0) % STRIDE_RANGE);
  while (greatestCommonDivisor(stride, keys) !== 1) stride++;
  return (index) => ((index + 1) * stride) % keys;
}

function greatestCommonDivisor(a: number, b: number): number {
  return b === 0 ? a : greatestCommonDivisor(b, a % b);
}

/** Returns up to `count` distinct key numbers from all parts of the data set. */
export function sampleKeys(keys: number, count: number): number[] {
  const permute = createPermutation(keys, Math.floor(Math.random() * STRIDE_RANGE));
  return Array.from({ length: Math.min(keys, count) }, (_, index) => permute(index));
}
